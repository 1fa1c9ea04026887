//! Each page of the guide shows a program of this package, and what it prints. These tests run the programs, and compare both.

use std::fs;
use std::path::{Path, PathBuf};
use std::process::Stdio;
use std::time::Duration;

use awa::testing::Database;
use awa_devpg::Server;
use tokio::io::{AsyncBufReadExt, BufReader};
use tokio::process::Command;

/// Time for a program, on a machine that is busy.
const LIMIT: Duration = Duration::from_secs(300);

/// The program of each page that is one, by the page's name.
const PROGRAMS: [(&str, &str); 22] = [
    ("enqueue", env!("CARGO_BIN_EXE_enqueue")),
    ("handle", env!("CARGO_BIN_EXE_handle")),
    ("retry", env!("CARGO_BIN_EXE_retry")),
    ("once", env!("CARGO_BIN_EXE_once")),
    ("schedule", env!("CARGO_BIN_EXE_schedule")),
    ("chunk", env!("CARGO_BIN_EXE_chunk")),
    ("checkpoint", env!("CARGO_BIN_EXE_checkpoint")),
    ("extend", env!("CARGO_BIN_EXE_extend")),
    ("result", env!("CARGO_BIN_EXE_result")),
    ("steps", env!("CARGO_BIN_EXE_steps")),
    ("signal", env!("CARGO_BIN_EXE_signal")),
    ("mailbox", env!("CARGO_BIN_EXE_mailbox")),
    ("children", env!("CARGO_BIN_EXE_children")),
    ("depend", env!("CARGO_BIN_EXE_depend")),
    ("limit", env!("CARGO_BIN_EXE_limit")),
    ("rate", env!("CARGO_BIN_EXE_rate")),
    ("order", env!("CARGO_BIN_EXE_order")),
    ("deploy", env!("CARGO_BIN_EXE_deploy")),
    ("watch", env!("CARGO_BIN_EXE_watch")),
    ("find", env!("CARGO_BIN_EXE_find")),
    ("select", env!("CARGO_BIN_EXE_select")),
    ("repair", env!("CARGO_BIN_EXE_repair")),
];

fn page(name: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join(format!("../../docs/guide/{name}.md"))
}

fn source(name: &str) -> PathBuf {
    let source = if name == "test" { "tests/it/orders.rs" } else { &format!("src/bin/{name}.rs") };
    Path::new(env!("CARGO_MANIFEST_DIR")).join(source)
}

/// The page up to its first block of a language, that block, and the rest.
fn split<'a>(page: &'a str, language: &str) -> (&'a str, &'a str, &'a str) {
    let begin = format!("```{language}\n");
    let start = page.find(&begin).unwrap_or_else(|| panic!("no block of {language}")) + begin.len();
    let end = start + page[start..].find("```\n").unwrap();
    (&page[..start], &page[start..end], &page[end..])
}

/// After an edit of a program, `AWA_REWRITE_GUIDE=1 cargo test -p guide --test it pages::` copies it into its page.
#[test]
fn a_page_shows_its_program() {
    let rewrite = std::env::var_os("AWA_REWRITE_GUIDE").is_some();
    let names = PROGRAMS.iter().map(|(name, _)| *name).chain(["test"]);
    for name in names.clone() {
        let (page, program) = (page(name), fs::read_to_string(source(name)).unwrap());
        let text = fs::read_to_string(&page).unwrap();
        let (before, shown, after) = split(&text, "rust");
        if rewrite {
            fs::write(page, [before, &program, after].concat()).unwrap();
        } else {
            assert_eq!(shown, program, "{name}.md: set AWA_REWRITE_GUIDE=1 to copy the program");
        }
    }
    let pages = fs::read_dir(page("enqueue").parent().unwrap()).unwrap();
    // README.md is the index, and trace.md quotes `traces.rs`.
    assert_eq!(pages.count(), names.count() + 2, "every other page has a program");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_program_prints_what_its_page_says() {
    for (name, program) in PROGRAMS {
        let text = fs::read_to_string(page(name)).unwrap();
        let (_, said, _) = split(&text, "text");
        tokio::time::timeout(LIMIT, run(program, said)).await.unwrap();
    }
}

const NIGHTLY: &str = "nightly-sales";

/// Keeps `schedule.rs` from printing a second report at 02:30. Its worker replaces the definition, but keeps the pause.
async fn pause_nightly(url: &str) {
    let client = awa::Client::connect(url, "awa").await.unwrap();
    let schedule = awa::NewSchedule::new("@daily", "UTC", awa::Job::new("report", &()));
    client.set_schedule(NIGHTLY, schedule).await.unwrap();
    client.pause_schedule(NIGHTLY, "tests").await.unwrap();
}

/// Runs a program on a database of its own. A line `^C` in `said` means that Ctrl-C is pressed.
async fn run(program: &str, said: &str) {
    let database = Database::new(&Server::shared().unwrap().uri()).await.unwrap();
    if said.contains(NIGHTLY) {
        pause_nightly(database.url()).await;
    }
    let mut command = Command::new(program);
    command.env("DATABASE_URL", database.url()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut child = command.spawn().unwrap();
    let mut printed = BufReader::new(child.stdout.take().unwrap()).lines();
    for line in said.lines() {
        if line == "^C" {
            let id = child.id().unwrap().to_string();
            assert!(Command::new("kill").args(["-INT", &id]).status().await.unwrap().success());
        } else {
            assert_eq!(printed.next_line().await.unwrap().as_deref(), Some(line), "{program}");
        }
    }
    assert_eq!(printed.next_line().await.unwrap(), None, "{program}");
    assert!(child.wait().await.unwrap().success(), "{program}");
}
