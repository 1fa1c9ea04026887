//! What a rerun copies, and how it treats each kind of key, in memory and on PostgreSQL.

use awa::engine::Payload;
use awa::{
    Action, Attempt, Client, Effect, Failure, Job, JobId, JobState, Limits, Selection, Until,
    Worker, testing,
};
use awa_core::Kind;
use awa_core::ask::FindHolders;
use serde_json::json;

use super::handler::HOUR;
use super::report::Report;
use crate::common::{Bench, connect_to, job};

async fn on_both(test: impl AsyncFn(&Client)) {
    test(&testing::client(&["q"]).await.unwrap()).await;
    test(&Bench::new().await.client).await;
}

/// Returns the jobs that complete.
async fn work(client: &Client) -> Vec<JobId> {
    let worker = Worker::new(client.clone()).queue("q", 1).fallback(|_: Attempt| async { Ok(()) });
    let rows = Box::pin(testing::drain(worker)).await.unwrap();
    rows.iter().filter(|row| row.state == JobState::Completed).map(|row| row.job).collect()
}

async fn completed(client: &Client, job: Job) -> JobId {
    let id = client.enqueue(job).await.unwrap();
    assert_eq!(work(client).await, [id]);
    id
}

fn rerun(client: &Client, job: JobId) -> Action<'_> {
    client.jobs(Selection::ids([job])).rerun()
}

async fn verdict(action: Action<'_>) -> (Effect, Option<JobId>) {
    let report = action.await.unwrap();
    let effect = report.effects().next().unwrap();
    (effect, report.sample(effect)[0].cause)
}

#[tokio::test]
async fn a_copy_has_the_options_but_not_the_history() {
    on_both(async |client| {
        let full = job(1).max_attempts(3).tag("vip").metadata("by", json!("ada")).deadline(HOUR);
        let source = client.track(full.trace_parent("old").on_failure(job(2))).await.unwrap().id();
        client.cancel(&[source], HOUR).await.unwrap();
        client.retry(source).await.unwrap();
        client.jobs(Selection::ids([source])).move_to(None, Some(1)).await.unwrap();
        work(client).await;
        let before = client.load(source).await.unwrap().unwrap();

        let copy = verdict(rerun(client, source)).await.1.unwrap();
        let row = client.load(copy).await.unwrap().unwrap();
        assert_eq!((&row.args, row.priority.0, row.max_attempts), (&before.args, 1, 3));
        assert_eq!(Payload::parse(row.payload.as_deref()).rerun_of(), Some(source));
        assert_eq!(
            serde_json::from_str::<serde_json::Value>(&row.payload.unwrap()).unwrap(),
            json!({"tags": ["vip"], "metadata": {"by": "ada"}, "deadline_us": 3_600_000_000u64, "tracked": true, "rerun_of": source.0})
        );
        assert_eq!(work(client).await, [copy]);
        assert_eq!(client.load(source).await.unwrap(), Some(before));
    })
    .await;
}

#[tokio::test]
async fn a_copy_takes_a_free_key_and_never_displaces_a_waiting_job() {
    on_both(async |client| {
        for until in [Until::Done, Until::Started, Until::InTurn, Until::Replaced] {
            let key = format!("{until:?}");
            let keyed = || job(1).key(&key).unique(until);
            let source = completed(client, keyed()).await;
            let plan = rerun(client, source).plan().await.unwrap();
            let waiting = client.enqueue(keyed()).await.unwrap();
            assert_eq!(verdict(client.confirm(&plan)).await, (Effect::KeyHeld, Some(waiting)));
            assert_eq!(work(client).await, [waiting], "{key}");

            let copy = verdict(client.confirm(&plan)).await.1.unwrap();
            let digest = awa::key_digest(&Kind::new("k").unwrap(), &key);
            let holders = client.run(FindHolders { keys: vec![digest] }).await.unwrap().unwrap();
            assert_eq!(holders, [(digest, copy)], "{key}");
            let next = client.enqueue(keyed()).await.unwrap();
            assert_eq!(next == copy, until != Until::Replaced);
            assert_eq!(work(client).await, [next], "{key}");
        }
    })
    .await;
}

#[tokio::test]
async fn a_key_that_outlasts_its_job_must_be_freed_first() {
    on_both(async |client| {
        let first = completed(client, job(1).key("a").unique(Until::Forever)).await;
        let second = completed(client, job(2).key("b").unique(Until::For(800_000 * HOUR))).await;
        let all = || Report::perform(client.jobs(Selection::all()).rerun().page_size(1));
        assert_eq!(all().await.unwrap().jobs(&[Effect::KeyHeld]), [first, second].into());
        client.free_key("k", "a").await.unwrap();
        assert_eq!(all().await.unwrap().jobs(&[Effect::Changed]), [first].into());
    })
    .await;
}

#[tokio::test]
async fn a_key_in_an_open_transaction_skips_only_its_job() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let keyed = || job(1).key("a").unique(Until::Replaced);
    let skipped = completed(client, keyed()).await;
    let other = completed(client, job(2).key("b")).await;
    let mut session = connect_to(&bench).await;
    let transaction = session.transaction().await.unwrap();
    let newer = client.enqueue(keyed()).tx(&transaction).await.unwrap();

    let all = client.jobs(Selection::all()).rerun().rerun_token("t");
    let done = Report::perform(all).await.unwrap();
    assert_eq!(done.jobs(&[Effect::KeyHeld]), [skipped].into());
    transaction.commit().await.unwrap();
    assert_eq!(work(client).await, [newer, done.copies[&other]]);
    assert_eq!(bench.number("select count(*) from S.job_keys where job_id is null").await, 0);
}

#[tokio::test]
async fn a_token_finishes_an_interrupted_rerun_whose_copies_have_completed() {
    on_both(async |client| {
        let sources = client.enqueue_many((0..3).map(job)).await.unwrap();
        work(client).await;
        let all = || client.jobs(Selection::all()).rerun().rerun_token("receipts");
        all().limit(2).await.unwrap();
        assert_eq!(work(client).await.len(), 2);

        let rest = Report::perform(all()).await.unwrap();
        assert_eq!(rest.summary.count(Effect::AlreadyRerun), 4);
        assert_eq!(work(client).await, [rest.copies[&sources[2]]]);
    })
    .await;
}

#[tokio::test]
async fn a_confirmation_that_could_double_jobs_is_rejected() {
    let client = testing::client(&["q"]).await.unwrap();
    let source = completed(&client, job(1)).await;
    let plan = rerun(&client, source).plan().await.unwrap();
    assert!(plan.to_string().contains("may have been pruned"), "{plan}");
    let result = client.confirm(&plan).await.unwrap();
    let rejection = async |action: Action<'_>| format!("{:#}", action.await.unwrap_err());
    assert!(rejection(client.confirm(&result)).await.contains("not its result"));
    assert!(rejection(client.confirm(&plan).rerun_token("t")).await.contains("that of its plan"));
    testing::advance(&client, 25 * HOUR).await.unwrap();
    assert!(rejection(client.confirm(&plan)).await.contains("expires"));
    assert_eq!(work(&client).await.len(), 1);
}

#[tokio::test]
async fn a_success_whose_args_were_deleted_is_skipped() {
    let bench = Bench::new().await;
    let ids = bench.enqueue(2).await;
    work(&bench.client).await;
    bench.execute(&format!("delete from S.ready_entries where job_id = {}", ids[0])).await;
    let done =
        Report::perform(bench.client.jobs(Selection::ids(ids.clone())).rerun()).await.unwrap();
    assert_eq!(done.jobs(&[Effect::ArgsMissing]), [ids[0]].into());
    assert_eq!(done.jobs(&[Effect::Changed]), [ids[1]].into());
}

#[tokio::test]
async fn a_producer_that_tracks_the_key_gets_the_copy() {
    on_both(async |client| {
        let source = client.track(job(1).key("a")).await.unwrap().id();
        work(client).await;
        let copy = verdict(rerun(client, source)).await.1.unwrap();
        assert_eq!(client.track(job(1).key("a")).await.unwrap().id(), copy);
        assert_eq!(work(client).await, [copy]);
    })
    .await;
}

#[tokio::test]
async fn each_rerun_of_a_selection_repeats_the_work_once() {
    on_both(async |client| {
        let source = completed(client, job(1)).await;
        completed(client, job(2)).await;
        for _ in 0..3 {
            client.jobs(Selection::all()).rerun().page_size(2).await.unwrap();
            assert_eq!(work(client).await.len(), 2);
            rerun(client, source).await.unwrap();
            assert_eq!(work(client).await.len(), 1);
        }
    })
    .await;
}

async fn args_of_next_jobs(client: &Client) -> Vec<String> {
    let mut args = Vec::new();
    for job in work(client).await {
        args.extend(client.load(job).await.unwrap().unwrap().args);
    }
    args
}

#[tokio::test]
async fn a_replay_keeps_the_order_although_a_job_was_resent() {
    on_both(async |client| {
        let jobs = client.enqueue_many([job(1), job(2).key("a"), job(3)]).await.unwrap();
        work(client).await;
        for resent in [jobs[0], jobs[1], jobs[0]] {
            rerun(client, resent).await.unwrap();
            work(client).await;
        }
        for page_size in [1, 100] {
            client.jobs(Selection::all()).rerun().page_size(page_size).await.unwrap();
            assert_eq!(args_of_next_jobs(client).await, ["1", "2", "3"]);
        }
    })
    .await;
}

#[tokio::test]
async fn a_replay_keeps_the_order_of_a_key_with_delayed_and_retried_jobs() {
    on_both(async |client| {
        client.set_limits("q", Limits::new().order_by_arg("account")).await.unwrap();
        let event = |name: &str| Job::new(name, &json!({ "account": 7 })).queue("q");
        let delayed = client.enqueue(event("delayed").run_in(HOUR)).await.unwrap();
        let failed = client.enqueue(event("failed")).await.unwrap();
        let plain = client.enqueue(event("plain")).await.unwrap();
        let fail_once = async |attempt: Attempt| {
            if attempt.kind() == "failed" { Err(Failure::permanent("no")) } else { Ok(()) }
        };
        let worker = Worker::new(client.clone()).queue("q", 1).fallback(fail_once);
        Box::pin(testing::drain(worker)).await.unwrap();
        testing::advance(client, HOUR).await.unwrap();
        assert_eq!(work(client).await, [delayed]);
        client.retry(failed).await.unwrap();
        assert_eq!(work(client).await, [failed]);

        // The second replay also selects the copies of the first.
        for page_size in [100, 2] {
            let replay = client.jobs(Selection::all()).rerun().page_size(page_size);
            let done = Report::perform(replay).await.unwrap();
            assert_eq!(work(client).await, [failed, plain, delayed].map(|job| done.copies[&job]));
        }
    })
    .await;
}

#[tokio::test]
async fn a_correction_is_replayed_in_the_place_of_its_original() {
    let client = &testing::client(&["q"]).await.unwrap();
    client.set_limits("q", Limits::new().order_by_arg("account")).await.unwrap();
    let event = |amount: i32| json!({ "account": 7, "amount": amount });
    let wrong = completed(client, Job::new("k", &event(1)).queue("q")).await;
    testing::advance(client, HOUR).await.unwrap();
    let later = completed(client, Job::new("k", &event(2)).queue("q")).await;
    testing::advance(client, HOUR).await.unwrap();
    let correction = verdict(rerun(client, wrong)).await.1.unwrap();
    client.cancel(&[correction], HOUR).await.unwrap();
    client.jobs(Selection::ids([correction])).retry().args(&event(3)).await.unwrap();
    work(client).await;

    let done = Report::perform(client.jobs(Selection::all()).rerun()).await.unwrap();
    assert_eq!(work(client).await, [correction, later].map(|job| done.copies[&job]));
}

#[tokio::test]
async fn the_oldest_selected_copy_stands_in_for_its_original() {
    on_both(async |client| {
        let original = completed(client, job(1)).await;
        let mut selected = Vec::new();
        for other in [2, 3] {
            rerun(client, original).await.unwrap();
            client.enqueue(job(other)).await.unwrap();
            selected.extend(work(client).await);
        }
        client.jobs(Selection::ids(selected)).rerun().await.unwrap();
        assert_eq!(args_of_next_jobs(client).await, ["1", "2", "3"]);
    })
    .await;
}

#[tokio::test]
async fn a_replay_never_prefers_outdated_args() {
    on_both(async |client| {
        let outdated = completed(client, job(1).key("a")).await;
        completed(client, job(2).key("a")).await;
        rerun(client, outdated).await.unwrap();
        work(client).await;

        let wrong = completed(client, job(3)).await;
        let copy = verdict(rerun(client, wrong)).await.1.unwrap();
        client.cancel(&[copy], HOUR).await.unwrap();
        client.jobs(Selection::ids([copy])).retry().args(&4).await.unwrap();
        work(client).await;

        client.jobs(Selection::all()).rerun().await.unwrap();
        assert_eq!(args_of_next_jobs(client).await, ["2", "4"]);
    })
    .await;
}
