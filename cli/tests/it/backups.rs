//! Real dumps and restores, including the commands of `docs/operations/backups.md`.

use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

use awa::tokio_postgres::Client;
use awa_devpg::{Options, Server};

use crate::common::commands::{Marks, ended};
use crate::common::{Bench, Ended, awa, signal, unique_name, until, wait};

/// The kind of the jobs whose slot is about to be pruned.
const KIND: &str = "must_survive";

/// An installation in the schema `awa` beside a table of the application, and a working directory.
struct Shop {
    bench: Bench,
    directory: PathBuf,
}

impl Shop {
    /// Three failed jobs in a sealed slot. `None`: there is no `pg_dump` for this server.
    fn on(server: &Server) -> Option<Self> {
        let version = Command::new("pg_dump").arg("--version").output().ok();
        let version = version.and_then(|output| String::from_utf8(output.stdout).ok());
        let major = version.and_then(|v| v.split([' ', '.']).nth(2)?.parse::<u32>().ok());
        if major < server.version().map(|version| version.major) {
            eprintln!("no pg_dump for this server: dumps are not tested");
            return None;
        }
        // pg_dump locks the oldest table first.
        let schema = awa::migration_script(&awa::SchemaName::new("awa").unwrap());
        let database = server.create_database(&format!("create table orders (id int); {schema}"));
        let bench = bench_at(server, &database.unwrap());
        bench.run(&["declare-queue", "q"]).done();
        bench.enqueue(&format!("{{\"kind\":\"{KIND}\",\"args\":{{}}}}\n").repeat(3));
        bench.run(&["work", "q", "--exec", "exit 198", "--drain"]);
        assert_eq!(bench.count("failed"), 3);
        bench.run(&["rotate"]).done();
        let directory = Path::new(env!("CARGO_TARGET_TMPDIR")).join(unique_name());
        std::fs::create_dir_all(&directory).unwrap();
        Some(Self { bench, directory })
    }

    fn shell(&self, script: &str) -> Command {
        let programs = Path::new(env!("CARGO_BIN_EXE_awa")).parent().unwrap();
        let path = format!("{}:{}", programs.display(), std::env::var("PATH").unwrap());
        let mut shell = Command::new("sh");
        shell.args(["-e", "-c", script]).current_dir(&self.directory);
        shell.env("PATH", path).env("DATABASE_URL", &self.bench.url).env_remove("PGAPPNAME");
        shell.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
        shell
    }

    fn run_on(&self, target: &Bench, script: &str) -> Ended {
        self.shell(script).env("DATABASE_URL", &target.url).output().unwrap().into()
    }

    /// Starts a dump, and prunes between its snapshot and its locks. Returns both results.
    async fn prune_during(&self, script: &str) -> (Ended, Ended) {
        let blocker = awa::connect(&*self.bench.url).await.unwrap();
        blocker.batch_execute("begin; lock table orders").await.unwrap();
        let dump = self.shell(script).spawn().unwrap();
        let waits = "select exists (select from pg_locks where not granted and relation = 'orders'::regclass)";
        until_true(&blocker, waits).await;
        let prune = self.bench.run(&["prune", "--json"]);
        blocker.batch_execute("commit").await.unwrap();
        (prune, ended(dump))
    }
}

impl Drop for Shop {
    fn drop(&mut self) {
        std::fs::remove_dir_all(&self.directory).unwrap();
    }
}

fn bench_at(server: &Server, database: &str) -> Bench {
    let url = format!("{} dbname={database}", server.url());
    Bench { url, schema: "awa".to_owned(), flags: &[], _pooler: None }
}

async fn empty_database(server: &Server) -> Bench {
    let name = unique_name();
    let admin = awa::connect(server.url()).await.unwrap();
    admin.batch_execute(&format!("create database {name}")).await.unwrap();
    bench_at(server, &name)
}

#[track_caller]
fn until_true(session: &Client, query: &str) -> impl Future<Output = ()> {
    wait::until(query, async move || session.query_one(query, &[]).await.unwrap().get(0))
}

/// The manual's only shell block that contains `words`.
fn documented(words: &str) -> String {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../docs/operations/backups.md");
    let page = std::fs::read_to_string(page).unwrap();
    let blocks = page.split("```sh\n").skip(1).map(|rest| rest.split_once("```").unwrap().0);
    let found: Vec<_> = blocks.filter(|block| block.contains(words)).collect();
    assert_eq!(found.len(), 1, "{words}");
    found[0].to_owned()
}

fn assert_yielded(prune: &Ended, cause: &str) {
    assert_eq!(
        (prune.code, prune.json()["yielded_to"].as_str()),
        (Some(3), Some(cause)),
        "{prune:?}"
    );
}

fn is_reported_incomplete(copy: &Bench) -> bool {
    copy.run(&["doctor", "--json"]).out.contains("incomplete_copy")
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_dump_under_a_hold_restores_every_job() {
    let server = Server::exclusive().unwrap();
    let Some(shop) = Shop::on(server) else { return };
    // An earlier truncation is no sign of damage.
    shop.bench.run(&["rebuild-counts"]).done();
    let backup = format!("export PGAPPNAME=unknown\n{}", documented("hold-pruning -- pg_dump"));
    let (prune, dump) = shop.prune_during(&backup).await;
    assert_yielded(&prune, "hold");
    dump.done();
    shop.bench.run(&["prune"]).done();

    let copy = empty_database(server).await;
    shop.run_on(&copy, &documented("pg_restore --exit-on-error")).done();
    assert!(!is_reported_incomplete(&copy));
    let accepted = shop.run_on(&copy, &documented("awa accept-copy")).done();
    assert!(accepted.out.contains("Copy accepted: "), "{accepted:?}");
    assert_eq!(copy.count("failed"), 3);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_prune_yields_to_a_plain_dump() {
    let Some(shop) = Shop::on(Server::exclusive().unwrap()) else { return };
    let (prune, dump) = shop.prune_during(r#"pg_dump --data-only "$DATABASE_URL""#).await;
    assert_yielded(&prune, "dump");
    assert!(dump.done().out.contains(KIND));
}

/// This test is in the quick tier, so that it runs with the oldest `pg_dump` too.
#[tokio::test(flavor = "multi_thread")]
async fn a_dump_that_a_prune_overtakes_fails_and_can_be_repeated() {
    let server = Server::exclusive().unwrap();
    for options in ["-Fc", "-Fd --jobs 2"] {
        let Some(shop) = Shop::on(server) else { return };
        let dump =
            format!(r#"rm -rf shop; PGAPPNAME=unknown pg_dump {options} -f shop "$DATABASE_URL""#);
        let (prune, overtaken) = shop.prune_during(&dump).await;
        prune.done();
        overtaken.fails(1, &["pg_get_viewdef"]);

        shop.run_on(&shop.bench, &dump).done();
        let copy = empty_database(server).await;
        shop.run_on(&copy, r#"pg_restore --exit-on-error -d "$DATABASE_URL" shop"#).done();
        copy.run(&["accept-copy"]).done();
        assert_eq!(copy.count("failed"), 3);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_a_prune_recreates_the_view_and_the_schema_dump_stays() {
    let Some(shop) = Shop::on(Server::exclusive().unwrap()) else { return };
    let session = awa::connect(&*shop.bench.url).await.unwrap();
    let view = async || -> u32 {
        session.query_one("select 'awa.dump_guard'::regclass::oid", &[]).await.unwrap().get(0)
    };
    // Newer versions of pg_dump frame their output with a random key.
    let script = r#"pg_dump --schema-only "$DATABASE_URL" | grep -v 'restrict [[:alnum:]]*$'"#;
    let schema = shop.run_on(&shop.bench, script).done().out;
    let before = view().await;
    shop.bench.run(&["rebuild-counts"]).done();
    assert_eq!(view().await, before);
    shop.bench.run(&["prune"]).done();
    assert_ne!(view().await, before);
    assert_eq!(shop.run_on(&shop.bench, script).done().out, schema);
}

#[test]
#[ignore = "slow tier"]
fn the_hold_passes_on_output_exit_codes_and_signals() {
    let bench = Bench::new();
    let held = |words: &[&str]| {
        let mut command = awa(&["--schema", &bench.schema, "hold-pruning"]);
        command.args(bench.flags).args(words).env("DATABASE_URL", &bench.url).spawn().unwrap()
    };
    let failed = ended(held(&["--", "sh", "-c", "echo dump; exit 7"]));
    assert_eq!((failed.code, failed.out.as_str(), failed.err.as_str()), (Some(7), "dump\n", ""));
    ended(held(&["--", "/nonexistent"])).fails(1, &["/nonexistent"]);
    ended(held(&[])).fails(2, &["COMMAND"]);
    ended(held(&["--limit-s", "0", "--", "true"])).fails(2, &["--limit-s"]);

    let marks = Marks::new();
    let running = held(&["--", "sh", "-c", &format!("echo >> {}; exec sleep 100", marks.quoted())]);
    until("the command runs", || !marks.lines().is_empty());
    signal(&running, "TERM");
    assert_eq!(ended(running).code, Some(143));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_command_fails_if_its_hold_was_lost() {
    let bench = Bench::new();
    let mut command = awa(&["--schema", &bench.schema, "hold-pruning", "--", "cat"]);
    let mut running =
        command.env("DATABASE_URL", &bench.url).stdin(Stdio::piped()).spawn().unwrap();
    let kill = "select count(pg_terminate_backend(pid, 60000)) > 0 from pg_stat_activity
                 where application_name = 'awa hold-pruning' and state = 'idle in transaction'";
    until_true(&awa::connect(&*bench.url).await.unwrap(), kill).await;
    drop(running.stdin.take());
    ended(running).fails(1, &["may be incomplete", "the hold on pruning was lost"]);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_hold_locks_every_table_of_an_older_schema() {
    let bench = empty_database(Server::exclusive().unwrap()).await;
    let session = awa::connect(&*bench.url).await.unwrap();
    let script = awa::migration_script(&awa::SchemaName::new("awa").unwrap());
    let all_locked = "select bool_and(c.oid in (select l.relation from pg_locks l join pg_stat_activity a using (pid)
                                                 where a.application_name = 'awa hold-pruning' and a.datname = current_database()
                                                   and l.relation is not null and l.granted))
                        from pg_class c where c.relnamespace = 'awa'::regnamespace and c.relkind in ('r', 'p')";
    for next in ["-- v034:", "-- v059:"] {
        let (older, _) = script.split_once(next).unwrap();
        session.batch_execute("drop schema if exists awa cascade").await.unwrap();
        session.batch_execute(&format!("{older} commit")).await.unwrap();
        let mut command = awa(&["--database-url", &bench.url, "hold-pruning", "--", "cat"]);
        let mut running = command.stdin(Stdio::piped()).spawn().unwrap();
        until_true(&session, all_locked).await;
        drop(running.stdin.take());
        assert_eq!(ended(running).done().err, "");
    }
}

mod slow {
    use super::*;

    fn private(settings: &[(&str, &str)]) -> Options {
        let settings = settings.iter().map(|&(n, v)| (n.to_owned(), v.to_owned())).collect();
        Options { ignore_database_url: true, settings, ..Options::default() }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_prune_yields_to_every_kind_of_dump() {
        let server = Server::acquire(&private(&[])).unwrap();
        let Some(shop) = Shop::on(&server) else { return };
        let exporter = awa::connect(&*shop.bench.url).await.unwrap();
        exporter.batch_execute("begin isolation level repeatable read").await.unwrap();
        let snapshot = exporter.query_one("select pg_export_snapshot()", &[]).await.unwrap();
        let snapshot: &str = snapshot.get(0);
        for script in [
            r#"pg_dump -a -Fc "$DATABASE_URL" | pg_restore -f -"#,
            r#"pg_dump -a -Fd --jobs 2 -f shop "$DATABASE_URL"; pg_restore -f - shop"#,
            r#"pg_dump -a --serializable-deferrable "$DATABASE_URL""#,
            &format!(r#"pg_dump -a --snapshot {snapshot} "$DATABASE_URL""#),
            // Nobody reads the pipe yet, and the earlier databases would fill it.
            r#"pg_dumpall -a -d "$DATABASE_URL" -f all.sql; cat all.sql"#,
        ] {
            let (prune, dump) = shop.prune_during(script).await;
            assert_yielded(&prune, "dump");
            assert!(dump.done().out.contains(KIND), "{script}");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_damaged_dump_is_reported_and_can_be_replaced() {
        let server = Server::exclusive().unwrap();
        let Some(shop) = Shop::on(server) else { return };
        let unknown = r#"PGAPPNAME=unknown pg_dump -Fc -f shop.dump "$DATABASE_URL""#;
        let owner = awa::connect(&*shop.bench.url).await.unwrap();
        let forbid = "create function forbid() returns event_trigger language plpgsql as $$ begin raise 'no DDL here'; end $$;
                      create event trigger forbid on ddl_command_start when tag in ('CREATE VIEW') execute function forbid()";
        owner.batch_execute(forbid).await.unwrap();
        let (prune, dump) = shop.prune_during(unknown).await;
        let warning = prune.done().err;
        assert!(warning.contains("no DDL here") && warning.contains("hold-pruning"), "{warning}");
        dump.done();
        let copy = empty_database(server).await;
        shop.run_on(&copy, &documented("pg_restore --exit-on-error")).done();
        assert_eq!(copy.count("failed"), 0);
        // Maintenance of the copy keeps the evidence.
        copy.run(&["prune"]).done();
        assert!(is_reported_incomplete(&copy));
        copy.run(&["accept-copy"]).fails(3, &["jobs may be missing", "--accept-loss"]);
        let accepted = copy.run(&["accept-copy", "--accept-loss", "--json"]).done().json();
        assert_eq!(accepted["incomplete"], true);

        shop.run_on(&shop.bench, &documented("hold-pruning -- pg_dump")).done();
        let replaced = shop.run_on(&copy, &documented("--clean")).done();
        assert!(!replaced.err.contains("pg_restore:"), "{replaced:?}");
        let accepted = copy.run(&["accept-copy", "--json"]).done().json();
        assert_eq!(accepted, serde_json::json!({ "accepted": true, "incomplete": false }));
        assert_eq!(copy.count("failed"), 3);
    }

    /// Without feedback, the primary knows nothing of the standby's snapshot.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_dump_of_a_standby_fails_if_a_prune_overtakes_it() {
        let primary = Server::acquire(&private(&[])).unwrap();
        let Some(shop) = Shop::on(&primary) else { return };
        let admin = awa::connect(&*shop.bench.url).await.unwrap();
        let database = admin.query_one("select current_database()::text", &[]).await.unwrap();
        let server = primary.standby(&private(&[])).unwrap();
        let standby = bench_at(&server, database.get(0));
        let exporter = awa::connect(&*standby.url).await.unwrap();
        exporter.batch_execute("begin isolation level repeatable read").await.unwrap();
        let snapshot = exporter.query_one("select pg_export_snapshot()", &[]).await.unwrap();
        let snapshot: &str = snapshot.get(0);

        shop.bench.run(&["prune"]).done();
        until_true(&admin, "select replay_lsn >= pg_current_wal_lsn() from pg_stat_replication")
            .await;
        let overtaken = format!(r#"pg_dump --snapshot {snapshot} -f shop.sql "$DATABASE_URL""#);
        shop.run_on(&standby, &overtaken).fails(1, &["pg_get_viewdef"]);
        assert!(shop.run_on(&standby, r#"pg_dump "$DATABASE_URL""#).done().out.contains(KIND));
    }

    /// The primary is idle, its role lacks `pg_read_all_stats`, and any conflict cancels at once.
    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_prune_yields_to_a_snapshot_on_a_standby() {
        let primary = Server::acquire(&private(&[])).unwrap();
        let Some(shop) = Shop::on(&primary) else { return };
        let admin = awa::connect(&*shop.bench.url).await.unwrap();
        let grants = shop.bench.run(&["grants", "maintainer", "--to", "pruner"]).done().out;
        admin.batch_execute(&format!("create role pruner login; {grants}")).await.unwrap();
        let database = admin.query_one("select current_database()::text", &[]).await.unwrap();
        let mut pruner = bench_at(&primary, database.get(0));
        pruner.url += " user=pruner";
        let settings = [
            ("hot_standby_feedback", "on"),
            ("wal_receiver_status_interval", "1s"),
            ("max_standby_streaming_delay", "0"),
        ];
        let standby = primary.standby(&private(&settings)).unwrap();
        let dump = awa::connect(&*bench_at(&standby, database.get(0)).url).await.unwrap();
        let read = "select count(*) = 3 from awa.ready_entries";
        dump.batch_execute(&format!("begin isolation level repeatable read; {read}"))
            .await
            .unwrap();
        until_true(&admin, "select count(backend_xmin) = 1 from pg_stat_replication").await;

        let prune = pruner.start(&["prune", "--json"]);
        // Skip the wait for feedback.
        let aged = "with aged as (update awa.prune_yields set marked_at = marked_at - interval '12 s' returning 1)
                    select count(*) = 1 from aged";
        until_true(&admin, aged).await;
        assert_yielded(&ended(prune), "standby");
        until_true(&admin, "select replay_lsn >= pg_current_wal_lsn() from pg_stat_replication")
            .await;
        assert!(dump.query_one(read, &[]).await.unwrap().get::<_, bool>(0));

        dump.batch_execute("commit").await.unwrap();
        until("the prune proceeds", || pruner.run(&["prune"]).code == Some(0));
    }

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn a_hold_protects_a_lagging_standby_without_feedback() {
        let primary = Server::acquire(&private(&[])).unwrap();
        let Some(shop) = Shop::on(&primary) else { return };
        let admin = awa::connect(&*shop.bench.url).await.unwrap();
        let database = admin.query_one("select current_database()::text", &[]).await.unwrap();
        let server = primary.standby(&private(&[("max_standby_streaming_delay", "0")])).unwrap();
        let standby = bench_at(&server, database.get(0));
        let replay = awa::connect(&*standby.url).await.unwrap();
        replay.batch_execute("select pg_wal_replay_pause()").await.unwrap();
        until_true(&replay, "select pg_get_wal_replay_pause_state() = 'paused'").await;
        shop.bench.run(&["prune"]).done();
        shop.bench.run(&["rotate"]).done();
        shop.run_on(&standby, "awa hold-pruning -- true").fails(1, &["primary"]);
        let mistaken = r#"awa hold-pruning --standby "$DATABASE_URL" -- true"#;
        shop.run_on(&shop.bench, mistaken).fails(1, &["not a standby"]);

        let dump = shop.shell(&documented("--standby")).env("STANDBY_URL", &standby.url).spawn();
        let waits = "select exists (select from pg_stat_activity where query like '%pg_snapshot_xmax%' and pid <> pg_backend_pid())";
        until_true(&replay, waits).await;
        assert_yielded(&shop.bench.run(&["prune", "--json"]), "hold");
        assert!(!shop.directory.join("shop.dump").exists());
        // The replay that this resumes can cancel the statement itself.
        if let Err(error) = replay.batch_execute("select pg_wal_replay_resume()").await {
            assert_eq!(error.code().map(|code| code.code()), Some("40001"), "{error:?}");
        }
        ended(dump.unwrap()).done();
        let carried =
            shop.run_on(&standby, "pg_restore -a -t done_entries_1 -f - shop.dump").done();
        assert_eq!(carried.out.matches(KIND).count(), 3);

        // The promoted standby stands for a restored physical backup.
        shop.run_on(&shop.bench, &documented("pg_basebackup")).done();
        server.promote().unwrap();
        shop.run_on(&standby, &documented("awa pause")).done();
        assert_eq!(standby.count("failed"), 3);
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_reader_changes_nothing_after_a_restore_without_privileges() {
    let server = Server::exclusive().unwrap();
    let Some(shop) = Shop::on(server) else { return };
    let (copy, role) = (empty_database(server).await, unique_name());
    shop.run_on(&shop.bench, r#"pg_dump --format=custom --file=shop.dump "$DATABASE_URL""#).done();
    shop.run_on(&copy, r#"pg_restore --no-acl --no-owner --dbname="$DATABASE_URL" shop.dump"#)
        .done();
    assert!(copy.run(&["doctor"]).out.contains("--no-acl"));
    assert!(copy.run(&["migrate"]).done().out.contains("the privileges of functions"));

    let grants = copy.run(&["grants", "reader", "--to", &role]).done().out;
    let reader = awa::connect(&*copy.url).await.unwrap();
    reader.batch_execute(&format!("create role {role}; {grants} set role {role}")).await.unwrap();
    until_true(&reader, "select awa.job_state(1) = 'failed'").await;
    for call in ["cancel(1)", "remove_queue('default')", "signal('x')", "set_notifications(false)"]
    {
        let error = reader.batch_execute(&format!("select awa.{call}")).await.unwrap_err();
        assert_eq!(error.code().unwrap().code(), "42501", "{call}");
    }
}
