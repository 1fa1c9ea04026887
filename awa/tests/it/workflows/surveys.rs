//! What actions read about jobs, and their records of unfinished downstream retries.

use awa::Access;
use awa_core::ask::{
    CloseRetries, OpenRetry, ReadOpenRetries, RestoreDependants, SurveyJobs, SurveyKeys,
};
use awa_core::{KeyHolder, LaneSeq, Stored, SurveyedJob};

use super::*;
use crate::common::{as_role, grant, make_role};

async fn survey(client: &Client, jobs: &[JobId]) -> Vec<SurveyedJob> {
    client.run(SurveyJobs { jobs: jobs.to_vec() }).await.unwrap().unwrap()
}

async fn places(client: &Client, jobs: &[JobId]) -> Vec<Stored> {
    survey(client, jobs).await.iter().map(|job| job.stored).collect()
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_cancelled_job_is_due_later_only_if_a_retry_would_run_it_early() {
    on_both(async |client| {
        let scheduled = client.track(job("later").run_in(DAY)).await.unwrap();
        let sleeper = client.track(job("sleep")).await.unwrap().id();
        let dependant = client.track(job("link").after([&scheduled])).await.unwrap().id();
        let snoozed = client.track(job("link").after([&scheduled])).await.unwrap().id();
        promote(client, snoozed).await;
        drain(client, async |attempt: Attempt| Ok(attempt.sleep("nap", DAY).await?)).await;
        let jobs = [scheduled.id(), sleeper, dependant, snoozed];
        let due = async || Vec::from_iter(survey(client, &jobs).await.iter().map(|it| it.due_at));
        let run_at = Some(row(client, scheduled.id()).await.run_at);
        assert_eq!(due().await, [run_at, Some(row(client, sleeper).await.run_at), None, None]);
        for job in jobs {
            client.cancel_waiting(job).await.unwrap();
        }
        assert_eq!(due().await, [run_at, None, None, None]);
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_kept_body_has_its_key() {
    on_both(async |client| {
        let keyed = job("link").key("k").unique(awa::Until::Done);
        let parent = client.track(job("bad")).await.unwrap();
        let dependant = client.track(keyed.clone().after([&parent])).await.unwrap().id();
        drain(client, by_kind).await;
        prune(client).await;
        let holder = client.track(keyed).await.unwrap().id();
        let jobs = [parent.id(), dependant, holder];
        for stored in [Stored::KeptBody, Stored::History] {
            let expected = [Stored::History, stored, Stored::InLane(LaneSeq(holder.0))];
            assert_eq!(places(client, &jobs).await, expected);
            let keys = client.run(SurveyKeys { jobs: jobs.into() }).await.unwrap().unwrap();
            let holders = Vec::from_iter(keys.iter().map(|key| (key.job, key.holder)));
            assert_eq!(holders, [(dependant, KeyHolder::Job(holder))]);
            client.run(RestoreDependants { jobs: jobs.into() }).await.unwrap().unwrap();
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn damaged_jobs_are_surveyed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    let parent = client.track(job("bad")).await.unwrap();
    let dependant = client.track(job("link").after([&parent])).await.unwrap().id();
    drain(client, by_kind).await;
    prune(client).await;
    let jobs = [parent.id(), dependant];
    let damage = r#"update S.done_entries
           set args = null, max_attempts = null, run_at = null, created_at = null, finalized_at = 'infinity';
        update S.promises set body = body || '{"lane_id": "x", "kind": null, "unique_key": "x", "unique_states": []}'"#;
    bench.execute(damage).await;
    assert_eq!(places(client, &jobs).await, [Stored::HistoryWithoutArgs, Stored::KeptBody]);
    assert_eq!(client.run(SurveyKeys { jobs: jobs.into() }).await.unwrap().unwrap(), []);

    // Without its needs, a dependant cannot be restored.
    bench.execute("delete from S.needs").await;
    assert_eq!(places(client, &[dependant]).await, []);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn existing_roles_need_no_new_grants() {
    const WORKER: &str = "awa_tests_survey_worker";
    const SELECTING: &str = "awa_tests_survey_selecting";
    let bench = Bench::new().await;
    let jobs = bench.enqueue(1).await;
    bench.claim(1).await;
    make_role(&bench.sql, WORKER).await;
    make_role(&bench.sql, SELECTING).await;
    grant(&bench.sql, &bench.schema, WORKER, Access::Worker).await;
    let schema = &bench.schema;
    let as_before = format!(
        "drop table S.open_retries; delete from S.schema_migrations where version > 60;
         grant usage on schema {schema} to {SELECTING}; grant select on all tables in schema {schema} to {SELECTING}"
    );
    bench.execute(&as_before).await;
    awa::migrate(&bench.url, schema).await.unwrap();

    let worker = Client::connect(&as_role(&bench.url, WORKER), schema).await.unwrap();
    let reader = Client::connect(&as_role(&bench.url, SELECTING), schema).await.unwrap();
    assert_eq!(places(&reader, &jobs).await, [Stored::Claimed]);
    let open = OpenRetry { selection: 1, roots: jobs.clone() };
    let read = ReadOpenRetries { selection: 1, after: JobId(0), limit: 9 };
    reader.run(open.clone()).await.unwrap_err();
    worker.run(open).await.unwrap().unwrap();
    assert_eq!(reader.run(read.clone()).await.unwrap().unwrap(), jobs);
    worker.run(CloseRetries { selection: 1, roots: jobs }).await.unwrap().unwrap();
    assert_eq!(worker.run(read).await.unwrap().unwrap(), []);
}
