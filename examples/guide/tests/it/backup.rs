//! Runs the `pg_dump` recipe of `docs/operations/durability.md`.

use std::path::Path;
use std::process::Command;
use std::time::Duration;

use awa::engine::Ring;
use awa::engine::ops::PruneOutcome;
use awa::testing::{self, Database};
use awa::{Client, Job, Worker};
use awa_devpg::Server;

use crate::manual::{blocks, read};

/// Whether `psql`, `pg_restore` and a `pg_dump` that supports the server are installed.
fn has_tools(server: u32) -> bool {
    ["psql", "pg_dump", "pg_restore"].iter().all(|tool| {
        let Ok(output) = Command::new(tool).arg("--version").output() else { return false };
        let text = String::from_utf8(output.stdout).unwrap();
        let major = text.split(' ').nth(2).and_then(|v| v.split(|c: char| !c.is_numeric()).next());
        major.is_some_and(|major| major.parse::<u32>().unwrap() >= server)
    })
}

async fn appears(file: &Path) {
    let wait = async {
        while !file.exists() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), wait).await.unwrap();
}

/// The recipe must block pruning before `pg_dump` starts, so the test delays `pg_dump` and tries
/// a prune at that moment.
#[tokio::test]
async fn the_recipe_blocks_pruning_and_its_dump_restores_every_job() -> anyhow::Result<()> {
    let server = Server::shared()?.uri();
    let database = Database::new(&server).await?;
    let postgres = awa::connect(database.url()).await?;
    let version: String = postgres.query_one("show server_version_num", &[]).await?.get(0);
    if !has_tools(version.parse::<u32>()? / 10_000) {
        eprintln!("no client tools for this server: the backup recipe was not run");
        return Ok(());
    }
    let jobs = database.client().await?;
    jobs.enqueue(Job::new("done", &())).await?;
    let worker = Worker::new(jobs.clone()).queue("default", 1);
    testing::drain(worker.handler_of("done", |_, (): ()| async { Ok(()) })).await?;
    jobs.rotate(Ring::Queue).await?;
    jobs.enqueue(Job::new("waiting", &())).await?;

    let directory =
        Path::new(env!("CARGO_TARGET_TMPDIR")).join(format!("backup-{}", std::process::id()));
    std::fs::create_dir_all(&directory)?;
    let recipes = blocks(&read("docs/operations/durability.md"), "sh");
    let recipe = recipes.iter().find(|block| block.contains("pg_dump")).unwrap();
    let delayed =
        "\\! touch locked; timeout 120 sh -c 'until [ -e go ]; do sleep 0.05; done'; pg_dump";
    let mut backup = Command::new("sh")
        .args(["-e", "-c", &recipe.replace("\\! pg_dump", delayed)])
        .env("DATABASE_URL", database.url())
        .current_dir(&directory)
        .spawn()?;
    appears(&directory.join("locked")).await;
    let during = jobs.prune_oldest(Duration::ZERO).await;
    std::fs::write(directory.join("go"), "")?;
    assert!(backup.wait()?.success());
    assert!(matches!(during, Ok(PruneOutcome::Blocked { .. })), "{during:?}");

    let copy = Database::new(&server).await?;
    awa::connect(copy.url()).await?.batch_execute("drop schema awa cascade").await?;
    let restore = recipes.iter().flat_map(|b| b.lines()).find(|l| l.starts_with("pg_restore"));
    let restored = Command::new("sh")
        .args(["-c", restore.unwrap()])
        .env("DATABASE_URL", copy.url())
        .current_dir(&directory)
        .status()?;
    assert!(restored.success());
    let counts = Client::connect(copy.url(), "awa").await?.counts("default").await?;
    assert_eq!((counts.available, counts.completed), (1, 1));
    Ok(std::fs::remove_dir_all(directory)?)
}
