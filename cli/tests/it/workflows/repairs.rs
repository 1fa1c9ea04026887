//! Downstream retries, trees, addresses and batches that need every member to succeed.

use awa::{Attempt, Client, Failure, Job, Worker};
use serde_json::{Value, json};

use super::{EVAL, drain, handles, id, line, result, track};
use crate::common::{Bench, WAIT_MAX};

/// A job that fails and two dependants in a row, which are cancelled.
fn failed_chain(bench: &Bench) -> [String; 3] {
    let first = track(bench, "false", &[]);
    let second = track(bench, "true", &["--after", &first]);
    let third = track(bench, "true", &["--after", &second]);
    drain(bench, EVAL, &[]);
    assert_eq!(bench.count("cancelled"), 2);
    [first, second, third]
}

fn retry(bench: &Bench, args: &[&str]) -> Value {
    bench.run(&[&["retry", "--json"], args].concat()).done().json()
}

#[test]
#[ignore = "large"]
fn a_retry_names_the_jobs_that_it_leaves_behind() {
    let bench = Bench::new();
    let [first, second, third] = failed_chain(&bench);
    let advice = format!("retry {} --downstream", id(&first));
    let warned = bench.run(&["retry", id(&second), "--only-selected"]).done().err;
    let plain = format!("retry {}`", id(&first));
    assert!(warned.contains("cancelled again") && warned.contains(&plain), "{warned}");
    drain(&bench, EVAL, &[]);
    let warned = bench.run(&["retry", "--all", "--only-selected"]).done().err;
    assert!(
        warned.contains(&format!("2 jobs ({}, {})", id(&second), id(&third)))
            && warned.contains(&advice),
        "{warned}"
    );
    drain(&bench, "true", &[]);

    let done = bench.run(&["retry", id(&first), "--downstream", "--json"]).done();
    assert_eq!((&done.json()["retried"], done.err.as_str()), (&json!(2), ""));
    drain(&bench, EVAL, &[]);
    assert_eq!(result(&bench, &third).0, Some(0));
    assert_eq!(bench.run(&["retry", id(&first), "--downstream"]).code, Some(3));
    assert_eq!(bench.run(&["retry", "999999", "--downstream"]).code, Some(4));
    bench.run(&["retry", "--all", "--state", "retryable", "--downstream"]).fails(65, &["--state"]);
}

#[test]
#[ignore = "slow tier"]
fn a_retry_revives_what_the_failure_stopped_and_names_what_somebody_cancelled() {
    let bench = Bench::new();
    let [first, second, third] = failed_chain(&bench);
    assert_eq!(bench.run(&["cancel", id(&third)]).code, Some(3));
    assert_eq!(retry(&bench, &[id(&first), "--dry-run"])["effects"]["revived"]["count"], 1);
    let done = bench.run(&["retry", id(&first)]).done();
    assert!(done.out.contains("1 related job"), "{done:?}");
    assert!(
        done.err.contains("deliberate") && done.err.contains(&format!("retry {}`", id(&third))),
        "{done:?}"
    );
    drain(&bench, "true", &[]);
    assert_eq!((result(&bench, &second).0, bench.count("cancelled")), (Some(0), 1));
}

#[test]
#[ignore = "large"]
fn pruned_dependants_are_counted_and_retried() {
    let bench = Bench::new();
    let [first, second, third] = failed_chain(&bench);
    bench.run(&["rotate"]).done();
    bench.run(&["prune", "--completed-retention-s=0"]).done();
    assert_eq!(bench.count("cancelled"), 0);
    let would = retry(&bench, &["--kind", "false", "--downstream", "--dry-run"]);
    assert_eq!(json!([would["roots"], would["matched"], bench.count("failed")]), json!([1, 3, 1]));

    assert!(
        bench.run(&["retry", id(&first), "--only-selected"]).done().err.contains("--downstream")
    );
    assert_eq!(retry(&bench, &[id(&second), "--only-selected"])["retried"], 1);
    assert_eq!(retry(&bench, &[id(&third), "--downstream"])["retried"], 1);
    assert_eq!(["total", "restored", "enqueued"].map(|name| bench.count(name)), [5, 2, 3]);
    assert_eq!(bench.run(&["queues", "--json"]).done().json()["q"]["enqueued"], 3);
    let table = bench.run(&["counts", "q"]).done().out.replace(' ', "");
    assert!(table.ends_with("restored-2\ntotal3\n"), "{table}");
    drain(&bench, "true", &[]);
    assert_eq!(result(&bench, &third).0, Some(0));
}

#[test]
#[ignore = "slow tier"]
fn cancelling_a_pruned_dependant_says_that_it_stays_stopped() {
    let bench = Bench::new();
    let [first, _, third] = failed_chain(&bench);
    bench.run(&["rotate"]).done();
    bench.run(&["prune", "--completed-retention-s=0"]).done();
    let cancelled = bench.run(&["cancel", id(&third)]);
    assert_eq!(cancelled.code, Some(3), "{cancelled:?}");
    assert!(format!("{cancelled:?}").contains("will not revive it"), "{cancelled:?}");
    assert_eq!(retry(&bench, &[id(&first)])["retried"], 2);
}

#[test]
#[ignore = "large"]
fn a_downstream_retry_takes_new_args_or_a_filter() {
    let bench = Bench::new();
    let [first, _, third] = failed_chain(&bench);
    let other = track(&bench, "false", &[]);
    drain(&bench, EVAL, &[]);
    assert_eq!(retry(&bench, &["--queue", "q", "--limit", "1", "--downstream"])["retried"], 3);
    assert_eq!(bench.run(&["retry", id(&first), "--args", "7", "--downstream"]).code, Some(3));
    drain(&bench, EVAL, &[]);
    let done = retry(&bench, &[id(&first), "--args", "7", "--downstream"]);
    assert_eq!(json!([done["matched"], done["retried"], done["raced"]]), json!([3, 3, 0]));
    assert_eq!(bench.run(&["show", id(&first), "--json"]).json()["args"], 7);
    drain(&bench, "true", &[]);
    assert_eq!((result(&bench, &third).0, result(&bench, &other).0), (Some(0), Some(6)));
}

#[test]
#[ignore = "slow tier"]
fn the_retry_of_a_batch_skips_a_dependant_whose_hook_has_run() {
    let bench = Bench::new();
    let batch = handles(&bench, &["batch", "create"], &["false"]);
    let refund = line("true");
    track(&bench, "true", &["--after", &batch[0], "--on-failure", &refund, "--on-cancel"]);
    drain(&bench, EVAL, &[]);
    let done = retry(&bench, &[id(&batch[0])]);
    assert_eq!(
        json!([done["retried"], done["effects"]["hook_has_run"]["count"]]),
        json!([1, 1]),
        "{done}"
    );
    assert_eq!(bench.count("cancelled"), 1);
}

#[test]
#[ignore = "large"]
fn a_drain_runs_the_follow_up_of_a_repaired_batch() {
    let bench = Bench::new();
    let then = line("true");
    let batch = handles(&bench, &["batch", "create", "--on-success", &then], &["true", "false"]);
    drain(&bench, EVAL, &[]);
    bench.run(&["result", &batch[0]]).fails(6, &["batch", "1 of its 2 members"]);
    assert_eq!(result(&bench, &batch[1]).0, Some(7));
    let advice = format!("retry {}`", id(&batch[0]));
    assert!(bench.run(&["batch", "show", &batch[0]]).done().out.contains(&advice));
    assert!(bench.run(&["show", id(&batch[0])]).done().out.contains("1 of its 2 members"));
    assert!(bench.run(&["retry", id(&batch[0]), "--only-selected"]).out.contains(&advice));
    assert_eq!(retry(&bench, &[id(&batch[0])])["retried"], 2);
    drain(&bench, EVAL, &[]);

    assert_eq!(retry(&bench, &["--all", "--only-selected"])["retried"], 1);
    let last = track(&bench, "true", &["--after", &batch[0]]);
    let shown = bench.run(&["batch", "show", &batch[0], "--members", "2", "--json"]).done().json();
    assert_eq!(json!([shown["pending"], shown["members"][1]["error"]]), json!([1, null]));
    assert_eq!(bench.run(&["tree", id(&batch[0]), "--json"]).json()[0]["state"], "pending");
    drain(&bench, "true", &[]);
    for handle in [&batch[0], &batch[1], &last] {
        assert_eq!(result(&bench, handle).0, Some(0));
    }
    let both = bench.run(&["batch", "create", "--then", &then, "--on-success", &then]);
    assert_eq!(both.code, Some(2));
}

async fn handle(attempt: Attempt) -> Result<(), Failure> {
    let job = |kind| Job::new(kind, &()).queue("q");
    match attempt.kind() {
        "parent" => {
            attempt.spawn_batch("parts", [job("good")]).detached().await?;
            Ok(attempt.spawn_job::<()>("child", job("bad")).await?.result().await?)
        }
        "waiter" => Ok(attempt.spawn_job::<()>("child", job("order/0")).await?.result().await?),
        "planner" => Ok(attempt.spawn_job::<()>("child", job("waiter")).await.map(drop)?),
        "parse" => {
            let texts: Vec<String> = serde_json::from_str(attempt.args())?;
            let parse = |text: String| async move { text.parse::<u8>() };
            Ok(attempt.map("parse", texts, 1, parse).await.map(drop)?)
        }
        "good" => Ok(()),
        "bad" => Err(Failure::permanent("no stock")),
        "unpaid" => Ok(attempt.signal_at("paid", "unpaid").await.map(drop)?),
        address => {
            let cents = attempt.signal_at("paid", address).await?.wait::<Value>(WAIT_MAX).await?;
            Ok(attempt.set_result(&cents)?)
        }
    }
}

async fn work(bench: &Bench) {
    let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
    awa::testing::drain(Worker::new(client).queue("q", 1).fallback(handle)).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "large"]
async fn a_tree_is_listed_and_retried_from_its_root() {
    let bench = Bench::new();
    let root = track(&bench, "parent", &[]);
    track(&bench, "good", &["--after", &root]);
    let root = id(&root);
    work(&bench).await;
    let tree = bench.run(&["tree", root, "--json"]).done().json();
    let [batch, member, child] = [1, 2, 3].map(|place| tree[place]["id"].clone());
    let expected = format!(
        "job {root} parent (failed)\n  batch {batch} (completed, detached)\n    \
         job {member} good (completed)\n  job {child} bad (failed)\n"
    );
    assert_eq!(bench.run(&["tree", root]).done().out, expected);
    let node = json!({
        "id": member, "kind": "good", "is_batch": false, "state": "completed", "detached": false,
        "parent": batch, "depth": 2,
    });
    assert_eq!(tree[2], node);
    assert_eq!(bench.run(&["tree", "999999"]).code, Some(4));
    let shown = bench.run(&["show", root]).done().out;
    let children = format!(
        "children      job {child} bad (failed)\n{:14}batch {batch} (completed, detached)",
        ""
    );
    assert!(shown.contains(&children), "{shown}");
    let shown = bench.run(&["show", &child.to_string(), "--json"]).done().json();
    assert_eq!(shown["workflow"]["spawner"], tree[0]["id"]);

    let warned = bench.run(&["retry", root, "--only-selected"]).done().err;
    assert!(warned.contains(&format!("job {child} is still failed")), "{warned}");
    work(&bench).await;
    assert_eq!(retry(&bench, &["--all", "--downstream"])["retried"], 3);
    work(&bench).await;
    let done = retry(&bench, &[root, "--from-step", "child", "--downstream"]);
    assert_eq!(json!([done["retried"], done["abandoned"]]), json!([2, [child]]));
    work(&bench).await;
    let said = bench.run(&["retry", root, "--fresh", "--downstream"]).done().out;
    assert!(said.contains("Abandoned") && said.contains("Retried 2 "), "{said}");
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn new_args_do_not_leave_the_children_of_a_cancelled_job_behind() {
    let bench = Bench::new();
    let root = bench.enqueue(&line("waiter"))[0].to_string();
    work(&bench).await;
    bench.run(&["cancel", &root]).done();
    work(&bench).await;
    assert_eq!(bench.count("cancelled"), 2);
    assert_eq!(retry(&bench, &[&root, "--args", "7", "--downstream"])["retried"], 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_signal_is_sent_to_an_address() {
    let bench = Bench::new();
    let jobs = handles(&bench, &["track"], &["order/1", "order/2", "order/3", "order/4", "unpaid"]);
    bench.run(&["signal", "--address", "order/1", "-250"]).done();
    work(&bench).await;
    bench.feed(&["signal", "--address", "order/2", "-"], "[1]\n").done();
    bench.run(&["signal", "--address", "order/3"]).done();
    bench.run(&["cancel", id(&jobs[3])]).done();
    work(&bench).await;
    let values = [0, 1, 2].map(|job| bench.run(&["result", &jobs[job]]).done().out);
    assert_eq!(values, ["-250\n", "[1]\n", "null\n"]);
    for (address, code, outcome) in [
        ("order/1", 3, "duplicate"),
        ("order/4", 6, "job_cancelled"),
        ("unpaid", 6, "job_completed"),
    ] {
        let sent = bench.run(&["signal", "--address", address, "1", "--json"]);
        assert_eq!((sent.code, sent.json()), (Some(code), json!({ "outcome": outcome })));
    }
    bench.run(&["signal", "--address", ""]).fails(65, &["address"]);
    bench.run(&["signal", "--address", "a", "1", "2"]).fails(2, &[]);
    bench.run(&["signal"]).fails(2, &[]);
}

#[test]
#[ignore = "slow tier"]
fn workflows_are_listed_in_pages_and_a_batch_shows_its_failed_member() {
    let bench = Bench::new();
    let [first, _, third] = failed_chain(&bench);
    let kinds = [vec!["true"; 12], vec!["false"]].concat();
    let batch = handles(&bench, &["batch", "create"], &kinds).remove(0);
    drain(&bench, EVAL, &[]);
    let page = bench.run(&["workflows", "--limit", "1", "--json"]).done().json();
    let (entry, next) = (&page["workflows"][0], page["next"].as_str().unwrap());
    assert_eq!(json!([entry["state"], entry["members"]["failed"]]), json!(["failed", 1]));
    let shown = bench.run(&["show", id(&batch)]).done().out;
    assert!(shown.contains(&format!("job {} false (failed)", entry["blocker"]["id"])), "{shown}");
    let rest = bench.run(&["workflows", "--after", next]).done().out;
    let expected = format!(
        "failed      job {} false (failed)\nfinished    job {} true (cancelled)\n",
        id(&first),
        id(&third)
    );
    assert_eq!(rest, expected);
    assert_ne!(bench.run(&["workflows", "--after", "17"]).code, Some(0));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_cancellation_names_the_option_for_what_it_leaves_running() {
    let bench = Bench::new();
    let root = bench.enqueue(&line("planner"))[0].to_string();
    work(&bench).await;
    let plain = bench.run(&["cancel", &root, "--json"]);
    assert!(plain.err.contains(&format!("cancel {root} --tree")), "{}", plain.err);
    assert_eq!((plain.code, &plain.json()["left_running"]), (Some(3), &json!(2)));
    assert_eq!(
        bench.run(&["cancel", "kind:waiter", "--tree", "--dry-run", "--json"]).json()["matched"],
        2
    );
    assert_eq!(bench.run(&["cancel", &root, "--tree", "--json"]).done().json()["cancelled"], 2);
    assert_eq!(bench.count("cancelled"), 2);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn items_of_a_map_are_corrected() {
    let bench = Bench::new();
    let line = json!({ "kind": "parse", "args": ["1", "two", "three"], "max_attempts": 1 });
    let job = bench.enqueue(&line.to_string())[0].to_string();
    work(&bench).await;
    retry(&bench, &[&job, "--from-step", "parse/1", "--args", r#"["1", "2", "3"]"#]);
    work(&bench).await;
    let shown = bench.run(&["show", &job]).done().out;
    assert!(shown.contains("was not corrected") && shown.contains("parse/2"), "{shown}");
    retry(&bench, &[&job, "--forget-failure", "parse/1", "--forget-failure", "parse/2"]);
    work(&bench).await;
    assert_eq!(bench.count("completed"), 1);
}
