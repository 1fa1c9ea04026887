//! Calls that use a client's pool or open their own connection.

use std::time::Duration;

use awa::engine::{installations, lock_schema_name};
use awa::{
    Client, ClientOptions, DiagnoseOptions, JobId, JobState, Jobs, Maintenance, MaintenanceService,
    SchemaName, Selection, testing,
};
use awa_core::Ring;
use awa_core::ask::ReadPauses;

use super::harness::Effect::{Atomic, Nothing, Stepwise};
use super::stage::Needs::{
    Any, Completed, Due, Failed, Keyed, Overdue, Paused, Promises, Running, Schedule, Scheduled,
    Sealed, Sql, Waiting,
};
use super::stage::{Case, HOUR, Needs, Stage, drop_all, idle_worker};
use super::transactions::mixed;
use crate::common::{SCHEMA, job};

/// Each line: the functions covered, the state needed, the effect, and a call that returns a `Result`.
macro_rules! cases {
    (|$stage:ident| $($names:literal, $needs:expr, $effect:expr => $call:expr;)+) => {
        &[$(Case {
            names: $names,
            needs: $needs,
            effect: $effect,
            call: |$stage| Box::pin(async move { assert_ok($call.await) }),
        }),+]
    };
}

fn assert_ok<T, E: std::fmt::Debug>(result: Result<T, E>) {
    result.unwrap();
}

pub const ALL: &[&[Case]] =
    &[COMMON, ENQUEUES, READS, REPAIRS, SETTINGS, RING, INSTALLATION, PROMISES, LIMITS, RATES];

/// One call for each way in which a session is used.
const COMMON: &[Case] = cases! { |s|
    "Client::enqueue", Any, Atomic => s.client.enqueue(job(1));
    "Client::enqueue_many", Any, Atomic => s.client.enqueue_many(mixed());
    "Client::copy", Any, Atomic => s.client.copy(vec![job(1), job(2)]);
    "Client::pause", Any, Atomic => s.client.pause(Some("q"), "ops", "test", None);
    "Client::accept_copies_in_advance", Any, Atomic => s.client.accept_copies_in_advance();
};

const ENQUEUES: &[Case] = cases! { |s|
    "Client::enqueue_keyed", Any, Atomic => s.client.enqueue_keyed([job(1).key(&s.fresh()), job(2)]);
    "Client::enqueue_once", Any, Atomic => s.client.enqueue_once(&s.fresh(), mixed());
    "Client::notify_workers Client::notify_queues Client::flush_notifications", Any, Nothing => s.client.notify_workers("q");
    "Client::jobs_of_key", Keyed, Nothing => s.client.jobs_of_key("k", &s.key());
    "Client::find_by_key", Keyed, Nothing => s.client.find_by_key("k", &s.key());
    "Client::free_key", Keyed, Atomic => s.client.free_key("k", &s.key());
    "Client::free_key_of", Keyed, Atomic => s.client.free_key_of("k", &s.key(), s.job);
    "Client::cancel_by_key", Sql("select S.enqueue_keyed('q', 'k', 'done')"), Atomic => s.client.cancel_by_key("k", "done", HOUR);
    "Client::cancel_by_key", Keyed, Atomic => s.client.cancel_by_key("k", &s.key(), HOUR);
};

const PROMISES: &[Case] = cases! { |s|
    "Client::track", Promises, Atomic => s.client.track(job(1).after([s.batch()]).on_failure(job(2)));
    "Client::batch", Promises, Atomic => s.client.batch([job(1), job(2)]).then(job(3));
    "Client::signal Client::signal_json", Promises, Atomic => s.client.signal(&s.token, &1);
    "Client::signal_at Client::signal_json_at", Promises, Atomic => s.client.signal_at(&s.fresh(), &1);
    "Client::send Client::send_json", Promises, Atomic => s.client.send(&s.fresh(), &1);
    "Client::send_by_token Client::send_json_by_token", Promises, Atomic => s.client.send_by_token(&s.token, &1);
    "Client::left_running", Promises, Nothing => s.client.left_running(&[s.batch().handle().id()]);
    "Client::stored_failures", Failed, Nothing => s.client.stored_failures(&[s.job]);
    "Client::tree", Promises, Nothing => s.client.tree(s.batch().handle().id());
    "Action::plan", Promises, Nothing => s.client.jobs(Selection::ids([s.batch().handle().id()])).retry_downstream().plan();
    "Client::workflow", Promises, Nothing => s.client.workflow(s.batch().handle().id());
    "Tracked::wait Tracked::result Batch::wait", Promises, Nothing => s.client.tracked(s.batch().handle()).wait(Duration::ZERO);
    "Batch::progress Batch::status Tracked::status", Promises, Nothing => s.batch().progress();
    "Batch::members", Promises, Nothing => s.batch().members(None, 10);
    "Batch::cancel", Promises, Atomic => s.batch().cancel(HOUR);
};

/// Limits for a queue of their own, because other cases make plain claims.
const LIMITED: Needs = Sql("delete from S.declared_limits; delete from S.group_pauses;
                            select S.declare_queue('limited', 1), S.remove_limits('limited'), S.set_limits('limited', group_by => 't'),
                                   S.set_group_limit('limited', 'a', 1)");
const GROUP_PAUSED: Needs = Sql("delete from S.group_pauses;
                                 select S.declare_queue('limited', 1), S.set_limits('limited', group_by => 't'),
                                        S.set_group_limit('limited', 'a', 1), S.pause_group('limited', 'a')");
const KEY_PAUSED: Needs = Sql("delete from S.halted_keys;
                               select S.declare_queue('ordered', 1), S.set_limits('ordered', order_by => 'k'), S.pause_key('ordered', 'a')");

async fn end_pauses(stage: &Stage) -> Result<bool, awa::Error> {
    let seen = stage.client.seen_limits("limited").await?;
    let ended = stage.client.groups_ended_by(&seen, None).await?;
    stage.client.replace_limits(&seen, None, &ended).await
}

const LIMITS: &[Case] = cases! { |s|
    "Client::set_limits", LIMITED, Atomic => s.client.set_limits("limited", awa::Limits::new().running(2));
    "Client::declare_limits", LIMITED, Atomic => s.client.declare_limits("limited", awa::Limits::new().group_by_arg("u"));
    "Client::remove_limits", LIMITED, Atomic => s.client.remove_limits("limited");
    "Client::set_group_limit Client::remove_group_limit", LIMITED, Atomic => s.client.remove_group_limit("limited", "a");
    "Client::pause_group", LIMITED, Atomic => s.client.pause_group("limited", "b", None);
    "Client::seen_limits Client::groups_ended_by Client::replace_limits", GROUP_PAUSED, Atomic => end_pauses(s);
    "Client::resume_group", GROUP_PAUSED, Atomic => s.client.resume_group("limited", "a");
    "Client::pause_key", KEY_PAUSED, Atomic => s.client.pause_key("ordered", None, "b");
    "Client::resume_key", KEY_PAUSED, Atomic => s.client.resume_key("ordered", None, "a");
    "Client::halted_keys", KEY_PAUSED, Nothing => s.client.halted_keys("ordered", 9);
    "Client::limited_queues Client::list_groups", LIMITED, Nothing => s.client.list_groups("limited", 9);
    "Client::missing_limit_args", LIMITED, Nothing => s.client.missing_limit_args("limited");
    "Client::wait_reason", Waiting, Nothing => s.client.wait_reason(s.job);
};

const NO_RATE: Needs = Sql("select S.remove_rate('api')");
const RATE: Needs = Sql("select S.set_rate('api', 1)");

const RATES: &[Case] = cases! { |s|
    "Client::declare_rate", NO_RATE, Atomic => s.client.declare_rate("api", awa::Rate::per_second(2));
    "Client::set_rate", NO_RATE, Atomic => s.client.set_rate("api", awa::Rate::per_second(2));
    "Client::remove_rate", RATE, Atomic => s.client.remove_rate("api");
    "Client::rates", RATE, Nothing => s.client.rates();
};

const READS: &[Case] = cases! { |s|
    "Client::run", Any, Nothing => s.client.run(ReadPauses);
    "Client::await_standby", Any, Nothing => s.client.await_standby();
    "Client::pauses", Any, Nothing => s.client.pauses();
    "Client::pending_requests", Waiting, Nothing => s.client.pending_requests(&[s.job]);
    "Client::counts", Any, Nothing => s.client.counts("q");
    "Client::load", Waiting, Nothing => s.client.load(s.job);
    "Client::progress", Waiting, Nothing => s.client.progress::<i64>(s.job);
    "Jobs::list", Waiting, Nothing => in_state(s, JobState::Available).list(10).without_args();
    "Jobs::list", Waiting, Nothing => s.client.jobs(first_job().state(JobState::Available)).list(10);
    "Listing::in_steps ContentSearch::advance", Waiting, Nothing => search(s);
    "Jobs::find Jobs::start_find JobSearch::advance", Waiting, Nothing => s.client.jobs("0".parse().unwrap()).find(5);
    "Client::reruns_of", Waiting, Nothing => s.client.reruns_of(s.job);
    "Client::excerpts", Waiting, Nothing => s.client.excerpts(&[s.job]);
    "Client::obstacles", Waiting, Nothing => s.client.obstacles(&s.client.load(s.job).await.unwrap().unwrap());
    "Client::list_workflows", Any, Nothing => s.client.list_workflows(None, None, 5);
    "Client::timeline", Waiting, Nothing => s.client.timeline(s.job);
    "Client::has_unique_key", Waiting, Nothing => has_key(s);
    "Client::retention", Any, Nothing => s.client.retention();
    "Client::restored_counts", Any, Nothing => s.client.restored_counts();
    "Client::counts_many", Any, Nothing => s.client.counts_many(["q"]);
    "Client::queues", Any, Nothing => s.client.queues();
    "Client::workers", Any, Nothing => s.client.workers();
    "Client::schedules", Any, Nothing => s.client.schedules();
    "Client::schedule_statuses", Any, Nothing => s.client.schedule_statuses();
    "Client::schedule_outlines", Any, Nothing => s.client.schedule_outlines();
    "Client::database_time Client::ring", Any, Nothing => s.client.database_time();
    "Client::measure_ring", Any, Nothing => s.client.measure_ring(Ring::Queue, HOUR);
    "Client::unsupported_kinds", Any, Nothing => s.client.unsupported_kinds();
    "Client::activity", Any, Nothing => s.client.activity(None, awa::ActivityRange::Hour);
    "Client::sample_failed_errors", Any, Nothing => s.client.sample_failed_errors(None, 1.0);
    "Client::sample_retryable_errors", Any, Nothing => s.client.sample_retryable_errors(None, 1.0);
    "Client::ring_outlook", Any, Nothing => s.client.ring_outlook();
    "Client::diagnose Client::diagnose_with", Any, Nothing => s.client.diagnose();
    "testing::enqueued", Any, Nothing => testing::enqueued::<Unused>(&s.client);
};

const REPAIRS: &[Case] = cases! { |s|
    "Client::cancel", Waiting, Atomic => s.client.cancel(&[s.job], HOUR);
    "Client::cancel", Waiting, Stepwise => s.client.cancel(&[s.job, JobId(s.job.0 + 1)], HOUR);
    "Client::cancel", Completed, Nothing => s.client.cancel(&[s.job], HOUR);
    "Client::cancel_waiting", Any, Nothing => s.client.cancel_waiting(JobId(i64::MAX));
    "Jobs::cancel_tree", Waiting, Stepwise => by_id(s).cancel_tree(HOUR);
    "Client::cancel_waiting", Waiting, Atomic => s.client.cancel_waiting(s.job);
    "Jobs::cancel", Waiting, Stepwise => s.client.jobs(of_queue()).cancel(HOUR);
    "Jobs::move_to", Waiting, Atomic => by_id(s).move_to(Some("other"), None);
    "Jobs::move_to", Waiting, Stepwise => s.client.jobs(of_queue()).move_to(Some("other"), None);
    "Jobs::move_to", Waiting, Stepwise => s.client.jobs(first_job()).move_to(Some("other"), None);
    "Jobs::reschedule", Scheduled, Atomic => by_id(s).reschedule(None);
    "Jobs::reschedule", Scheduled, Stepwise => in_state(s, JobState::Scheduled).reschedule(None);
    "Client::delete_completed", Completed, Atomic => s.client.delete_completed(s.job);
    "Jobs::rerun", Completed, Atomic => by_id(s).rerun().rerun_token("t");
    "Client::retry", Failed, Atomic => s.client.retry(s.job);
    "Client::retry_fresh Client::retry_from_step Client::retry_forgetting Client::retry_forgetting_failures", Failed, Atomic => s.client.retry_fresh(s.job);
    "Jobs::retry_downstream", Failed, Atomic => by_id(s).retry_downstream();
    "Rewind::plan", Failed, Nothing => s.client.retry_fresh(s.job).plan();
    "Jobs::retry", Failed, Atomic => by_id(s).retry().args(&7);
    "Client::retry_failed_by_queue Client::retry_failed_by_kind", Failed, Atomic => s.client.retry_failed_by_queue("q");
    "Jobs::count", Failed, Nothing => in_state(s, JobState::Failed).count();
    "Jobs::discard", Failed, Atomic => in_state(s, JobState::Failed).discard();
    "Jobs::erase", Failed, Atomic => by_id(s).erase(HOUR);
    "Jobs::dead_letter", Failed, Nothing => by_id(s).dead_letter();
    "Jobs::dead_letter", Failed, Nothing => s.client.jobs(of_queue()).dead_letter();
    "Client::hand_back", Running, Atomic => s.client.hand_back(s.attempt.as_ref().unwrap(), "test");
    "Attempt::extend", Running, Atomic => s.attempt.as_ref().unwrap().extend(HOUR);
};

const SETTINGS: &[Case] = cases! { |s|
    "Client::resume", Paused, Atomic => s.client.resume(Some("q"));
    "Client::declare_queue", Any, Atomic => s.client.declare_queue(&s.fresh(), 1);
    "Client::keep_dead_letters", Sql("delete from S.dead_letter_queues"), Atomic
        => s.client.keep_dead_letters("other", true);
    "Client::keep_completed", Sql("delete from S.dead_letter_queues"), Atomic
        => s.client.keep_completed("other", true);
    "Client::set_failed_retention Client::set_dead_letter_retention Client::set_completed_retention", Sql("delete from S.retentions; delete from S.completed_retention"), Atomic
        => s.client.set_failed_retention(Some(HOUR));
    "Client::is_incomplete_copy", Any, Nothing => s.client.is_incomplete_copy();
    "Client::accept_copy Client::accept_copy_with_loss", Any, Nothing => s.client.accept_copy();
    "Client::remove_queue", Sql("select S.declare_queue('idle')"), Atomic => s.client.remove_queue("idle");
    "Client::set_schedule", Sql("delete from S.schedules"), Atomic
        => s.client.set_schedule("yearly", awa::NewSchedule::new("@yearly", "UTC", job(1)).skip_overlap());
    "Client::pause_schedule", Schedule { is_paused: false }, Atomic => s.client.pause_schedule("yearly", "ops");
    "Client::resume_schedule", Schedule { is_paused: true }, Atomic => s.client.resume_schedule("yearly");
    "Client::run_schedule", Schedule { is_paused: false }, Atomic => s.client.run_schedule("yearly");
    "Client::remove_schedule", Schedule { is_paused: false }, Atomic => s.client.remove_schedule("yearly");
    "testing::advance", Scheduled, Stepwise => testing::advance(&s.client, 2 * HOUR);
    "testing::drain", Any, Nothing => testing::drain(idle_worker(&s.client));
};

const RING: &[Case] = cases! { |s|
    "Client::failed_prunes", Sealed, Nothing => s.client.failed_prunes();
    "Client::rotate", Sealed, Atomic => s.client.rotate(Ring::Queue);
    "Client::prune Client::prune_oldest", Sealed, Atomic => s.client.prune_oldest(Duration::ZERO);
    "Client::explain_prune", Sealed, Nothing => s.client.explain_prune(Ring::Queue, None, HOUR);
    "Client::prune_expired", Sealed, Atomic => s.client.prune_expired(Ring::Queue, None);
    "Client::prune_with_report Client::prune_with_retention", Sealed, Atomic => s.client.prune_with_report(Ring::Queue, None, None);
    "Client::hold_pruning PruningHold::wait_for_standby PruningHold::release", Any, Nothing => hold(s);
    "Client::preview_prune Client::preview_prune_with_retention", Sealed, Nothing => s.client.preview_prune(Ring::Queue, None, None);
    "Client::explain_prune_expired", Sealed, Nothing => s.client.explain_prune_expired(Ring::Queue, None);
    "Client::rollup", Sealed, Nothing => s.client.rollup();
    "Client::rebuild_counts", Failed, Nothing => s.client.rebuild_counts();
    "Client::promote_due", Due, Atomic => s.client.promote_due(10);
    "Client::rescue_overdue", Overdue, Atomic => s.client.rescue_overdue(10);
};

const DOOMED: &str =
    "create schema if not exists doomed; create table if not exists doomed.schema_migrations ()";

const NO_DEFAULT_QUEUE: &str = "delete from S.queue_lanes where queue = 'default'; delete from S.queues where queue = 'default'";

const INSTALLATION: &[Case] = cases! { |s|
    "installation::connect", Any, Nothing => awa::connect(&s.url);
    "Client::connect Client::connect_with", Any, Nothing => Client::connect(&s.url, SCHEMA);
    "installation::installations", Any, Nothing => installations(&s.url, "");
    "installation::lock_schema_name", Any, Nothing => lock_schema_name(&s.url, &schema(SCHEMA));
    "installation::drop_installation", Sql(DOOMED), Atomic => awa::drop_installation(&s.url, &schema("doomed"));
    "installation::migrate installation::migrate_on", Sql(NO_DEFAULT_QUEUE), Atomic => awa::migrate(&s.url, SCHEMA);
    "doctor::diagnose", Any, Nothing
        => awa::diagnose(&s.url, SCHEMA, ClientOptions::default(), DiagnoseOptions::default());
    "Worker::start RunningWorker::shutdown", Any, Nothing => start_and_stop(s);
    "Installations::client", Any, Nothing => async { listed(s)?.client("only").await };
    "Installations::start RunningWorkers::shutdown", Any, Nothing => start_and_stop_listed(s);
    "MaintenanceService::shutdown", Any, Stepwise => maintain(s);
};

#[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
#[job(kind = "unused", queue = "q")]
struct Unused;

fn schema(name: &str) -> SchemaName {
    SchemaName::new(name).unwrap()
}

fn by_id(stage: &Stage) -> Jobs<'_> {
    stage.client.jobs(Selection::ids([stage.job]))
}

fn of_queue() -> Selection {
    Selection::all().queue("q")
}

fn in_state(stage: &Stage, state: JobState) -> Jobs<'_> {
    stage.client.jobs(of_queue().state(state))
}

fn first_job() -> Selection {
    of_queue().contains("0")
}

async fn search(stage: &Stage) -> Result<(), awa::Error> {
    let tagged = Selection::all().state(JobState::Available).tag("red");
    stage.client.jobs(tagged).list(10).in_steps(HOUR).await?.advance().await
}

async fn has_key(stage: &Stage) -> Result<bool, awa::Error> {
    stage.client.has_unique_key(&stage.client.load(stage.job).await?.unwrap()).await
}

async fn hold(stage: &Stage) -> anyhow::Result<()> {
    let hold = stage.client.hold_pruning(HOUR).await?;
    // A primary answers after the same steps as a standby that has caught up, but with an error.
    let primary = hold.wait_for_standby(&stage.url, HOUR).await.unwrap_err();
    assert_eq!(primary.sqlstate().map(|state| state.code()), Some("55000"), "{primary}");
    Ok(hold.release().await?)
}

async fn start_and_stop(stage: &Stage) -> anyhow::Result<()> {
    idle_worker(&stage.client).start().await?.shutdown(HOUR).await?;
    Ok(())
}

fn listed(stage: &Stage) -> Result<awa::Installations, awa::Error> {
    awa::Installations::new().with("only", &stage.url, SCHEMA)
}

async fn start_and_stop_listed(stage: &Stage) -> anyhow::Result<()> {
    let all = awa::Installations::new().with_client("only", stage.client.clone())?;
    all.start(|client| idle_worker(&client)).await?.shutdown(HOUR).await?;
    Ok(())
}

async fn maintain(stage: &Stage) -> anyhow::Result<()> {
    MaintenanceService::start(stage.client.clone(), Maintenance::default()).shutdown().await;
    Ok(())
}

#[tokio::test]
#[ignore = "slow tier"]
async fn dropped_calls_leave_the_client_sound() {
    drop_all(COMMON).await;
}

mod slow {
    macro_rules! tests {
        ($($test:ident: $cases:ident,)+) => {$(
            #[tokio::test]
            #[ignore = "slow tier"]
            async fn $test() {
                super::drop_all(super::$cases).await;
            }
        )+};
    }

    tests! {
        dropped_enqueues_are_atomic: ENQUEUES,
        dropped_promise_calls_are_atomic: PROMISES,
        dropped_limit_calls_are_atomic: LIMITS,
        dropped_rate_calls_are_atomic: RATES,
        dropped_reads_change_nothing: READS,
        dropped_repairs_are_atomic: REPAIRS,
        dropped_setting_changes_are_atomic: SETTINGS,
        dropped_maintenance_is_atomic: RING,
        dropped_setup_calls_close_their_connections: INSTALLATION,
    }
}
