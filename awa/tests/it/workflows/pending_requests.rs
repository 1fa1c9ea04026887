//! Cancellations that descend a tree while requests for its jobs are pending.

use awa::admin::Selection;
use awa::{ActionReport, Effect};
use awa_core::ops::RunRequests;
use awa_core::{Asked, RequestId};
use awa_model_tests::random_tests;
use proptest::prelude::*;

use super::*;

/// A chain of three or four jobs. The leaf sleeps for an hour and then fails while `seen` has `outage` more often than `fixed`.
async fn chain(attempt: Attempt, seen: Seen) -> Result<(), Failure> {
    seen.push(attempt.kind());
    match attempt.kind() {
        "root" => attempt.spawn_job::<()>("child", job("child")).await?.result().await?,
        "batch root" => attempt.spawn_batch("batch", [job("child")]).await?.result().await?,
        "deep root" => attempt.spawn_job::<()>("root", job("root")).await?.result().await?,
        "child" => attempt.spawn_job::<()>("leaf", job("leaf")).await?.result().await?,
        _ => {
            attempt.sleep("work", HOUR).await?;
            if seen.count("outage") > seen.count("fixed") {
                return Err(Failure::permanent("outage"));
            }
        }
    }
    Ok(())
}

/// How a job is cancelled or retried.
#[derive(Clone, Copy, Debug)]
enum Path {
    Request,
    Call,
    Action,
    /// With the tree, or downstream.
    Wide,
}

const PATHS: [Path; 4] = [Path::Request, Path::Call, Path::Action, Path::Wide];

/// Jobs are given by their depth. Any depth beyond the leaf means the leaf.
#[derive(Clone, Copy, Debug)]
enum Order {
    Cancel(usize, Path),
    Retry(usize, Path),
    RunRequestsOnce,
    Outage,
    Prune,
}

fn orders() -> impl Strategy<Value = Vec<Order>> {
    let path = || prop_oneof![Just(Path::Request), prop::sample::select(&PATHS[..])];
    let order = prop_oneof![
        6 => (0..4usize, path()).prop_map(|(depth, path)| Order::Cancel(depth, path)),
        9 => (0..4usize, path()).prop_map(|(depth, path)| Order::Retry(depth, path)),
        2 => Just(Order::RunRequestsOnce),
        2 => Just(Order::Outage),
        1 => Just(Order::Prune),
    ];
    prop::collection::vec(order, 1..8)
}

struct Chain<'a> {
    client: &'a Client,
    seen: Seen,
    jobs: Vec<JobId>,
}

impl<'a> Chain<'a> {
    async fn after(client: &'a Client, kind: &str, orders: &[Order]) -> Self {
        let seen = Seen::default();
        let mut jobs = vec![client.enqueue(job(kind)).await.unwrap()];
        drain_seen(client, &seen, chain).await;
        let tree = client.tree(jobs[0]).await.unwrap();
        jobs.extend(tree.iter().filter(|it| !it.is_batch).map(|it| it.id));
        let this = Self { client, seen, jobs };
        for order in orders {
            this.give(*order).await;
        }
        this
    }

    fn at(&self, depth: usize) -> JobId {
        self.jobs[depth.min(self.jobs.len() - 1)]
    }

    async fn give(&self, order: Order) {
        let client = self.client;
        let action = |depth: usize| client.jobs(Selection::ids([self.at(depth)]));
        match order {
            Order::Cancel(depth, path) => match path {
                Path::Request => self.request(depth, Asked::Cancel { grace: HOUR.into() }).await,
                Path::Call => _ = client.cancel(&[self.at(depth)], HOUR).await.unwrap(),
                Path::Action => _ = action(depth).cancel(HOUR).await.unwrap(),
                Path::Wide => _ = action(depth).cancel_tree(HOUR).await.unwrap(),
            },
            Order::Retry(depth, path) => match path {
                Path::Request => self.request(depth, Asked::Retry).await,
                Path::Call => _ = client.retry(self.at(depth)).await.unwrap(),
                Path::Action => _ = action(depth).retry().only_selected().await.unwrap(),
                Path::Wide => _ = action(depth).retry_downstream().await.unwrap(),
            },
            Order::RunRequestsOnce => _ = self.run_requests_once().await,
            Order::Outage => {
                self.seen.push("outage");
                self.run_for_an_hour().await;
                self.seen.push("fixed");
            }
            Order::Prune => prune(client).await,
        }
    }

    async fn request(&self, depth: usize, asked: Asked) {
        request(self.client, self.at(depth), asked).await;
    }

    async fn run_requests_once(&self) -> bool {
        let run = RunRequests::new(RequestId(0), 100).unwrap();
        !self.client.run(run).await.unwrap().unwrap().done.is_empty()
    }

    async fn run_for_an_hour(&self) {
        drain_seen(self.client, &self.seen, chain).await;
        testing::advance(self.client, HOUR).await.unwrap();
        drain_seen(self.client, &self.seen, chain).await;
    }

    /// The states from the root down, once no request is pending. `None` for a job that was pruned.
    async fn settled(&self) -> Vec<Option<JobState>> {
        while self.run_requests_once().await {}
        let mut states = Vec::new();
        for job in &self.jobs {
            states.push(self.client.load(*job).await.unwrap().map(|row| row.state));
        }
        states
    }

    /// Retries from the root, and returns the report and the final states.
    async fn retry_downstream(self) -> (ActionReport, Vec<Option<JobState>>) {
        let root = self.client.jobs(Selection::ids([self.jobs[0]]));
        let report = root.retry_downstream().await.unwrap();
        self.settled().await;
        self.run_for_an_hour().await;
        (report, self.end().await)
    }

    /// Leaves nothing that would run beside the next chain.
    async fn end(self) -> Vec<Option<JobState>> {
        let states = self.settled().await;
        self.client.cancel(&self.jobs, HOUR).await.unwrap();
        self.settled().await;
        states
    }
}

fn is_unfinished(state: &Option<JobState>) -> bool {
    state.is_some_and(|state| !state.is_terminal())
}

fn have_completed(states: &[Option<JobState>]) -> bool {
    states.iter().all(|state| *state == Some(JobState::Completed))
}

/// After any orders, cancelling the root stops all that would have run under it, and retrying from the bottom up completes it.
async fn check(client: &Client, kind: &str, orders: &[Order], path: Path) -> Result<(), String> {
    let left_alone = Chain::after(client, kind, orders).await.end().await;
    let would_run = left_alone.iter().take_while(|state| is_unfinished(state)).count();

    let cancelled = Chain::after(client, kind, orders).await;
    cancelled.give(Order::Cancel(0, path)).await;
    let states = cancelled.end().await;
    if states[..would_run].iter().any(is_unfinished) {
        return Err(format!("the cancellation turned {left_alone:?} into {states:?}"));
    }

    let retried = Chain::after(client, kind, orders).await;
    for depth in (0..retried.jobs.len()).rev() {
        retried.give(Order::Retry(depth, Path::Request)).await;
    }
    let revived = retried.settled().await;
    retried.run_for_an_hour().await;
    let states = retried.end().await;
    if !states.contains(&None) && !have_completed(&states) {
        return Err(format!("the retries left {revived:?}, and then {states:?}"));
    }
    check_downstream(client, kind, orders).await
}

/// If a downstream retry completes the tree once a worker has executed the requests, it also does while they are pending. The
/// exception is a root that has not ended, for which it only warns of pending cancellations.
async fn check_downstream(client: &Client, kind: &str, orders: &[Order]) -> Result<(), String> {
    let late = Chain::after(client, kind, orders).await;
    late.settled().await;
    let (_, expected) = late.retry_downstream().await;
    let (report, states) = Chain::after(client, kind, orders).await.retry_downstream().await;
    let is_warned = report.changed() == 0 && report.count(Effect::CancelPending) > 0;
    if have_completed(&expected) && !have_completed(&states) && !is_warned {
        return Err(format!("the downstream retry left {states:?} after this report:\n{report}"));
    }
    Ok(())
}

fn check_random_orders(cases: u32, on_postgres: bool) {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    let bench = on_postgres.then(|| runtime.block_on(Bench::new()));
    let kinds = prop::sample::select(&["root", "batch root", "deep root"][..]);
    let values = (kinds, orders(), prop::sample::select(&PATHS[..]));
    let checked = random_tests::try_run(cases, None, &values, |(kind, orders, path)| {
        runtime.block_on(async {
            match &bench {
                Some(bench) => check(&bench.client, kind, &orders, path).await,
                None => check(&testing::client(&["q"]).await.unwrap(), kind, &orders, path).await,
            }
        })
    });
    runtime.block_on(async { drop(bench) });
    checked.unwrap_or_else(|why| panic!("{why}"));
}

#[test]
#[ignore = "large"]
fn the_last_order_decides_whether_a_tree_runs_in_memory() {
    check_random_orders(200, false);
}

#[test]
#[ignore = "large"]
fn the_last_order_decides_whether_a_tree_runs_on_postgres() {
    check_random_orders(8, true);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn the_pending_retry_of_a_grandchild_revives_no_child_of_a_cancelled_parent() {
    let orders = [Order::Outage, Order::Retry(0, Path::Action), Order::Retry(2, Path::Request)];
    on_both(async |client| {
        for path in PATHS {
            let tree = Chain::after(client, "root", &orders).await;
            tree.give(Order::Cancel(0, path)).await;
            assert!(!tree.end().await.iter().any(is_unfinished), "{path:?}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_child_with_a_pending_retry_never_starts_under_a_cancelled_parent() {
    use Order::{Cancel, Outage, Retry};
    use Path::{Action, Request, Wide};
    let histories: [&[Order]; 4] = [
        &[Cancel(0, Wide), Retry(1, Request), Retry(0, Action)],
        &[Cancel(0, Wide), Retry(1, Request), Retry(0, Request)],
        &[Outage, Retry(1, Request), Retry(0, Request)],
        &[Cancel(0, Request), Retry(1, Request), Retry(0, Request), Order::RunRequestsOnce],
    ];
    on_both(async |client| {
        for orders in histories {
            let tree = Chain::after(client, "root", orders).await;
            let starts = tree.seen.count("child");
            let cancel = client.jobs(Selection::ids([tree.jobs[0]])).cancel(HOUR);
            let plan = cancel.plan().await.unwrap();
            for report in [&plan, &client.confirm(&plan).await.unwrap()] {
                let first = report.sample(Effect::AlsoCancelled).first().map(|note| note.job);
                assert_eq!(first, Some(tree.jobs[1]), "{orders:?}");
            }
            tree.run_for_an_hour().await;
            assert_eq!(tree.seen.count("child"), starts, "{orders:?}");
            assert_eq!(tree.end().await[1], Some(JobState::Cancelled), "{orders:?}");
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "large"]
async fn requested_retries_overtake_a_cancellation_that_is_still_descending() {
    on_both(async |client| {
        for path in [Path::Request, Path::Call] {
            check(client, "root", &[Order::Cancel(0, path)], path).await.unwrap();
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "large"]
async fn one_requested_retry_completes_a_tree_unless_its_root_is_cancelled_afterwards() {
    use Order::{Cancel, Outage, Retry};
    use Path::{Call, Request};
    let histories: [&[Order]; 5] = [
        &[Outage, Retry(0, Request)],
        &[Outage, Retry(3, Request)],
        &[Cancel(0, Path::Wide), Retry(0, Request)],
        &[Cancel(0, Call), Retry(0, Request)],
        &[Cancel(0, Request), Retry(0, Request)],
    ];
    on_both(async |client| {
        for orders in histories {
            for kind in ["root", "batch root", "deep root"] {
                let tree = Chain::after(client, kind, orders).await;
                tree.run_for_an_hour().await;
                let states = tree.end().await;
                assert!(have_completed(&states), "{kind}, {orders:?}: {states:?}");
            }
            for path in PATHS {
                let tree = Chain::after(client, "root", orders).await;
                tree.give(Cancel(0, path)).await;
                let states = tree.end().await;
                assert!(!states.iter().any(is_unfinished), "{path:?}, {orders:?}: {states:?}");
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_retry_warns_of_a_pending_cancellation_at_any_depth() {
    on_both(async |client| {
        let tree = Chain::after(client, "root", &[Order::Cancel(2, Path::Request)]).await;
        let retry = || client.jobs(Selection::ids([tree.jobs[0]])).retry_downstream();
        for report in [retry().plan().await.unwrap(), retry().await.unwrap()] {
            let doomed = report.sample(Effect::CancelPending).iter().map(|note| note.job);
            assert_eq!(Vec::from_iter(doomed), [tree.jobs[2]]);
        }
        tree.end().await;
    })
    .await;
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_downstream_retry_reports_a_cancelled_leaf_below_spared_jobs() {
    on_both(async |client| {
        for kind in ["root", "batch root", "deep root"] {
            for (path, effect) in
                [(Path::Request, Effect::CancelPending), (Path::Call, Effect::KeptCancelled)]
            {
                let orders = [Order::Cancel(3, path), Order::Cancel(0, Path::Call)];
                let tree = Chain::after(client, kind, &orders).await;
                let leaf = tree.at(3);
                let (report, states) = tree.retry_downstream().await;
                assert_eq!(
                    states.last(),
                    Some(&Some(JobState::Cancelled)),
                    "{kind}, {path:?}\n{report}"
                );
                assert_eq!(
                    Vec::from_iter(report.sample(effect).iter().map(|it| it.job)),
                    [leaf],
                    "{report}"
                );
            }
        }
    })
    .await;
}

#[tokio::test]
#[ignore = "large"]
async fn a_warning_mentions_the_pending_retry_that_may_overtake_it() {
    use Order::{Cancel, Outage, Retry};
    use Path::{Call, Request};
    let pending = Some("its retry is pending");
    let histories: [(&[Order], _, _, _); 6] = [
        (&[Outage], 0, Effect::FailsAgain, None),
        (&[Outage, Retry(1, Request)], 0, Effect::FailsAgain, pending),
        (&[Outage, Retry(1, Request), Cancel(1, Request)], 0, Effect::FailsAgain, None),
        (&[Outage, Retry(1, Request)], 2, Effect::Stranded, pending),
        (&[Cancel(0, Call), Retry(1, Request)], 0, Effect::CancelPending, pending),
        (&[Retry(1, Request), Cancel(0, Call)], 0, Effect::CancelPending, None),
    ];
    on_both(async |client| {
        for (orders, depth, effect, expected) in histories {
            let tree = Chain::after(client, "root", orders).await;
            let retry = || client.jobs(Selection::ids([tree.jobs[depth]])).retry().only_selected();
            for report in [retry().plan().await.unwrap(), retry().await.unwrap()] {
                let notes = report.sample(effect);
                let details = Vec::from_iter(notes.iter().filter_map(|it| it.detail.clone()));
                let found = pending.filter(|text| details.concat().contains(text));
                assert_eq!((notes.is_empty(), found), (false, expected), "{orders:?}\n{report}");
            }
            tree.end().await;
        }
    })
    .await;
}
