//! Commands have the same limits as the leader and the library.

use std::fmt::Write as _;

use crate::common::{Bench, until};

async fn execute(bench: &Bench, script: &str) {
    let sql = awa::connect(bench.url.as_str()).await.unwrap();
    sql.batch_execute(&script.replace("S.", &format!("{}.", bench.schema))).await.unwrap();
}

/// H74: each failed prune leaves its copies of the failed jobs behind.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_prune_that_keeps_failing_stops_until_its_slot_is_named() {
    let bench = Bench::new();
    let mut noise = String::new();
    for n in 1..20_000_u64 {
        write!(noise, "{:x}", n.wrapping_mul(0x9E37_79B9_7F4A_7C15).rotate_left(n as u32)).unwrap();
    }
    bench.enqueue(&format!("{{\"kind\":\"k\",\"args\":\"{noise}\"}}\n").repeat(3));
    bench.run(&["work", "q", "--drain", "--exec", "cat >/dev/null; exit 198"]).done();
    bench.run(&["rotate"]).done();
    execute(
        &bench,
        "alter table S.queue_ring_slots add constraint stuck check (slot > 0 or state <> 'pruned')",
    )
    .await;
    bench.run(&["prune"]).fails(1, &["stuck"]);
    until("the command stops trying", || {
        let pruned = bench.run(&["prune"]);
        pruned.code == Some(3) && pruned.out.contains(" prune --slot 0`")
    });
    execute(&bench, "alter table S.queue_ring_slots drop constraint stuck").await;
    bench.run(&["prune", "--slot", "0"]).done();
    assert_eq!(bench.count("failed"), 3);
}

/// H22, H65: the trigger runs at COMMIT. It fails as a pooler does that has lost its server, if the
/// transaction has an idle timeout.
#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_enqueue_has_an_idle_timeout_and_reports_an_unknown_outcome() {
    let bench = Bench::new();
    let trigger = "create function S.lose() returns trigger language plpgsql as $$ begin
           raise exception 'idle limit %', current_setting('idle_in_transaction_session_timeout')
                 using errcode = '08006';
         end $$;
         create constraint trigger lose after insert on S.ready_entries
           deferrable initially deferred for each row execute function S.lose()";
    execute(&bench, trigger).await;
    // More than one statement takes, so that the command opens a transaction itself.
    let lines = "{\"kind\":\"k\"}\n".repeat(5_001);
    let enqueued = bench.feed(&["enqueue", "--queue", "q"], &lines);
    enqueued.fails(1, &["may or may not be enqueued", "idle limit 10s"]);
}
