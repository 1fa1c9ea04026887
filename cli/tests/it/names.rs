//! Names are data: whatever is in the name of a schema, a queue, a kind or a role, no command executes it, and none
//! sends it raw to a terminal (H77).

use awa::tokio_postgres::{Client, NoTls};

use crate::common::{Bench, Ended};

/// Names with all that quoting could get wrong, the longest that an identifier can be, and placeholders.
const ODD: &[&str] = &[
    "we\"ird' \\ -- ; create table public.pwned(); --",
    "{schema} {quote} $$ $awa0$ /* :name %s %I",
    "xxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxxé",
];

/// Names with characters that end a line, or that a terminal obeys.
const CONTROL: &[&str] = &[
    "x\n;create table public.pwned(); --",
    "x\r;create table public.pwned(); --",
    "\u{1b}]0;pwned\u{7}",
    "\u{9b}2J",
    "a\u{7f}b",
    "a\u{2028}b",
    "a\u{2029}b",
];

/// A connection of the test's own to the server of `bench`.
async fn connect(bench: &Bench) -> Client {
    let (client, connection) = awa::tokio_postgres::connect(&bench.url, NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Checks that nothing in the answer drives a terminal.
#[track_caller]
fn safe(ended: Ended) -> Ended {
    let drives = |c: char| c != '\n' && (c.is_control() || "\u{2028}\u{2029}".contains(c));
    assert!(!ended.out.contains(drives) && !ended.err.contains(drives), "{ended:?}");
    ended
}

/// Every command that names a queue or a kind, with the exit code that it has where `queue` has one failed job of
/// `kind` when it is run.
fn commands<'a>(queue: &'a str, kind: &'a str, job: &'a str) -> Vec<(i32, Vec<&'a str>)> {
    vec![
        (0, vec!["declare-queue", queue]),
        (0, vec!["counts", queue]),
        (0, vec!["list", "--state", "failed", "--queue", queue, "--kind", kind]),
        (0, vec!["show", job]),
        (0, vec!["retry-failed", "--queue", queue]),
        (0, vec!["list", "--state", "available"]),
        (0, vec!["work", queue, "--drain", "--exec", "false"]),
        (0, vec!["retry-failed", "--kind", kind]),
        (0, vec!["cancel", job]),
        (0, vec!["retry", job]),
        (0, vec!["work", queue, "--drain", "--exec", "true"]),
        (0, vec!["discard-failed", "--queue", queue]),
        (0, vec!["discard-failed", "--kind", kind]),
        (0, vec!["rotate"]),
        (0, vec!["explain", "prune", "--completed-retention-s=0"]),
        (0, vec!["prune", "--completed-retention-s=0"]),
        (0, vec!["rebuild-counts"]),
        (0, vec!["migrate"]),
    ]
}

/// Runs every command for a person and for a program.
fn every_command_works(bench: &Bench, queue: &str, kind: &str, job: &str) {
    for (code, args) in commands(queue, kind, job) {
        let ended = safe(bench.run(&args));
        assert_eq!(ended.code, Some(code), "{args:?}: {ended:?}");
        if args[0] == "list" || args[0] == "counts" || args[0] == "show" {
            let json = [args, vec!["--json"]].concat();
            let answer = safe(bench.run(&json)).done().json().to_string();
            let named = serde_json::to_string(queue).unwrap();
            assert!(answer.contains(&named), "{json:?}: {answer}");
        }
    }
}

async fn nothing_was_executed(client: &Client) {
    let pwned = "select to_regclass('public.pwned') is null";
    assert!(client.query_one(pwned, &[]).await.unwrap().get::<_, bool>(0));
}

/// H77: odd names are names, of everything at once and in every command; so they are in the scripts that a command
/// prints.
#[tokio::test]
#[ignore = "large"]
async fn an_odd_name_is_a_name_in_every_command() {
    odd_names_work(&ODD[..1]).await;
}

async fn odd_names_work(names: &[&str]) {
    let mut bench = Bench::new();
    let client = connect(&bench).await;
    for name in names {
        bench.schema = (*name).to_owned();
        safe(bench.run(&["migrate"])).done();
        safe(bench.run(&["declare-queue", name])).done();
        let line =
            serde_json::json!({ "kind": name, "queue": name, "max_attempts": 1 }).to_string();
        let enqueued = safe(bench.feed(&["enqueue", "--json"], &line)).done().json();
        let job = enqueued["jobs"][0].to_string();
        safe(bench.run(&["work", name, "--drain", "--exec", "false"])).done();
        every_command_works(&bench, name, name, &job);

        let role = format!("\"{}\"", name.replace('"', "\"\""));
        client.batch_execute(&format!("create role {role}")).await.unwrap();
        for access in ["reader", "producer", "worker", "maintainer"] {
            let script = safe(bench.run(&["grants", access, "--to", name])).done();
            client.batch_execute(&script.out).await.unwrap();
        }
        let script = safe(bench.run(&["migrate", "--sql"])).done();
        client
            .batch_execute(&format!(
                "drop owned by {role}; drop role {role}; drop schema {role} cascade"
            ))
            .await
            .unwrap();
        client.batch_execute(&script.out).await.unwrap();
        safe(bench.run(&["counts", "default"])).done();
        client.batch_execute(&format!("drop schema {role} cascade")).await.unwrap();
    }
    nothing_was_executed(&client).await;
}

/// H77: control characters are refused in each new name, before anything is sent.
#[tokio::test]
#[ignore = "large"]
async fn control_characters_are_refused_in_new_names() {
    let mut bench = Bench::new();
    let client = connect(&bench).await;
    for name in CONTROL {
        let named = |args: &[&str], field: &str| {
            let said = format!("{field} holds a control character");
            safe(bench.run(args)).fails(65, &[&said]);
        };
        named(&["declare-queue", name], "queue");
        named(&["enqueue", "--queue", name], "queue");
        named(&["grants", "reader", "--to", name], "role");
        for (key, field) in [("kind", "kind"), ("queue", "queue")] {
            let mut line = serde_json::json!({ "kind": "k" });
            line[key] = (*name).into();
            let said = format!("{field} holds a control character");
            safe(bench.feed(&["enqueue"], &line.to_string())).fails(65, &[&said]);
        }
        let own = std::mem::replace(&mut bench.schema, (*name).to_owned());
        let grants = (65, vec!["grants", "reader", "--to", "r"]);
        let script = (65, vec!["migrate", "--sql"]);
        for (_, args) in commands("q", "k", "1").into_iter().chain([grants, script]) {
            safe(bench.run(&args)).fails(65, &["schema holds a control character"]);
        }
        bench.schema = own;
    }
    nothing_was_executed(&client).await;
}

/// H77: queues and kinds from before such names were refused are worked, counted and listed, and shown with escapes.
#[tokio::test]
#[ignore = "large"]
async fn existing_names_with_control_characters_stay_workable() {
    existing_names_work(&[CONTROL[2]]).await;
}

async fn existing_names_work(names: &[&str]) {
    let bench = Bench::new();
    let client = connect(&bench).await;
    let schema = &bench.schema;
    for name in names {
        let plant = format!(
            "with queue as (insert into {schema}.queues (queue, shards) values ($1, 1)),
                  lanes as (insert into {schema}.queue_lanes (queue, priority, enqueue_shard)
                            select $1, p, 0 from generate_series(1, 4) as p returning lane_id)
             insert into {schema}.ready_entries (ready_slot, ready_generation, lane_id, kind, args, max_attempts)
             select s.current_slot, s.generation, l.lane_id, $1, '1', 1
               from {schema}.queue_ring_state s, (select min(lane_id) as lane_id from lanes) as l
             returning job_id"
        );
        let job: i64 = client.query_one(&plant, &[&name]).await.unwrap().get(0);
        safe(bench.run(&["work", name, "--drain", "--exec", "false"])).done();
        every_command_works(&bench, name, name, &job.to_string());
    }
    nothing_was_executed(&client).await;
}

mod slow {
    use super::*;

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn placeholders_and_long_names_are_names_in_every_command() {
        odd_names_work(&ODD[1..]).await;
    }

    #[tokio::test]
    #[ignore = "slow tier"]
    async fn existing_names_with_a_line_feed_or_a_c1_control_stay_workable() {
        existing_names_work(&[CONTROL[0], CONTROL[3]]).await;
    }
}
