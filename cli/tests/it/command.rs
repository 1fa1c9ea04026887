//! The `awa` command as a user sees it: output, errors and exit codes.

use serde_json::json;

use crate::common::calendar::distant_cron;
use crate::common::{Bench, Ended, awa, run};

/// A number that no float can hold comes out as it went in, in args and in metadata, for a person and
/// for a program.
#[test]
#[ignore = "slow tier"]
fn numbers_are_not_rounded() {
    let bench = Bench::new();
    let large = "123456789012345678901234567890";
    let small = "0.10000000000000000000000000000000000001";
    let line = format!(
        r#"{{"kind":"k","args":{{"n":{large}}},"metadata":{{"n":{small},"m":[{large}]}}}}"#
    );
    let id = bench.enqueue(&line)[0].to_string();
    for flags in [&["show", &id, "--json"][..], &["show", &id]] {
        let shown = bench.run(flags).done();
        assert!(shown.out.contains(&format!(r#"{{"n": {large}}}"#)), "{shown:?}");
        assert!(shown.out.contains(small), "{shown:?}");
        assert!(shown.out.contains(&format!("[{large}]")), "{shown:?}");
    }
}

/// A job has all that its line gives it.
#[test]
fn a_job_is_what_its_line_says() {
    let bench = Bench::new();
    bench.run(&["declare-queue", "wide", "--shards", "2"]).done();
    let line = r#"{"kind":"mail","args":[1],"queue":"wide","priority":1,"shard":1,"max_attempts":3,
                   "run_at":"2126-11-30T08:15:00+01:00","tags":["vip"],"metadata":{"trace":"x"}}"#;
    let id = bench.enqueue(&line.replace('\n', ""))[0].to_string();
    let shown = bench.run(&["show", &id, "--json"]).done().json();
    for (name, expected) in [
        ("state", json!("scheduled")),
        ("kind", json!("mail")),
        ("args", json!([1])),
        ("queue", json!("wide")),
        ("priority", json!(1)),
        ("shard", json!(1)),
        ("max_attempts", json!(3)),
        ("run_at", json!("2126-11-30T07:15:00Z")),
        ("payload", json!({"tags": ["vip"], "metadata": {"trace": "x"}})),
    ] {
        assert_eq!(shown[name], expected, "{name}");
    }
}

/// Args are `jsonb`: if a key occurs twice in one object, the last value is kept. The job's own
/// keys are checked like any typo: a repeated one is refused.
#[test]
#[ignore = "slow tier"]
fn of_a_key_given_twice_in_args_the_last_value_is_kept() {
    let bench = Bench::new();
    let line = r#"{"kind":"k","args":{"a":1,"b":{"c":1,"c":2},"a":3},"metadata":{"m":1,"m":2}}"#;
    let id = bench.enqueue(line)[0].to_string();
    let shown = bench.run(&["show", &id, "--json"]).done().json();
    assert_eq!(shown["args"], json!({"a": 3, "b": {"c": 2}}));
    assert_eq!(shown["payload"], json!({"metadata": {"m": 2}}));
    let twice = bench.feed(&["enqueue", "--queue", "q"], r#"{"kind":"k","args":1,"args":2}"#);
    twice.fails(65, &["standard input: line 1, column 22", "\"args\" is given twice"]);
}

/// A list says nothing of what it does not load; `show` says that a job has no payload.
#[test]
#[ignore = "slow tier"]
fn a_list_leaves_out_what_it_does_not_load() {
    let bench = Bench::new();
    let id = bench.enqueue(r#"{"kind":"k","args":[1]}"#)[0];
    let list = bench.run(&["list", "--state", "available", "--queue", "q", "--json"]).done().json();
    let row = list[0].as_object().unwrap();
    assert_eq!((row["job"].as_i64(), row["kind"].as_str()), (Some(id), Some("k")));
    assert!(!row.contains_key("args") && !row.contains_key("payload"), "{row:?}");
    let shown = bench.run(&["show", &id.to_string(), "--json"]).done().json();
    assert_eq!((&shown["args"], &shown["payload"]), (&json!([1]), &json!(null)));
    assert!(shown.as_object().unwrap().contains_key("payload"));
    let none = bench.run(&["list", "--state", "failed"]).done();
    assert_eq!(none.out, "No failed jobs match.\n");
}

/// A paused queue's counts say who paused it and why. A drain doesn't wait for its jobs.
#[test]
#[ignore = "slow tier"]
fn a_paused_queue_says_so() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k","args":1}"#);
    let reason = ["--by", "ada", "--reason", "repairs"];
    let paused = bench.run(&[&["pause", "q"][..], &reason].concat()).done();
    assert!(paused.out.starts_with("Queue q: paused by ada since "), "{paused:?}");
    let until = [&["pause", "--all", "--until", "2126-11-30T08:15:00+01:00"][..], &reason].concat();
    bench.run(&until).done();
    let counts = bench.run(&["counts", "q"]).done();
    assert!(counts.out.contains("until 2126-11-30T07:15:00Z: repairs"), "{counts:?}");
    let pauses = bench.run(&["counts", "q", "--json"]).done().json()["q"]["paused"].clone();
    assert_eq!((&pauses[0]["queue"], &pauses[1]["queue"]), (&json!(null), &json!("q")));
    let job =
        bench.run(&["list", "--state", "available", "--json"]).done().json()[0]["job"].to_string();
    let shown = bench.run(&["show", &job]).done();
    assert!(shown.out.contains("\npaused        All queues: paused by ada"), "{shown:?}");
    assert_eq!(bench.run(&["show", &job, "--json"]).done().json()["paused"], pauses);
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();

    let resumed = bench.run(&["resume", "--all"]).done();
    assert!(resumed.out.contains("Still paused. Queue q: paused by ada"), "{resumed:?}");
    bench.run(&["resume", "q"]).done();
    assert_eq!(bench.run(&["resume", "q"]).code, Some(3));
    assert_eq!(bench.run(&["show", &job, "--json"]).done().json().get("paused"), None);
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    assert_eq!(bench.count("completed"), 1);
}

/// Dead letters are listed, retried, also with other args, and discarded as any failed jobs.
#[test]
#[ignore = "large"]
fn dead_letters_are_failed_jobs() {
    let bench = Bench::new();
    let kept = bench.run(&["keep-dead-letters", "q"]).done();
    assert_eq!(kept.out, "Queue q keeps dead letters.\n");
    let ids = [1, 2].map(|_| bench.enqueue(r#"{"kind":"k","args":{"n":1}}"#)[0].to_string());
    let fail = ["work", "q", "--drain", "--exec", "exit 198"];
    bench.run(&fail).done();
    let listed = bench.run(&["list", "--state", "failed", "--queue", "q", "--json"]).done().json();
    assert_eq!((listed.as_array().unwrap().len(), bench.count("failed")), (2, 2));
    bench.run(&["retry", &ids[0], "--args", "{"]).fails(65, &["--args is not valid JSON"]);
    bench.run(&["retry", &ids[0], "--args", r#"{"n":2}"#]).done();
    let shown = bench.run(&["show", &ids[0], "--json"]).done().json();
    assert_eq!((&shown["state"], &shown["args"]), (&json!("available"), &json!({"n": 2})));
    bench.run(&fail).done();
    bench.run(&["rotate", "--ring", "dead-letter"]).done();
    let kept = bench.run(&["prune", "--ring", "dead-letter"]);
    assert_eq!((kept.code, bench.count("failed")), (Some(3), 2));
    assert!(kept.out.contains("dead-letter retention is 1209600 s"), "{kept:?}");
    bench.run(&["discard", "--queue", "q"]).done();
    assert_eq!(bench.count("failed"), 0);
    let off = bench.run(&["keep-dead-letters", "q", "--off"]).done();
    assert_eq!(off.out, "Queue q no longer keeps dead letters.\n");

    let kept = bench.run(&["keep-dead-letters", "q", "--completed", "--json"]).done().json();
    assert_eq!(kept, json!({ "queue": "q", "keeps_completed": true }));
    bench.enqueue(r#"{"kind":"k"}"#);
    bench.run(&["work", "q", "--drain", "--exec", "true"]).done();
    bench.run(&["rotate"]).done();
    bench.run(&["prune"]).done();
    assert_eq!(bench.count("completed"), 1);
    let off = bench.run(&["keep-dead-letters", "q", "--completed", "--off"]).done();
    assert_eq!(off.out, "Queue q no longer keeps completed jobs.\n");
}

/// Waiting jobs move to another queue or priority, one by one or all that a queue has.
#[test]
#[ignore = "slow tier"]
fn waiting_jobs_are_moved() {
    let bench = Bench::new();
    bench.run(&["declare-queue", "wide", "--shards", "2"]).done();
    let later = r#"{"kind":"k","run_at":"2126-11-30T08:15:00Z"}"#;
    let ids = bench.enqueue(&format!("{{\"kind\":\"k\"}}\n{{\"kind\":\"k\"}}\n{later}"));
    let (one, none) = (ids[0].to_string(), "999999");
    bench.run(&["move", &one, "--priority", "1"]).done();
    let shown = bench.run(&["show", &one, "--json"]).done().json();
    assert_eq!((&shown["queue"], &shown["priority"]), (&json!("q"), &json!(1)));
    let all = bench.run(&["move", "--all-of", "q", "--to", "wide", "--json"]).done().json();
    assert_eq!(all["moved"], json!(3));
    for id in ids {
        let shown = bench.run(&["show", &id.to_string(), "--json"]).done().json();
        assert_eq!(shown["queue"], json!("wide"));
    }
    bench.run(&["cancel", &one]).done();
    assert_eq!(bench.run(&["move", &one, "--to", "q"]).code, Some(3));
    assert_eq!(bench.run(&["move", none, "--to", "q"]).code, Some(4));
    assert_eq!(bench.run(&["move", &one]).code, Some(2));
    bench.run(&["move", "--all-of", "q", "--to", "nope"]).fails(65, &["\"nope\" is not declared"]);
}

/// Every command refuses a queue that is not declared alike.
#[test]
#[ignore = "slow tier"]
fn an_unknown_queue_is_refused() {
    let bench = Bench::new();
    for args in [
        &["list", "--state", "failed", "--queue", "nope"][..],
        &["counts", "nope"],
        &["retry", "--queue", "nope"],
        &["discard", "--queue", "nope"],
        &["work", "nope", "--exec", "true"],
    ] {
        let fix = "run `awa --schema=tested_schema declare-queue 'nope'`";
        let typo = "`awa --schema=tested_schema queues` lists";
        bench.run(args).fails(65, &["queue \"nope\" is not declared", fix, typo]);
    }
    // A queue given twice has no certain concurrency, so it is refused.
    let twice = bench.run(&["work", "q", "q", "--drain", "--exec", "true"]);
    twice.fails(65, &["queue \"q\" is given twice"]);
}

/// The error for a job that can't be placed names its line and the remedy; nothing is enqueued.
#[test]
#[ignore = "slow tier"]
fn a_job_that_cannot_be_placed_has_its_line() {
    let bench = Bench::new();
    let good = "{\"kind\":\"k\"}\n";
    let feed = |text: &str| bench.feed(&["enqueue", "--queue", "q"], text);
    feed(&format!("{good}\n{good}{{\"kind\":\"k\",\"queue\":\"a b\"}}\n{good}")).fails(
        65,
        &["standard input: line 4: queue \"a b\" is not declared in this schema: \
             run `awa --schema=tested_schema declare-queue 'a b'`, or call Client::declare_queue; nothing was enqueued"],
    );
    feed(&format!("{good}{{\"kind\":\"k\",\"shard\":3}}\n")).fails(
        65,
        &[
            "line 2: ",
            "shard 3 of queue \"q\"",
            "run `awa --schema=tested_schema declare-queue 'q' --shards 4`, or",
        ],
    );
    let elsewhere = bench.feed(&["enqueue", "--queue", "nope"], &format!("\n{good}"));
    elsewhere
        .fails(65, &["line 2: no \"queue\" is given, and queue \"nope\"", "declare-queue 'nope'`"]);
    // In the second statement of a transaction: the first one's jobs are gone with it.
    let many = good.repeat(5_001);
    feed(&format!("{many}{{\"kind\":\"k\",\"queue\":\"nope\"}}\n"))
        .fails(65, &["line 5002: queue"]);
    let deep = format!("{}{}", "[".repeat(255), "]".repeat(255));
    let deep = feed(&format!("{good}{{\"kind\":\"k\",\"metadata\":{{\"a\":{deep}}}}}\n"));
    deep.fails(65, &["line 2: metadata at $.a[0]", "is nested too deep"]);
    assert_eq!(bench.count("total"), 0);
    // A source that can't be read is not malformed.
    bench.run(&["enqueue", "/"]).fails(1, &["/: line 1, column 1: could not be read"]);
    bench.run(&["enqueue", "/no/such"]).fails(1, &["/no/such: No such file"]);
}

/// More jobs than one statement takes are one transaction all the same, and their ids keep the order of
/// the file. Nobody watches a pipe: no progress is written to it.
#[test]
#[ignore = "slow tier"]
fn a_large_file_is_enqueued_whole_and_in_order() {
    let bench = Bench::new();
    let lines: String = (0..12_001).map(|n| format!("{{\"kind\":\"k\",\"args\":{n}}}\n")).collect();
    let done = bench.feed(&["enqueue", "--queue", "q", "--json"], &lines).done();
    assert_eq!(done.err, "");
    let ids: Vec<_> = done.json()["jobs"].as_array().unwrap().clone();
    assert_eq!(ids.len(), 12_001);
    assert_eq!(bench.count("available"), 12_001);
    for place in [0, 4_999, 5_000, 12_000] {
        let shown = bench.run(&["show", &ids[place].to_string(), "--json"]).done().json();
        assert_eq!(shown["args"], json!(place));
    }
    let said = bench.feed(&["enqueue", "--queue", "q"], "{\"kind\":\"k\"}").done();
    assert_eq!((said.out.as_str(), said.err.as_str()), ("Enqueued 1 job. Its id is 12002.\n", ""));
}

/// `enqueue --help` describes what a line may hold; see also the test beside the reader.
#[test]
fn the_help_of_enqueue_describes_the_keys() {
    let help = run(&["enqueue", "--help"]).done().out;
    for part in ["max_attempts  integer, 1 to 32767; default 25", "101711872 bytes"] {
        assert!(help.contains(part), "{help}");
    }
}

/// A value out of an option's range is refused with the option and the range, before anything is
/// connected to.
#[test]
fn options_out_of_range_are_refused() {
    for (option, value, range) in [
        ("--concurrency", "0", "1..=10000"),
        ("--deadline-s", "0", "1..=31536000"),
        ("--exec", "", "the command is empty"),
        ("--exec", " \n", "the command is empty"),
    ] {
        let mut args = vec!["work", "q", option, value];
        if option != "--exec" {
            args.extend(["--exec", "true"]);
        }
        run(&args).fails(2, &[option, range]);
    }
    for (args, parts) in [
        (&["list", "--state", "failed", "--limit", "0"][..], ["--limit", "1..=10000"]),
        (&["declare-queue", "q", "--shards", "65"], ["--shards", "1..=64"]),
        (&["list", "--state", "broken"], ["--state", "available, scheduled"]),
        (&["retry-failed"], ["--queue", "--all"]),
    ] {
        run(args).fails(2, &parts);
    }
}

/// An error of the connection names the server and not the password.
#[test]
fn a_server_that_is_not_there_is_named() {
    // Nobody is given this port by chance, as one could be that was free a moment ago.
    let port = 1;
    let url = format!("postgresql://ada:sesame@127.0.0.1:{port}/app");
    for args in [&["counts", "q"][..], &["migrate"], &["work", "q", "--exec", "true"]] {
        let args: Vec<_> = args.iter().copied().chain(["--database-url", &url]).collect();
        let ended = run(&args);
        ended.fails(
            1,
            &[&format!("awa: connect to 127.0.0.1:{port} failed: error connecting to server: ")],
        );
        assert!(!ended.err.contains("sesame"), "{ended:?}");
    }
    let socket = run(&["counts", "q", "--database-url", "host=/nowhere port=5433 user=ada"]);
    socket.fails(1, &["awa: connect to /nowhere/.s.PGSQL.5433 failed: "]);
    run(&["counts", "q", "--database-url", "host=a prot=1"]).fails(1, &["no parameter `prot`"]);
}

/// Without a connection string the environment says where the server is, as it does for psql.
#[test]
fn the_environment_names_the_server() {
    for args in [&["counts", "q"][..], &["counts", "q", "--database-url", " "]] {
        let mut command = awa(args);
        command.env("PGHOST", "/nowhere").env("PGPORT", "5434");
        let ended: Ended = command.output().unwrap().into();
        ended.fails(1, &["awa: connect to /nowhere/.s.PGSQL.5434 failed: "]);
    }
}

/// A single thing is reported in the singular.
#[test]
#[ignore = "slow tier"]
fn one_is_not_many() {
    let bench = Bench::new();
    let said = |args: &[&str]| bench.run(args).done().out;
    assert_eq!(said(&["declare-queue", "one"]), "Queue one is declared with 1 shard.\n");
    assert_eq!(
        said(&["declare-queue", "two", "--shards", "2"]),
        "Queue two is declared with 2 shards.\n"
    );
    // The number of shards that the queue has, not the one that was asked for.
    assert_eq!(bench.run(&["declare-queue", "two", "--json"]).done().json()["shards"], 2);
    bench.enqueue("{\"kind\":\"k\"}");
    bench.run(&["work", "q", "--drain", "--exec", "exit 198"]).done();
    assert_eq!(said(&["rebuild-counts"]), "Recounted 1 row of history.\n");
    assert_eq!(said(&["discard", "--queue", "q"]), "Discarded 1 failed job.\n");
}

/// One job is retried, discarded and cancelled by its id; what it is not fit for is said with its state,
/// and the exit code tells a job that is left alone from one that is not there.
#[test]
fn one_job_is_operated_on_by_its_id() {
    let bench = Bench::new();
    let job = bench.enqueue("{\"kind\":\"k\"}")[0].to_string();
    let ends = |args: &[&str], code: i32, said: &str| {
        let ended = bench.run(args);
        assert_eq!((ended.code, ended.out.as_str()), (Some(code), said), "{args:?} {ended:?}");
    };
    let is = |state: &str, done: &str| {
        format!("Job {job} is {state}: only failed and cancelled jobs can be {done}.\n")
    };
    ends(&["retry", &job], 3, &is("available", "retried"));
    ends(&["discard", &job], 3, &is("available", "discarded"));
    ends(&["cancel", &job], 0, &format!("Cancelled job {job}.\n"));
    ends(
        &["cancel", &job],
        3,
        &format!("Job {job} is already cancelled. Retrying a related job will not revive it.\n"),
    );
    ends(&["retry", &job], 0, &format!("Retried job {job}.\n"));
    ends(&["cancel", &job], 0, &format!("Cancelled job {job}.\n"));
    ends(&["discard", &job], 0, &format!("Discarded job {job}.\n"));
    for args in [&["retry", &job][..], &["discard", &job], &["cancel", &job]] {
        ends(
            args,
            4,
            &format!("Job {job} was not found: it never existed, or was pruned or discarded.\n"),
        );
    }
    let nothing = "No failed jobs matched; nothing was discarded.\n";
    ends(&["discard", "--queue", "q"], 0, nothing);
}

/// `grants` prints a script for the role and needs no server; its names are quoted.
#[test]
fn grants_are_printed() {
    let done = run(&["grants", "producer", "--to", "o\"app", "--schema", "jobs"]).done();
    assert!(done.out.starts_with("begin;\n"), "{done:?}");
    let may = r#" on "jobs".deferred_jobs to "o""app";"#;
    assert!(done.out.contains(may), "{done:?}");
    let json = run(&["grants", "reader", "--to", "app", "--json"]).done().json();
    assert!(json["sql"].as_str().unwrap().contains("grant select on all tables"), "{json}");
    let role = "r".repeat(64);
    run(&["grants", "worker", "--to", &role]).fails(65, &["role is 64 bytes long"]);
    run(&["grants", "owner", "--to", "app"]).fails(2, &["maintainer"]);
}

/// A job is cancelled by its unique key, and a key that is held for ever can be freed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_job_is_cancelled_by_its_key() {
    let bench = Bench::new();
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    let enqueue = format!(
        "select job_id from {}.enqueue_keyed('q', 'k', 'a', until => 'forever')",
        bench.schema
    );
    let job: i64 = sql.query_one(&enqueue, &[]).await.unwrap().get(0);
    for (flag, code, said) in [
        ("--grace-s=1", 0, format!("Cancelled job {job}.\n")),
        (
            "--grace-s=1",
            3,
            format!("Job {job} is already cancelled. Retrying a related job will not revive it.\n"),
        ),
        ("--free-key", 0, format!("Released the key of job {job}, which had already finished.\n")),
        ("--free-key", 4, "No job of kind \"k\" has the key \"a\".\n".to_owned()),
    ] {
        let ended = bench.run(&["cancel", "--kind", "k", "--key", "a", flag]);
        assert_eq!((ended.code, ended.out), (Some(code), said));
    }
}

/// Jobs of a file have unique keys and deadlines. The answer tells how many are new, also if the file takes several statements, and
/// which job has each key.
#[test]
#[ignore = "slow tier"]
fn a_file_gives_jobs_their_keys() {
    let bench = Bench::new();
    let lines = "{\"kind\":\"k\",\"key\":\"a\",\"until\":\"in_turn\",\"deadline_s\":30}\n{\"kind\":\"k\"}\n";
    let feed = |text: &str, json: &[&str]| {
        bench.feed(&[&["enqueue", "--queue", "q"][..], json].concat(), text).done()
    };
    let first = feed(lines, &["--json"]).json();
    assert_eq!((&first["enqueued"], &first["existed"]), (&json!(2), &json!(0)));
    let id = first["jobs"][0].to_string();
    let shown = bench.run(&["show", &id, "--json"]).done().json();
    assert_eq!(shown["payload"]["deadline_us"], json!(30_000_000));
    assert!(bench.run(&["show", &id]).done().out.contains("30 s per attempt"));
    assert_eq!(shown["payload"]["turn"]["replaced"], json!(false));
    assert_eq!(feed(lines, &[]).out, "Enqueued 1 job. 1 already existed (same unique key).\n");
    let many = feed(&lines.repeat(2_501), &["--json"]).json();
    assert_eq!((&many["enqueued"], &many["existed"]), (&json!(2_501), &json!(2_501)));
    assert_eq!(many["jobs"][5_000].to_string(), id);
}

/// All queues are listed with counts, pauses and workers. A pause that an earlier one outlasts says so.
#[test]
fn queues_are_listed() {
    let bench = Bench::new();
    bench.enqueue(r#"{"kind":"k"}"#);
    bench.run(&["pause", "q", "--by", "ada", "--reason", "repairs"]).done();
    let late = ["pause", "q", "--by", "eve", "--reason", "a test"];
    let late = bench.run(&[&late[..], &["--until", "2126-11-30T08:15:00Z"]].concat()).done();
    assert!(late.out.starts_with("An existing pause lasts at least as long"), "{late:?}");
    assert!(late.out.contains("paused by ada"), "{late:?}");
    let listed = bench.run(&["queues"]).done().out;
    let rows: Vec<Vec<_>> = listed.lines().map(|line| line.split_whitespace().collect()).collect();
    let heads =
        ["queue", "available", "scheduled", "retryable", "running", "failed", "oldest", "workers"];
    assert_eq!(rows[0], [&heads[..], &["run", "p50/p99", "wait", "p50/p99"]].concat());
    assert_eq!(rows[1], ["default", "0", "0", "0", "0", "0", "-", "0"]);
    assert_eq!((rows[2][0], rows[2][1], rows[2][7]), ("q", "1", "0"));
    assert!(rows[2][6].ends_with('s'), "{listed}");
    assert!(listed.contains("\n  Queue q: paused by ada since "), "{listed}");
    let json = bench.run(&["queues", "--json"]).done().json();
    let q = &json["q"];
    assert_eq!((&q["available"], &q["workers"]), (&json!(1), &json!(0)));
    assert_eq!(q["paused"][0]["reason"], json!("repairs"));
    assert!(q["oldest_waiting_s"].as_f64().unwrap() > 0.0 && q["oldest_job"].is_i64(), "{q}");
    assert_eq!((&q["times"]["ran"], &q["times"]["run_p99_s"]), (&json!(0), &json!(null)));
}

/// Of several jobs one had ended before: the others are cancelled, and the exit code says that none is left.
#[test]
#[ignore = "slow tier"]
fn a_cancel_of_several_jobs_has_one_exit_code() {
    let bench = Bench::new();
    let ids = bench.enqueue(&"{\"kind\":\"k\"}\n".repeat(3));
    let ids = ids.iter().map(i64::to_string).collect::<Vec<_>>();
    let code = |ids: &[&str]| bench.run(&[&["cancel"][..], ids].concat()).code;
    assert_eq!(code(&[&ids[0]]), Some(0));
    assert_eq!(code(&[&ids[0], &ids[1]]), Some(0));
    assert_eq!(code(&[&ids[0], &ids[1]]), Some(3));
    assert_eq!(code(&[&ids[0], &ids[2], "999999"]), Some(4));
    assert_eq!(bench.count("cancelled"), 3);
    let help = run(&["cancel", "--help"]).done().out;
    assert!(help.contains("none of the named jobs is waiting or running"), "{help}");
}

/// A schedule is listed, paused, run and removed.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn schedules_are_listed_and_changed() {
    let bench = Bench::new();
    assert_eq!(bench.run(&["schedules"]).done().out, "No schedules.\n");
    let worker =
        awa::Worker::new(awa::Client::connect(bench.url.as_str(), &bench.schema).await.unwrap())
            .queue("q", 1)
            .fallback(|_| async { Ok(()) })
            .cron(
                "nightly",
                distant_cron(),
                "Europe/London",
                awa::Job::new("report", &1).queue("q"),
            );
    worker.start().await.unwrap().shutdown(std::time::Duration::from_secs(5)).await.unwrap();

    let listed = bench.run(&["schedules"]).done().out;
    let start = format!("nightly: {} in Europe/London; next ", distant_cron());
    assert!(listed.starts_with(&start), "{listed}");
    bench.run(&["schedule", "pause", "nightly", "--by", "ada"]).done();
    let listed = bench.run(&["schedules", "--json"]).done().json();
    assert_eq!(listed[0]["paused_by"], "ada");
    bench.run(&["schedule", "resume", "nightly"]).done();
    let ran = bench.run(&["schedule", "run", "nightly", "--json"]).done().json();
    assert_eq!(bench.count("available"), 1);
    let listed = bench.run(&["schedules", "--json"]).done().json();
    assert_eq!((&listed[0]["last_job"], &listed[0]["paused_by"]), (&ran["job"], &json!(null)));
    bench.run(&["schedule", "remove", "nightly"]).done();
    bench.run(&["schedule", "run", "nightly"]).fails(65, &["no schedule \"nightly\""]);
}
