//! Names of release v033 that later releases replaced.
#![allow(deprecated)]

use std::borrow::Cow;
use std::marker::PhantomData;
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::sync::Arc;

use awa::core::{self, Gate, Step};
use awa::{
    Client, ClientOptions, Connector, Failure, Hold, JobState, Kind, Maintenance,
    MaintenanceService, QueueCounts, QueueName, Ring, SchemaName, Slot, TerminalFilter, Worker,
    Working, engine,
};

use crate::common::faults::until;
use crate::common::{Bench, WAIT_MAX, connect_to, fresh_schema, job, url};

/// Compiles only if each old path names the type that replaced it.
macro_rules! same_types {
    ($($old:ty => $new:ty),+ $(,)?) => {
        $(const _: PhantomData<$old> = PhantomData::<$new>;)+
    };
}

same_types! {
    awa::Working => awa::RunningWorker,
    awa::Rebuilt => engine::ops::RebuildOutcome,
    awa::PruneOutcome => engine::ops::PruneOutcome,
    awa::RollupOutcome => engine::ops::RollupOutcome,
    awa::RotateOutcome => engine::ops::RotateOutcome,
    awa::RingReport => engine::runtime::policy::RingReport,
    awa::Ring => engine::Ring,
    awa::RingView => engine::RingView,
    awa::Slot => engine::Slot,
    awa::SlotLoad => engine::SlotLoad,
    awa::SlotState => engine::SlotState,
    awa_driver::Held<'static> => awa_driver::Taken<'static>,
    core::fault::Field => engine::Field,
    core::ids::JobId => awa::JobId,
    core::job::JobRow => awa::JobRow,
    core::job::ListFilter => awa::ListFilter,
    core::job::TerminalFilter => awa::TerminalFilter,
    core::names::QueueName => awa::QueueName,
    core::ring::Segment => engine::Segment,
    core::state::JobState => awa::JobState,
    core::step::Gate => engine::Gate,
    core::time::Span => engine::Span,
    core::visibility::Window => engine::Window,
    core::runtime::duties::Duties => engine::runtime::maintenance_schedule::MaintenanceSchedule,
    core::runtime::lookout::Lookout => engine::runtime::lane_discovery::LaneDiscovery,
    core::runtime::wakes::Wakes => engine::runtime::notify_debounce::NotifyDebounce,
    core::runtime::policy::HeldReason => engine::runtime::policy::BlockedReason,
    core::runtime::policy::HeldSlot => engine::runtime::policy::BlockedSlot,
}

#[allow(unused_imports, reason = "that they resolve is the test")]
mod engine_paths {
    use awa::core::machine::cancel::{Cancel, CancelOutcome};
    use awa::core::machine::claim::{Claim, ClaimOutcome};
    use awa::core::machine::close::{Close, Closed, Finish, FinishOutcome, Finished, Path};
    use awa::core::machine::declare::{DeclareQueue, FindLanes, lane_of};
    use awa::core::machine::delete::{DeleteCompleted, DeleteOutcome};
    use awa::core::machine::enqueue::{
        Copied, EnqueueAll, EnqueueCopy, EnqueueDeferred, Enqueued, EnqueuedAll, Wake, lanes_of,
    };
    use awa::core::machine::explain::{ExplainPrune, Observed, explain};
    use awa::core::machine::poll::{PollLanes, Polled};
    use awa::core::machine::promote::{Promote, Promoted};
    use awa::core::machine::prune::{Prune, PruneOutcome};
    use awa::core::machine::read::{CountQueue, ListJobs, LoadJob, MeasureRing, ObserveRing};
    use awa::core::machine::rebuild::{Rebuild, Rebuilt};
    use awa::core::machine::rescue::{Rescue, Rescued};
    use awa::core::machine::retry::{
        DiscardFailed, DiscardOutcome, MovePiece, PieceOutcome, RetryFailed, RetryFailedOutcome,
    };
    use awa::core::machine::rollup::{FindRollups, Rollup, RollupOutcome, RollupPlan, RollupTick};
    use awa::core::machine::rotate::{Rotate, RotateOutcome};
    use awa::core::machine::walk::walk;
    use awa::core::rules::is_compact_eligible;
    use awa::core::runtime::Pace;
    use awa::core::runtime::batcher::{FLUSH_AGE_DEFAULT, FLUSH_ROWS_DEFAULT};
    use awa::core::runtime::duties::{DutiesConfig, Duty, DutyReport};
    use awa::core::runtime::lookout::Look;
    use awa::{json, limits};
}

/// Names that are in both `awa` and `awa::engine` must not be ambiguous.
mod both_globs {
    use awa::engine::*;
    use awa::*;

    const _: (Ring, Slot, Option<Client>, Span) = (Ring::Queue, Slot(0), None, Span::ZERO);
    const _: i64 = flow::PAGE;
}

/// Importing the function must not import a module of the same name.
#[allow(unused_imports)]
mod own_module {
    use awa::installations;

    mod installations {}
}

const fn unwind_safe<T: UnwindSafe + RefUnwindSafe>() {}
const _: () = unwind_safe::<awa::Attempt>();

const fn shareable<T: Send + Sync + Unpin>() {}
const _: () = shareable::<Hold>();

const fn total(counts: &QueueCounts) -> i64 {
    counts.total()
}

#[test]
fn a_plan_has_a_line_for_each_step() {
    let steps = [Step::SetTrust { trusted: true }, Step::SetTrust { trusted: false }];
    assert_eq!(core::step::plan_text(&steps), format!("{}\n{}\n", steps[0], steps[1]));
    assert_eq!(Gate::PendingReady(Slot(1)).step_name(), "ProbePendingReady");
}

#[tokio::test]
#[ignore = "slow tier"]
async fn enqueue_in_is_part_of_the_callers_transaction() {
    let bench = Bench::new().await;
    let (client, mut postgres) = (&bench.client, connect_to(&bench).await);
    let transaction = postgres.transaction().await.unwrap();
    client.enqueue_in(&transaction, vec![job(0)]).await.unwrap();
    transaction.rollback().await.unwrap();

    let transaction = postgres.transaction().await.unwrap();
    let ids = client.enqueue_in(&transaction, vec![job(1), job(2)]).await.unwrap();
    assert_eq!(total(&client.counts("q").await.unwrap()), 0);
    transaction.commit().await.unwrap();
    client.wake_queue("q").await.unwrap();
    client.wakes_sent().await;
    assert!(client.wake_queue("undeclared").await.unwrap_err().as_user_error().is_some());
    assert_eq!(client.load(ids[1]).await.unwrap().unwrap().args.as_deref(), Some("2"));

    let worker = Worker::new(client.clone()).queue("q", 1).maintenance(None);
    let worker = worker.handler_of("k", |_, _: i64| async { Ok::<_, Failure>(()) });
    let working: Working = worker.start().await.unwrap();
    until("the condition", async || client.counts("q").await.unwrap().completed == 2).await;
    assert_eq!(working.shutdown(WAIT_MAX).await.unwrap().completed, 2);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn old_filters_select_the_same_jobs() {
    let bench = Bench::new().await;
    let (client, failed) = (&bench.client, bench.fail(2).await);
    let cancelled = bench.enqueue(1).await;
    client.cancel_waiting(cancelled[0]).await.unwrap();
    let discard = async |filter| client.discard_failed(filter).await.unwrap().discarded;
    let of_kind = |kind| TerminalFilter::Kind(Kind::new(kind).unwrap());

    assert_eq!(discard(TerminalFilter::Job(failed[0])).await, failed[..1]);
    assert_eq!(discard(of_kind("other")).await, []);
    assert_eq!(discard(of_kind("k")).await, failed[1..]);
    let failed = bench.fail(1).await;
    assert_eq!(discard(TerminalFilter::Queue(QueueName::new("q").unwrap())).await, failed);
    // Only a filter by id takes a cancelled job.
    assert_eq!(client.load(cancelled[0]).await.unwrap().unwrap().state, JobState::Cancelled);
    assert_eq!(discard(TerminalFilter::Job(cancelled[0])).await, cancelled);
}

#[tokio::test]
#[ignore = "slow tier"]
async fn old_reads_report_the_database() {
    let bench = Bench::new().await;
    let (before, clock) = (bench.now().await, bench.client.clock().await.unwrap());
    assert!(before <= clock && clock <= bench.now().await);

    bench.fail(3).await;
    let (ring, loads) = bench.client.measure(Ring::Queue, WAIT_MAX).await.unwrap();
    assert_eq!(ring.ring, Ring::Queue);
    assert!(loads.iter().any(|load| load.slot == Slot(0) && load.bytes > 0), "{loads:?}");
    let rebuilt: awa::Rebuilt = bench.client.rebuild_counts().await.unwrap();
    assert_eq!(rebuilt.rows, 3);
    let found = awa::installations(&bench.url, &bench.schema).await.unwrap();
    assert!(found.contains(&SchemaName::new(&bench.schema).unwrap()), "{found:?}");

    let error = async |query| {
        awa::Error::postgres("query", bench.sql.batch_execute(query).await.unwrap_err())
    };
    let (data, syntax) = (error("select 1 / 0").await, error("selec").await);
    assert_eq!((data.is_content(), syntax.is_content(), data.is_unknown()), (true, false, false));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn connection_strings_are_taken_in_their_old_forms() {
    let bench = Bench::new().await;
    let (text, schema) = (bench.url.as_str(), bench.schema.as_str());
    let connector = Connector::without_tls(text).unwrap();
    let client = Client::connect_with(connector, schema, ClientOptions::default()).await.unwrap();
    assert_eq!(client.counts("q").await.unwrap().available, 0);
    assert!(!Connector::without_tls("port=none").unwrap_err().is_connection());

    awa::connect(&text).await.unwrap();
    awa::connect(&&bench.url).await.unwrap();
    awa::connect(&Box::<str>::from(text)).await.unwrap();
    awa::connect(&Arc::<str>::from(text)).await.unwrap();
    awa::connect(&Arc::new(text.to_owned())).await.unwrap();
    awa::connect(&Cow::from(text)).await.unwrap();
}

const LEADER: &str =
    "select coalesce(max(holder), 0) from S.leadership where expires_at > clock_timestamp()";

#[tokio::test]
#[ignore = "slow tier"]
async fn a_hold_excludes_maintenance() {
    let schema = SchemaName::new(&fresh_schema()).unwrap();
    let hold: Hold = awa::hold(url(), &schema).await.unwrap().unwrap();
    assert!(awa::hold(url(), &schema).await.unwrap().is_none());

    // It was taken before the installation existed.
    let bench = Bench::at(url(), schema.as_str()).await;
    until("the condition", async || bench.number(LEADER).await != 0).await;
    drop(hold);
    until("the condition", async || bench.number(LEADER).await == 0).await;

    let mut hold = None;
    until("the condition", async || {
        hold = awa::hold(url(), &schema).await.unwrap();
        hold.is_some()
    })
    .await;
    let (connector, sql) =
        (Connector::from_text(url()).unwrap(), awa_driver::Sql::new(schema.clone()));
    let mut candidate = awa_driver::leadership::Candidate::new(&connector, &sql, 1);
    let answer = candidate.ask(core::Span::from_secs(9), WAIT_MAX).await.unwrap();
    assert_ne!(answer, core::runtime::leader::Lease::Granted);
    drop(hold);
    until("the condition", async || bench.number(LEADER).await == 0).await;

    let service = MaintenanceService::start(bench.client.clone(), Maintenance::default());
    until("the condition", async || service.stats().leading).await;
    assert!(awa::hold(url(), &schema).await.unwrap().is_none());
    service.shutdown().await;
}
