//! The job ring: what keeps its slots from being emptied, and when it is full.

use awa::{Problem, Severity};
use awa_core::Ring;

use super::common::{Bench, connect_to};
use super::{awa_on, finding, findings, mend, reads};

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_ring_that_fills_up_is_reported_with_what_is_in_the_way() {
    let bench = Bench::new().await;
    let first = bench.enqueue(1).await[0];
    bench.client.rotate(Ring::Queue).await.unwrap();
    bench.enqueue(1).await;
    for _ in 0..13 {
        assert!(findings(&bench.client, Problem::SlotBlocked).await.is_empty(), "there is room");
        assert!(findings(&bench.client, Problem::RingFull).await.is_empty(), "jobs can be moved");
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.enqueue(1).await;
    }
    let found = finding(&bench.client, Problem::RingFull).await;
    let end = "1 of its 16 slots are free, and none of the others can be pruned.";
    reads(&found, Severity::Urgent, "The job ring will be full in about ", end);

    while bench.number("select count(*) from S.queue_ring_slots where state = 'pruned'").await > 0 {
        bench.client.rotate(Ring::Queue).await.unwrap();
        bench.enqueue(1).await;
    }
    let found = finding(&bench.client, Problem::RingFull).await;
    let end = ": slot 15 receives all new jobs and will grow until another slot can be pruned.";
    reads(&found, Severity::Urgent, "The job ring has had no free slot since 2", end);
    let found = finding(&bench.client, Problem::SlotBlocked).await;
    let slots = "Slots 0, 1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13 and 14 of the job ring cannot be pruned";
    let start = format!("{slots} because job {first} in queue \"q\" has been waiting since 2");
    reads(&found, Severity::Warning, &start, "run `awa prune` to move them now.");
    assert_eq!(found.mend, Some(awa_on(&bench) + &format!("show {first}")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_running_job_in_a_slot_that_the_ring_needs_is_reported() {
    let bench = Bench::new().await;
    let job = bench.enqueue(3).await[1];
    let claimed = bench.claim(3).await;
    let others = [&claimed[0], &claimed[2]].map(awa_core::ops::Finished::completed);
    bench.finish(others.to_vec()).await;
    assert!(findings(&bench.client, Problem::SlotBlocked).await.is_empty(), "there is room");
    bench.fill_ring().await;
    let found = finding(&bench.client, Problem::SlotBlocked).await;
    let start = format!(
        "Slot 0 of the job ring cannot be pruned because job {job} in queue \"q\" has been running since 2"
    );
    reads(&found, Severity::Warning, &start, " s). If it is stuck, use `awa cancel`.");
    assert_eq!(found.mend, Some(awa_on(&bench) + &format!("show {job}")));
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_session_that_holds_slots_is_reported() {
    let bench = Bench::new().await;
    let reader = connect_to(&bench).await;
    let pid: i32 = reader.query_one("select pg_backend_pid()", &[]).await.unwrap().get(0);
    reader.batch_execute("set application_name = 'a report'; begin; select 1").await.unwrap();
    let found = finding(&bench.client, Problem::SessionPins).await;
    let start = format!("Session {pid} (role ");
    reads(
        &found,
        Severity::Warning,
        &start,
        " s): vacuum cannot remove dead rows, and counters cannot be rolled up.",
    );
    reader.batch_execute(&bench.spelled("select from S.ready_entries_3")).await.unwrap();
    let found = finding(&bench.client, Problem::SessionPins).await;
    let end = " s): the job ring slots that it has read or written cannot be pruned.";
    reads(&found, Severity::Warning, &start, end);
    assert!(
        found.to_string().contains(
            "application \"a report\", idle in transaction) has had a transaction open since 2"
        ),
        "{found}"
    );
    mend(&bench, &found).await;
    assert!(reader.simple_query("select").await.is_err());
}
