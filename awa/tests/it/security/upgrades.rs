//! Migration v064 takes privileges from PUBLIC, and no existing role loses one.

use super::execute::{OPEN_TO_PUBLIC, denied, hardened};
use crate::common::{self, Bench, as_role};

/// Leaves some privileges of PUBLIC as v063 has them, and makes the migration run again. Two of its functions are new then.
const BACK_TO_V063: &str = "
    grant select on S.removed_queues to public;
    grant execute on function S.carried_receipts, S.check_job, S.claim_error, S.older_protocol, S.store_jobs to public;
    drop function S.json_problem, S.lock_keys_for;
    create or replace function S.functions_version() returns int language sql as 'select 28';
    delete from S.schema_migrations where version >= 64";

/// What the grants of v044 omit, if they are applied to the schema of v063.
const OMITTED: &str = "
    revoke select on S.removed_queues from execute_producer;
    revoke execute on function S.check_job, S.store_jobs, S.store_with_new_key from execute_producer;
    revoke insert, delete on S.open_retries from execute_worker;
    revoke execute on function S.claim_error, S.older_protocol from execute_worker;
    revoke insert, update, delete on S.completion_summaries from execute_maintainer;
    revoke update on sequence S.requests_request_id_seq from execute_maintainer";

async fn upgrade(bench: &Bench) {
    bench.execute(BACK_TO_V063).await;
    awa::migrate(&bench.url, &bench.schema).await.unwrap();
}

async fn execute_as(bench: &Bench, role: &str, script: &str) {
    let session = awa::connect(as_role(&bench.url, role)).await.unwrap();
    session.batch_execute(&bench.spelled(script)).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn roles_with_incomplete_grants_get_the_rest() {
    let bench = hardened().await;
    bench.execute(OMITTED).await;
    upgrade(&bench).await;

    assert_eq!(bench.texts(OPEN_TO_PUBLIC).await, [""; 0]);
    let problems = [awa::Problem::GrantMissing, awa::Problem::GrantExcess];
    let mut findings = bench.client.diagnose().await.unwrap();
    findings.retain(|found| problems.contains(&found.problem));
    assert_eq!(findings, []);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn roles_that_were_granted_by_hand_keep_working() {
    let bench = hardened().await;
    for role in ["upgraded_reporter", "upgraded_writer"] {
        common::make_role(&bench.sql, role).await;
    }
    let by_hand = "grant usage on schema tested_schema to upgraded_reporter;
                   grant select on all tables in schema tested_schema to upgraded_reporter;
                   grant pg_read_all_data, pg_write_all_data to upgraded_writer;
                   grant execute on all functions in schema tested_schema to upgraded_writer";
    bench.execute(by_hand).await;
    upgrade(&bench).await;

    assert!(!denied(&bench, "upgraded_reporter").await.contains("carried_receipts"));
    execute_as(&bench, "upgraded_reporter", "select count(*) from S.live_jobs").await;
    assert_eq!(denied(&bench, "upgraded_writer").await.first(), None);
    let twice = "select S.enqueue_keyed('q', 'k', 'a'); select S.enqueue_keyed('q', 'k', 'a')";
    execute_as(&bench, "upgraded_writer", twice).await;
    // Later tests use this server's roles too.
    bench.execute("revoke pg_read_all_data, pg_write_all_data from upgraded_writer").await;
}

/// Any role may then depend on the functions, and the migration cannot name them all.
#[tokio::test]
#[ignore = "slow tier"]
async fn public_keeps_the_functions_if_it_may_use_the_schema() {
    let bench = hardened().await;
    bench.execute("grant usage on schema tested_schema to public").await;
    upgrade(&bench).await;

    let kept = ["carried_receipts", "check_job", "claim_error", "store_jobs"];
    assert_eq!(bench.texts(OPEN_TO_PUBLIC).await, kept);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn public_keeps_the_functions_that_it_has_by_default() {
    let bench = Bench::new().await;
    let before = bench.texts(OPEN_TO_PUBLIC).await;
    upgrade(&bench).await;
    assert_eq!(bench.texts(OPEN_TO_PUBLIC).await, before);
}
