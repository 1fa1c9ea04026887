//! Four worker processes that are killed throughout, with retries, cancellations and changing limits. The guarantees are
//! judged from the handlers' own log.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::workflows::killed::crew::{Crew, Line, log};

const PHASE: usize = 160;
/// The limits of the queue and of each group.
const HIGH: (u32, u32) = (10, 3);
const LOW: (u32, u32) = (3, 1);
const ENDED: &str = "completed + cancelled";

const fn tenant(number: usize) -> usize {
    number % 4
}

const fn key(number: usize) -> usize {
    number % 40
}

/// The handler of the worker processes.
pub async fn handle(attempt: Attempt) -> Result<(), Failure> {
    let number =
        serde_json::from_str::<Value>(attempt.args())?["number"].as_u64().unwrap() as usize;
    log("start", number, "");
    tokio::time::sleep(Duration::from_millis(5 + number as u64 % 20)).await;
    log("end", number, "");
    let fails = number.is_multiple_of(23) && attempt.number() == 1;
    if fails { Err(Failure::retry_after("once", Duration::ZERO)) } else { Ok(()) }
}

/// Sets limits, and then enqueues jobs that only claims under those limits or later ones can take.
async fn phase(bench: &Bench, phase: usize, (all, each): (u32, u32)) {
    let limits = grouped().running(all).each_group(Limit::running(each)).order_by_arg("key");
    bench.client.set_limits("q", limits).await.unwrap();
    let hook =
        |n| Job::new("hook", &json!({"number": n, "tenant": tenant(n), "key": key(n)})).queue("q");
    let jobs = (phase * PHASE..(phase + 1) * PHASE).map(|n| hook(n).priority(1 + n as i64 % 4));
    let ids = bench.client.enqueue_many(jobs).await.unwrap();
    bench.client.cancel(&Vec::from_iter(ids.into_iter().step_by(13)), HOUR).await.unwrap();
    let enough = (phase * PHASE + PHASE / 2) as i64;
    bench.until(&format!("select {ENDED} from S.counts('q')"), |ended| ended >= enough).await;
}

/// An attempt without an end was killed at an unknown time, so it counts only at its start.
fn judge(lines: &[Line]) {
    let (mut running, mut latest, mut is_raised, mut most) =
        (BTreeSet::new(), BTreeMap::new(), false, 0);
    for (at, line @ &Line { number, .. }) in lines.iter().enumerate() {
        match line.event.as_str() {
            "raised" => is_raised = true,
            "end" => assert!(running.remove(&number)),
            _ => {
                let (all, each) = if number >= PHASE && !is_raised { LOW } else { HIGH };
                let with = |same: fn(usize) -> usize| {
                    running.iter().filter(|other| same(**other) == same(number)).count()
                };
                assert!(
                    running.len() < all as usize && with(tenant) < each as usize,
                    "{line:?} beside {running:?}"
                );
                assert_eq!(with(key), 0, "{line:?} beside {running:?}");
                assert!(
                    latest.insert(key(number), number) <= Some(number),
                    "{line:?} is out of order"
                );
                let next = lines[at + 1..]
                    .iter()
                    .find(|later| later.number == number && later.event != "raised");
                running.extend(next.filter(|next| next.event == "end").map(|_| number));
                most = most.max(running.len());
            }
        }
    }
    assert!(most > LOW.0 as usize, "the higher limit was never used");
}

mod slow {
    use super::*;

    #[tokio::test(flavor = "multi_thread")]
    #[ignore = "slow tier"]
    async fn no_limit_is_exceeded_and_no_key_is_out_of_order() {
        let bench = Bench::new().await;
        let mut crew = Crew::start(&bench, 4, "start", 2 * PHASE).await.with_workers(4);
        let mut marker = crew.marker();
        let operate = async {
            phase(&bench, 0, HIGH).await;
            phase(&bench, 1, LOW).await;
            marker("raised");
            phase(&bench, 2, HIGH).await;
        };
        tokio::join!(operate, crew.kill_until(ENDED, 3 * PHASE));
        let held = "select (select count(*) from S.flow_attempts) + (select count(*) from S.flow_orders)
                         + (select sum(running) from S.flow_groups)::bigint + (select running from S.flow_queues)";
        bench.until(held, |held| held == 0).await;
        let counts = bench.client.counts("q").await.unwrap();
        assert_eq!(counts.completed + counts.cancelled, 3 * PHASE as i64, "{counts:?}");
        assert_eq!(
            (counts.available, counts.running, counts.retryable, counts.failed),
            (0, 0, 0, 0)
        );
        drop(marker);
        judge(&crew.stop().await);
    }
}
