//! The plans of moves and new run times.

use std::collections::BTreeSet;

use awa::Effect::{self, Changed, LeftBehind, LosesOrder, RunsEarly, Starts};
use awa::{Action, Selection};

use super::moves::{fill, two_queues};
use super::*;
use crate::common::{as_role, connect_to, grant, make_role};

type Notes = BTreeSet<(Effect, JobId)>;

async fn planned(action: Action<'_>) -> Notes {
    let mut notes = Notes::new();
    let action = action.on_note(|note| assert!(notes.insert((note.effect, note.job))));
    assert_eq!(action.plan().await.unwrap().gaps(), [""; 0]);
    notes
}

/// Previews an action in small pages, and performs it.
async fn agreed<'a>(action: impl Fn() -> Action<'a>) -> Notes {
    let plan = planned(action().page_size(1)).await;
    let mut done = Notes::new();
    action().on_note(|note| assert!(done.insert((note.effect, note.job)))).await.unwrap();
    assert_eq!(plan, done);
    done
}

fn named<'a>(client: &'a Client, jobs: &[JobId]) -> awa::Jobs<'a> {
    client.jobs(Selection::ids(jobs.iter().copied()))
}

fn move_all(client: &Client) -> Action<'_> {
    client.jobs(Selection::all().queue("old")).move_to(Some("q"), None)
}

fn backoff() -> Ending {
    Ending::Retry { error: "no".into(), delay: HOUR.into() }
}

#[tokio::test]
async fn a_new_priority_for_a_named_job_keeps_its_place() {
    on_both(async |client| {
        client.set_limits("q", ordered()).await.unwrap();
        let ids = enqueue(client, "a1 a2 a3").await;
        client.jobs(Selection::ids([ids[0]])).move_to(None, Some(1)).await.unwrap();
        assert_eq!(drain(client).await, "a1 a2 a3");
    })
    .await;
}

#[tokio::test]
async fn a_reader_foresees_which_keys_stay() {
    let bench = Bench::new().await;
    let client = &bench.client;
    make_role(&bench.sql, "plans_moves").await;
    grant(&bench.sql, &bench.schema, "plans_moves", awa::Access::Reader).await;
    let reader = Client::connect(&as_role(&bench.url, "plans_moves"), &bench.schema).await.unwrap();
    two_queues(client).await;
    let mut ids = fill(client, ["a1", "b1", "c1", "a2", "b2"].map(job)).await;
    let (heads, _) = claim_from(client, "old", 9).await;
    end(client, &heads[1], backoff()).await;
    end(client, &heads[2], backoff()).await;
    ids.extend(fill(client, [job("c2"), job("a3").run_in(HOUR)]).await);
    enqueue(client, "b0").await;

    let effects = [LeftBehind, Changed, LeftBehind, LeftBehind, Changed, Changed];
    let expected = Notes::from_iter(effects.into_iter().zip(ids[1..].to_vec()));
    assert_eq!(planned(move_all(&reader)).await, expected);
    assert_eq!(
        agreed(|| named(client, &ids[1..]).move_to(Some("q"), None).split_keys(false)).await,
        expected
    );
    assert_eq!(drain(client).await, "b0");
    let notes = agreed(|| named(client, &ids[3..4]).move_to(Some("q"), None)).await;
    assert_eq!(notes, [(Changed, ids[3]), (LosesOrder, ids[3])].into());
    assert_eq!(drain(client).await, "a2");
}

#[tokio::test]
async fn a_head_that_leaves_starts_the_next_job() {
    on_both(async |client| {
        two_queues(client).await;
        // These jobs are parked before the queue is ordered.
        client.set_limits("old", grouped()).await.unwrap();
        let mut ids = fill(client, ["a1", "a2"].map(job)).await;
        claim_from(client, "old", 0).await;
        client.set_limits("old", ordered()).await.unwrap();
        ids.extend(fill(client, ["a3", "a4", "a5"].map(job)).await);

        let notes = agreed(|| named(client, &ids[..1]).move_to(Some("q"), None)).await;
        assert_eq!(notes, [(Changed, ids[0]), (LosesOrder, ids[0]), (Starts, ids[1])].into());
        let notes = agreed(|| named(client, &ids[2..3]).cancel(HOUR)).await;
        assert_eq!(notes, [(Changed, ids[2])].into());
        let notes = agreed(|| named(client, &ids[1..2]).cancel(HOUR)).await;
        assert_eq!(notes, [(Changed, ids[1]), (Starts, ids[3])].into());
        assert_eq!(names(&claim_from(client, "old", 9).await.0), "a4");
        assert!(planned(named(client, &ids[3..4]).cancel(HOUR)).await.contains(&(Starts, ids[4])));
    })
    .await;
}

#[tokio::test]
async fn only_an_unconfirmed_move_takes_a_job_that_joins_its_key_meanwhile() {
    for (is_confirmed, changed, moved) in [(true, 1, ""), (false, 3, "a1 a2")] {
        let bench = Bench::new().await;
        let client = &bench.client;
        two_queues(client).await;
        // A deferred head has the first page, which waits for the lock.
        fill(client, ["b1", "a1"].map(job)).await;
        end(client, &claim_from(client, "old", 1).await.0[0], backoff()).await;
        let plan = move_all(client).plan().await.unwrap();
        let action = if is_confirmed { client.confirm(&plan) } else { move_all(client) };
        let mut session = connect_to(&bench).await;
        let late = session.transaction().await.unwrap();
        client.enqueue(job("a2").queue("old")).tx(&late).await.unwrap();
        late.batch_execute(&bench.spelled("lock S.flow_queues in exclusive mode")).await.unwrap();
        let (report, ()) = tokio::join!(action, async {
            bench.blocked(1).await;
            late.commit().await.unwrap();
        });
        assert_eq!(report.unwrap().changed(), changed);
        assert_eq!(drain(client).await, moved);
    }
}

#[tokio::test]
async fn a_confirmation_moves_a_lane_in_order_and_around_a_late_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("old", 1).await.unwrap();
    let ids = fill(client, [job("a3").run_in(HOUR), job("a1")]).await;
    let mut session = connect_to(&bench).await;
    let late = session.transaction().await.unwrap();
    client.enqueue(job("late").queue("old")).tx(&late).await.unwrap();
    fill(client, [job("a2")]).await;
    client.jobs(Selection::ids([ids[0]])).reschedule(None).await.unwrap();
    fill(client, [job("a4")]).await;
    let plan = move_all(client).plan().await.unwrap();
    late.commit().await.unwrap();
    assert_eq!(client.confirm(&plan).page_size(2).await.unwrap().changed(), 4);
    assert_eq!(names(&bench.claim(9).await), "a1 a2 a3 a4");
}

#[tokio::test]
async fn scheduled_jobs_commit_once_per_page() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.declare_queue("old", 1).await.unwrap();
    fill(client, (0..300).map(|_| job("a1").run_in(2 * HOUR))).await;
    let jobs = client.jobs(Selection::all());
    let now = std::time::SystemTime::now();
    for (action, early, table) in [
        (jobs.reschedule(Some(now + 3 * HOUR)), 0, "deferred_jobs"),
        (jobs.reschedule(Some(now + HOUR)), 300, "deferred_jobs"),
        (move_all(client), 0, "deferred_jobs"),
        (jobs.reschedule(None), 300, "ready_entries"),
    ] {
        let report = action.page_size(100).await.unwrap();
        assert_eq!((report.changed(), report.count(RunsEarly)), (300, early));
        let commits = format!("select count(distinct xmin::text) from S.{table}");
        assert_eq!(bench.number(&commits).await, 3);
    }
}

#[tokio::test]
async fn a_confirmation_splits_only_the_keys_that_its_plan_splits() {
    let client = &testing::client(&["q"]).await.unwrap();
    two_queues(client).await;
    let ids = fill(client, ["a1", "b1", "b2"].map(job)).await;
    let plan = named(client, &ids[..2]).move_to(Some("q"), None).plan().await.unwrap();
    fill(client, [job("a2")]).await;
    assert_eq!(client.confirm(&plan).await.unwrap().count(LeftBehind), 1);
    assert_eq!(drain(client).await, "b1");
}

#[tokio::test]
async fn a_missing_job_is_reported_before_an_unknown_queue() {
    let client = &testing::client(&["q"]).await.unwrap();
    let notes = agreed(|| named(client, &[JobId(999)]).move_to(Some("nope"), None)).await;
    assert_eq!(notes, [(Effect::NotFound, JobId(999))].into());
    named(client, &enqueue(client, "a1").await).move_to(Some("nope"), None).await.unwrap_err();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn an_action_on_one_job_neither_reads_nor_parks_a_long_backlog() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", ordered()).await.unwrap();
    let ids = enqueue(client, "a1 b1").await;
    client.copy(vec![job("a2"); 10_010]).await.unwrap();
    enqueue(client, "b2").await;
    for (job, starts, gaps) in [(ids[0], 1, 0), (ids[1], 0, 1)] {
        let plan = named(client, &[job]).cancel(HOUR).plan().await.unwrap();
        assert_eq!((plan.count(Starts), plan.gaps().len()), (starts, gaps), "{plan}");
    }
    assert_eq!(named(client, &ids[..1]).move_to(None, Some(1)).await.unwrap().changed(), 1);
    assert!(bench.rows("deferred_jobs").await <= 1_000);
}
