//! Limited claims that the server decides.

use super::*;
use crate::common::stepwise::Stepwise;

/// Notes with each attempt whether `claim_within_limit` has started it.
const WATCH: &str = "
    create table S.starts (in_one_flush boolean);
    create function S.note_start() returns trigger language plpgsql security definer as $$
    begin
      insert into S.starts values (current_query() like '%claim_within_limit%');
      return null;
    end $$;
    create trigger note_start after insert on S.flow_attempts for each row execute function S.note_start()";

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_worker_claims_in_one_flush_until_its_role_loses_the_function() {
    let bench = Bench::new().await;
    bench.execute(WATCH).await;
    bench.client.set_limits("q", Limits::new().running(1)).await.unwrap();
    let worker = worker(&bench.client, |_| async { Ok(()) }).start().await.unwrap();
    let run = async |completed| {
        bench.execute("delete from S.starts").await;
        enqueue(&bench.client, "a b c d").await;
        bench.until("select completed from S.counts('q')", |n| n == completed).await;
        bench.number("select count(*) from S.starts where in_one_flush").await
    };
    assert!(run(4).await >= 3);
    let grantees = "select a.grantee::regrole::text from pg_proc p, aclexplode(p.proacl) a
                     where p.oid = $f$S.claim_within_limit$f$::regproc and a.grantee <> 0";
    let grantees = bench.texts(grantees).await.join(", ");
    bench
        .execute(&format!("revoke all on function S.claim_within_limit from public, {grantees}"))
        .await;
    // Through the pooler, the client is a superuser.
    if std::env::var_os("AWA_TEST_PGBOUNCER").is_some() {
        bench.execute("drop function S.claim_within_limit").await;
    }
    assert_eq!(run(8).await, 0);
    worker.shutdown(HOUR).await.unwrap();
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_lane_that_appears_after_the_lock_is_not_claimed() {
    let bench = Bench::new().await;
    let client = &bench.client;
    client.set_limits("q", Limits::new().running(1)).await.unwrap();
    claim(client, 0).await;
    let next = ClaimLimited::new(QueueName::new("q").unwrap(), Window::default(), 1, None)
        .unwrap()
        .in_one_flush();
    let mut early = Stepwise::begin(&bench, next.clone()).await;
    early.until("ClaimWithinLimit").await;
    client.declare_queue("q", 2).await.unwrap();
    client.enqueue(job("a").shard(1)).await.unwrap();
    assert_eq!(early.finish().await.unwrap(), Ok(LimitedOutcome::Again));
    let later = client.run(next).await.unwrap();
    assert!(matches!(later, Ok(LimitedOutcome::Claimed(claim)) if names(&claim.jobs) == "a"));
}
