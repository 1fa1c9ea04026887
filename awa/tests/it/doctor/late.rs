//! Suggested commands do no harm when they run late or twice, and findings need real evidence.

use awa::tokio_postgres::error::SqlState;
use awa::{Access, Client, Finding, Problem, Severity};

use super::common::{self, Bench, as_role, connect_to};
use super::{finding, findings, mend, reads};

async fn run(bench: &Bench, finding: &Finding) {
    bench.sql.batch_execute(finding.mend.as_deref().unwrap()).await.unwrap();
}

/// Creates a role with the reader grants.
async fn reader(bench: &Bench) -> String {
    let role = format!("{}_$awa$", bench.database());
    common::make_role(&bench.sql, &role).await;
    common::grant(&bench.sql, &bench.schema, &role, Access::Reader).await;
    role
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_session_that_has_moved_on_is_not_terminated() {
    let bench = Bench::new().await;
    let pooled = connect_to(&bench).await;
    pooled.batch_execute("begin; select 1").await.unwrap();
    let found = finding(&bench.client, Problem::SessionPins).await;
    for next in ["commit", "begin; select 1"] {
        pooled.batch_execute(next).await.unwrap();
        let terminated = bench.sql.query(found.mend.as_deref().unwrap(), &[]).await.unwrap();
        assert!(terminated.is_empty(), "after {next}");
    }
    pooled.batch_execute("commit").await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_repaired_sequence_is_not_set_back() {
    let bench = Bench::new().await;
    bench.enqueue(10).await;
    bench.execute("select setval('S.position_seq', 2)").await;
    let found = finding(&bench.client, Problem::SequenceBehind).await;
    mend(&bench, &found).await;
    let first = bench.enqueue(1).await[0];
    run(&bench, &found).await;
    assert_eq!(bench.enqueue(1).await[0].0, first.0 + 1);
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_setting_that_was_changed_since_is_not_reset() {
    let bench = Bench::new().await;
    let role = reader(&bench).await;
    let set = format!("alter role \"{role}\" in database {} set lock_timeout", bench.database());
    bench.execute(&format!("{set} = '10ms'")).await;
    let found = finding(&bench.client, Problem::Setting).await;
    mend(&bench, &found).await;
    bench.execute(&format!("{set} = '30s'")).await;
    run(&bench, &found).await;
    let kept = format!(
        "select count(*) from pg_db_role_setting
          where setrole = '\"{role}\"'::regrole and setconfig = '{{lock_timeout=30s}}'"
    );
    assert_eq!(bench.number(&kept).await, 1);
    bench.execute(&format!("drop owned by \"{role}\"; drop role \"{role}\"")).await;
}

/// Prunes lift the limit, so only one that threatens ordinary transactions is a problem.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn only_a_short_transaction_timeout_is_reported() {
    let bench = Bench::new().await;
    if bench.number("select current_setting('server_version_num')").await < 170_000 {
        return;
    }
    let set = format!("alter database {} set transaction_timeout", bench.database());
    bench.execute(&format!("{set} = '1min'")).await;
    assert_eq!(findings(&bench.client, Problem::Setting).await, []);
    bench.execute(&format!("{set} = '4s'")).await;
    let found = finding(&bench.client, Problem::Setting).await;
    let end = "can lose their connection while the server is busy.";
    reads(&found, Severity::Warning, "The setting transaction_timeout is 4s ", end);
    mend(&bench, &found).await;
}

/// PostgreSQL 18 reports such a sequence as unused, instead of raising an error.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_unreadable_sequence_is_not_taken_for_an_unused_one() {
    let bench = Bench::new().await;
    bench.fail(1).await;
    let role = reader(&bench).await;
    let schema = &bench.schema;
    bench.execute(&format!("revoke all on all sequences in schema {schema} from \"{role}\"")).await;
    let client = Client::connect(as_role(&bench.url, &role), schema).await.unwrap();
    assert_eq!(findings(&client, Problem::SequenceBehind).await, []);
    let unseen = findings(&client, Problem::NotSeen).await;
    reads(
        &unseen[0],
        Severity::Warning,
        "Role ",
        "sequences. Only the schema's owner can grant them.",
    );
    let position = awa_core::ask::ReadPosition { lane: bench.lane().await };
    let last_id = client.run(awa_core::ask::ReadLastId).await.unwrap_err();
    for error in [last_id, client.run(position).await.unwrap_err()] {
        assert_eq!(error.sqlstate(), Some(&SqlState::INSUFFICIENT_PRIVILEGE), "{error:#}");
    }
}
