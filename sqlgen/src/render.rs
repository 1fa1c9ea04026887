//! Renders a step as its statement: one match arm per variant, so that a new step breaks the build here.

mod actions;
mod attempts;
mod carry;
mod deaths;
mod identity;
mod jobs;
mod keys;
mod leases;
mod limits;
mod locks;
mod promises;
mod requests;
mod schedules;
mod select;
pub(crate) mod single;
mod texts;
mod workers;
mod yielding;

use awa_core::flow::DUE_AHEAD_US;
use awa_core::limits::{
    DEAD_LETTER_DELTAS_MIN, ERRORS_KEPT_MAX, PRIORITY_MAX, PROMISES_KEPT_FOR, WAITING_CARRIED_MAX,
};
use awa_core::{Gate, QueueName, Ring, Slot, Span, Step};

pub(crate) use attempts::fence_key;
pub(crate) use jobs::enqueue_mixed;
use promises::{handle, ids};
use texts::sql;
pub(crate) use texts::{Text, Texts};

use crate::Statement;
use crate::encode::{Json, Values};

/// Smaller slots are counted about as quickly without a summary.
const SUMMARIZED_BLOCKS_MIN: i64 = 16;

/// The values of `$1`, `$2`, ...
macro_rules! values {
    ($($value:expr),*) => { $crate::encode::Values::default()$(.one($value))* };
}
use values;

#[allow(clippy::too_many_lines, reason = "one arm a step")]
pub(crate) fn render(sql: &Texts, step: &Step) -> Statement {
    match step {
        Step::LockRing { ring } => sql.bind(sql!(ring, "LockRing").of(*ring), values![]),
        Step::ObserveRing { ring } => sql.bind(sql!(ring, "ObserveRing").of(*ring), values![]),
        Step::LockSlot { ring, slot } => {
            sql.bind(sql!(ring, "LockSlot").of(*ring), values![slot.0])
        }
        Step::ExcludeWriters { timeout_ms, .. } => {
            locks::take(sql, sql!(ring, "ExcludeWriters"), step, *timeout_ms)
        }
        Step::Exclude { timeout_ms, .. } => {
            locks::take(sql, sql!(ring, "Exclude"), step, *timeout_ms)
        }
        Step::Probe { gate } => probe(sql, *gate),
        Step::CountClaims { slot } => sql.bind(sql!(ring, "CountClaims").in_slot(*slot), values![]),
        Step::MeasureWaiting { slot } => sql.plan_and_bind(
            sql!(ring, "MeasureWaiting").in_slot(*slot),
            values![WAITING_CARRIED_MAX + 1],
        ),
        Step::MeasureBacklog { slot } => {
            sql.plan_and_bind(sql!(ring, "MeasureBacklog").in_slot(*slot), values![None::<i64>])
        }
        Step::CountEvidence { slot } => {
            sql.plan_and_bind(sql!(ring, "CountEvidence").in_slot(*slot), values![])
        }
        Step::FindUnsummarized => {
            sql.bind(sql!(ring, "FindUnsummarized"), values![SUMMARIZED_BLOCKS_MIN])
        }
        Step::SummarizeSlot { slot } => {
            sql.plan_and_bind(sql!(ring, "SummarizeSlot").in_slot(*slot), values![])
        }
        Step::SurveyTerminal { slot, cutoff } => {
            let texts = [sql!(ring, "SurveyTerminal"), sql!(ring, "SurveyTerminalDeadLetter")];
            sql.plan_and_bind(of_history(*slot, texts), values![cutoff.map(|c| c.0)])
        }
        Step::CountDeadLetters { slot, cutoff } => {
            sql.plan_and_bind(sql!(ring, "CountDeadLetters").in_slot(*slot), values![cutoff.0])
        }
        Step::CarryFailures { from, to, cutoff, lanes, except } => {
            let values = values![cutoff.0, to.slot.0, to.generation.0];
            let values = values.many(lanes.iter().map(|lane| lane.0)).one(*except);
            sql.plan_and_bind(sql!(ring, "CarryFailures").in_slot(*from), values)
        }
        Step::SurveyNeeds { slot, cutoff } => {
            in_either_ring(sql, sql!(ring, "SurveyNeeds"), *slot, values![cutoff.map(|c| c.0)])
        }
        Step::CarryNeeded { from, to, cutoff, jobs } => {
            let values = values![cutoff.map(|c| c.0), to.slot.0, to.generation.0];
            let values = values.many(jobs.iter().map(|job| job.0));
            in_either_ring(sql, sql!(ring, "CarryNeeded"), *from, values)
        }
        Step::FoldDropped { slot, cutoff, needed, forgotten } => {
            let values = values![cutoff.map(|c| c.0)].many(needed.iter().map(|job| job.0));
            let values = values.many(forgotten.iter().map(|job| job.0));
            in_either_ring(sql, sql!(ring, "FoldDropped"), *slot, values)
        }
        Step::AwaitHolders { ring, slot, timeout_ms } => {
            locks::await_holders(sql, *ring, *slot, *timeout_ms)
        }
        Step::MeasureWaste { slot } => {
            sql.plan_and_bind(sql!(ring, "MeasureWaste").of(Ring::Queue).in_slot(*slot), values![])
        }
        Step::CarryWaiting { from, to } => sql.plan_and_bind(
            sql!(ring, "CarryWaiting").in_slot(*from),
            values![to.slot.0, to.generation.0],
        ),
        Step::MoveCompleted { from, limit } => {
            sql.plan_and_bind(sql!(ring, "MoveCompleted").in_slot(*from), values![*limit])
        }
        Step::FoldRollup { slot, cutoff } => {
            let texts = [sql!(ring, "FoldRollup"), sql!(ring, "FoldRollupDeadLetter")];
            sql.plan_and_bind(of_history(*slot, texts), values![cutoff.map(|c| c.0)])
        }
        Step::Truncate { ring, slot } => locks::truncate(sql, *ring, *slot),
        Step::MarkPruned { ring, slot } => {
            sql.bind(sql!(ring, "MarkPruned").of(*ring), values![slot.0])
        }
        Step::Rotate { ring, seal, open } => {
            let values = values![seal.slot.0, seal.generation.0, open.slot.0, open.generation.0];
            sql.bind(sql!(ring, "Rotate").of(*ring), values)
        }
        Step::ObserveLoads { ring: Ring::Queue, cutoff } => {
            sql.bind(sql!(ring, "ObserveLoads").of(Ring::Queue), values![cutoff.map(|c| c.0)])
        }
        Step::ObserveLoads { ring: ring @ (Ring::Lease | Ring::Claim), cutoff: _ } => {
            sql.bind(sql!(ring, "ObserveLoadsTransient").of(*ring), values![])
        }
        Step::ObserveLoads { ring: Ring::DeadLetter, cutoff: _ } => {
            sql.bind(sql!(ring, "ObserveLoadsDeadLetter").of(Ring::DeadLetter), values![])
        }
        Step::FindDeltas => sql.bind(sql!(ring, "FindDeltas"), values![DEAD_LETTER_DELTAS_MIN]),
        Step::ExcludeDeltas { timeout_ms, .. } => {
            locks::take(sql, sql!(ring, "ExcludeDeltas"), step, *timeout_ms)
        }
        Step::FoldDeltas { slot } => sql.bind(sql!(ring, "FoldDeltas").in_slot(*slot), values![]),
        Step::TruncateDeltas { slot } => locks::truncate_deltas(sql, *slot),
        Step::ExcludeCounters { timeout_ms } => {
            locks::take(sql, sql!(ring, "ExcludeCounters"), step, *timeout_ms)
        }
        Step::RebuildCounters => sql.plan_and_bind(sql!(ring, "RebuildCounters"), values![]),
        Step::SetTrust { trusted } => sql.bind(sql!(ring, "SetTrust"), values![*trusted]),
        Step::ReadCounts { queue } => sql.bind(sql!(ring, "ReadCounts"), values![queue.as_str()]),
        Step::ReadManyCounts { queues } => sql.bind(
            sql!(ring, "ReadManyCounts"),
            values![].many(queues.iter().map(QueueName::as_str)),
        ),
        Step::CountRestores => sql.bind(sql!(ring, "CountRestores"), values![]),
        Step::ReadPrunedFailed { queue } => {
            sql.plan_and_bind(sql!(ring, "ReadPrunedFailed"), values![queue.as_str()])
        }
        Step::DeclareQueue { queue, shards } => {
            sql.bind(sql!(enqueue, "DeclareQueue"), values![queue.as_str(), *shards, PRIORITY_MAX])
        }
        Step::FindLanes { queue } => sql.bind(sql!(enqueue, "FindLanes"), values![queue.as_str()]),
        Step::EnqueueReady { jobs } => jobs::enqueue_ready(sql, jobs),
        Step::ReadCursor => sql.bind(sql!(enqueue, "ReadCursor"), values![]),
        Step::CopyReady { to, jobs } => jobs::copy_ready(sql, *to, jobs),
        Step::EnqueueDeferred { jobs } => jobs::enqueue_deferred(sql, jobs),
        Step::EnqueueScheduled { jobs } => jobs::enqueue_scheduled(sql, jobs),
        Step::PromoteDue { limit } => {
            sql.plan_and_bind(sql!(enqueue, "PromoteDue"), values![*limit])
        }
        Step::ReadNextDue => sql.bind(sql!(enqueue, "ReadNextDue"), values![]),
        Step::Wake { lanes } => jobs::wake(sql, lanes),
        Step::WakeCommitted { waiting } => jobs::wake_committed(sql, waiting),
        Step::FindHolders { keys } => {
            sql.bind(sql!(keys, "FindHolders"), values![].many(keys.iter().copied()))
        }
        Step::TakeKeys { keys, wait_ms } => {
            let values = values![].many(keys.iter().copied());
            sql.bind(sql!(keys, "TakeKeys"), values.one(i64::from(*wait_ms)))
        }
        Step::EnqueueKeyed { jobs, token } => keys::enqueue_keyed(sql, jobs, token.as_ref()),
        Step::ReadToken { token } => sql.bind(sql!(keys, "ReadToken"), values![*token]),
        Step::EnqueueUnique { jobs, token, wait_ms, shares } => {
            keys::enqueue_unique(sql, jobs, token.as_ref(), (*wait_ms, *shares))
        }
        Step::AwaitProducers { key, job, wait_ms } => {
            sql.bind(sql!(keys, "AwaitProducers"), values![*key, job.0, i64::from(*wait_ms)])
        }
        Step::TakeTurn { key, of, replaced, wait_ms } => {
            let (slot, receipt) = (of.claim_slot.0, of.id().0);
            let values = values![*key, of.job.0, slot, receipt, *replaced, i64::from(*wait_ms)];
            sql.bind(sql!(keys, "TakeTurn"), values)
        }
        Step::FreeKeys { keys } => {
            sql.bind(sql!(keys, "FreeKeys"), Values::default().many(keys.iter().copied()))
        }
        Step::ForgetKeys { after, limit } => {
            sql.plan_and_bind(sql!(keys, "ForgetKeys"), values![*after, *limit])
        }
        Step::LockLane { lane } => sql.bind(sql!(claim, "LockLane"), values![lane.0]),
        Step::TryLane { lane } => sql.bind(sql!(claim, "TryLane"), values![lane.0]),
        Step::ReadPosition { lane } => sql.bind(sql!(claim, "ReadPosition"), values![lane.0]),
        Step::ClaimReady { lane, window, limit, bytes_max, deadline, worker } => {
            attempts::claim_ready(sql, *lane, window, (*limit, *bytes_max), *deadline, *worker)
        }
        Step::ReadOwnXid => sql.bind(sql!(claim, "ReadOwnXid"), values![]),
        Step::ConfirmClaim { history, expires } => {
            let history = history.map(awa_core::HistoryId::get);
            sql.bind(sql!(claim, "ConfirmClaim"), values![history, *expires])
        }
        Step::ReadHistory { creates } => sql.bind(sql!(claim, "ReadHistory"), values![*creates]),
        Step::PollOpen { lanes, open, sample_from } => {
            attempts::poll_open(sql, lanes, *open, *sample_from)
        }
        Step::CheckWork { from, within, promises } => {
            let from = (*from > awa_core::Instant::FIRST).then_some(*from);
            let values = values![].set("from", from).set("within_us", within.us());
            sql.bind(sql!(enqueue, "CheckWork"), values.set("promises", *promises))
        }
        Step::PromoteFrom { from, limit } => {
            let values = values![].set("from", *from).set("limit", *limit);
            sql.bind(sql!(enqueue, "PromoteFrom"), values)
        }
        Step::CheckWatches { on } => {
            let values = values![].set_all("jobs", on.iter().map(|job| job.0));
            sql.bind(sql!(workflow, "CheckWatches"), values)
        }
        Step::TakeWakeUpPage { limit } => {
            sql.bind(sql!(workflow, "TakeWakeUpPage"), values![].set("limit", *limit))
        }
        Step::CheckDue => sql.bind(sql!(enqueue, "CheckDue"), values![]),
        Step::CheckRescues { silent_after } => {
            sql.bind(sql!(worker, "CheckRescues"), values![].set("silent_us", silent_after.us()))
        }
        Step::CheckRings => sql.bind(sql!(ring, "CheckRings"), values![]),
        Step::PollLanes { lanes } => sql.bind(sql!(claim, "PollLanes"), attempts::polled(lanes)),
        Step::FailUnclaimable { lane, limit } => {
            let values = values![lane.0, i64::from(*limit), ERRORS_KEPT_MAX as i64];
            sql.bind(sql!(claim, "FailUnclaimable"), values)
        }
        Step::Fence { batches } => attempts::fence(sql, batches),
        Step::FenceAttempt { receipt, worker } => attempts::fence_attempt(sql, receipt, *worker),
        Step::FenceClaims { batches, claims } => identity::fence_claims(sql, batches, claims),
        Step::FenceClaimedAttempt { attempt, worker } => {
            identity::fence_attempt(sql, attempt, *worker)
        }
        Step::SaveClaimedProgress { worker, of } => identity::save_progress(sql, *worker, of),
        Step::FindLostClaims { claims } => identity::find_lost_claims(sql, claims),
        Step::FindOpenAttempts { worker } => {
            sql.plan_and_bind(sql!(attempt, "FindOpenAttempts"), values![worker.0])
        }
        Step::FindWorkerCancels { worker } => {
            sql.plan_and_bind(sql!(admin, "FindWorkerCancels"), values![worker.0])
        }
        Step::LeaveProgress { of } => {
            sql.plan_and_bind(sql!(attempt, "LeaveProgress"), workers::progress(of))
        }
        Step::LeaveLogs { of } => sql.bind(sql!(attempt, "LeaveLogs"), workers::texts(of)),
        Step::LeaveDoubts { of } => sql.bind(sql!(attempt, "LeaveDoubts"), workers::texts(of)),
        Step::LeaveDetails { of } => sql.bind(sql!(attempt, "LeaveDetails"), workers::texts(of)),
        Step::FindJobs { query, between, limit } => select::find_jobs(sql, query, *between, *limit),
        Step::WaitBriefly => sql.bind(sql!(installation, "WaitBriefly"), values![]),
        Step::CompleteCompact { receipts } => attempts::complete_compact(sql, receipts),
        Step::CloseAttempts { exits } => attempts::close_attempts(sql, exits),
        Step::HandBack { receipts } => attempts::hand_back(sql, receipts),
        Step::FindOverdue { limit, except } => {
            let except = except.iter().map(|claim| claim.0);
            sql.plan_and_bind(sql!(attempt, "FindOverdue"), values![*limit].many(except))
        }
        Step::MaterializeLease { receipt, span, state } => {
            leases::materialize(sql, receipt, *span, *state)
        }
        Step::ConfirmOverdue { receipts } => leases::confirm_overdue(sql, receipts),
        Step::FenceOpenReceipts { slot } => carry::fence_open(sql, *slot),
        Step::FindOpenReceipts { slot } => carry::find_open(sql, *slot),
        Step::CarryReceipts { from, to, receipts } => carry::receipts(sql, *from, *to, receipts),
        Step::Beat { process } => workers::beat(sql, process),
        Step::ReportAttempts { worker, report, span, of } => {
            workers::report_attempts(sql, (*worker, *report), *span, of)
        }
        Step::SampleActivity { idle } => workers::sample_activity(sql, *idle),
        Step::ReadTimes { within } => {
            sql.plan_and_bind(sql!(worker, "ReadTimes"), values![within.us()])
        }
        // Not prepared: that would come before `WaitBriefly`, and wait for a locked table for ever.
        Step::FindSilent { after } => {
            sql.plan_and_bind(sql!(worker, "FindSilent"), values![after.us()])
        }
        Step::DeclareLease { worker, lease } => {
            sql.bind(sql!(worker, "DeclareLease"), values![worker.0, lease.us()])
        }
        Step::ReadDeclaredLeases => {
            sql.plan_and_bind(sql!(worker, "ReadDeclaredLeases"), values![])
        }
        Step::ListWorkers => sql.bind(sql!(worker, "ListWorkers"), values![]),
        Step::FindAbandoned { worker, limit, except } => {
            workers::find_abandoned(sql, *worker, *limit, except)
        }
        Step::LockSilent { worker, beat_at } => {
            sql.bind(sql!(worker, "LockSilent"), values![worker.0, *beat_at])
        }
        Step::RemoveWorker { worker } => sql.bind(sql!(worker, "RemoveWorker"), values![worker.0]),
        Step::MarkStarted { worker, receipt } => deaths::mark_started(sql, *worker, receipt),
        Step::ClearStarted { worker, receipt } => deaths::clear_started(sql, *worker, receipt),
        Step::ReadDeaths { receipts } => deaths::read(sql, receipts),
        Step::RecordDeaths { of } => deaths::record(sql, of),
        Step::FindAttempt { job } => sql.bind(sql!(attempt, "FindAttempt"), values![job.0]),
        Step::RequestCancel { receipts, grace } => attempts::request_cancel(sql, receipts, *grace),
        // Not prepared, as `FindSilent`.
        Step::FindDueCancels { limit } => {
            sql.plan_and_bind(sql!(admin, "FindDueCancels"), values![*limit])
        }
        Step::RemoveCancels { receipts } => attempts::remove_cancels(sql, receipts),
        Step::FindCancels { receipts } => {
            sql.plan_and_bind(sql!(admin, "FindCancels"), attempts::runs(receipts))
        }
        Step::AppendRequests { asked } => requests::append(sql, asked),
        Step::FindRequests { of, after, limit } => requests::find(sql, of, *after, *limit),
        Step::SettleRequests { outcomes } => requests::settle(sql, outcomes),
        Step::ForgetRequests { after, limit } => {
            sql.plan_and_bind(sql!(admin, "ForgetRequests"), values![after.us(), *limit])
        }
        Step::ReadSchedules => sql.bind(sql!(schedule, "ReadSchedules"), values![]),
        Step::StoreSchedule { schedule } => schedules::store(sql, schedule),
        Step::ReadScheduleStatuses { name, outlines } => {
            let bytes_max = outlines.then_some(awa_core::limits::OUTLINE_BYTES_MAX as i64);
            sql.bind(sql!(schedule, "ReadScheduleStatuses"), values![name.as_deref(), bytes_max])
        }
        Step::StoreScheduleStatus { status } => schedules::store_status(sql, status),
        Step::MarkFiring { worker } => sql.bind(sql!(schedule, "MarkFiring"), values![worker.0]),
        Step::FindOpenLanes { queue } => {
            sql.bind(sql!(enqueue, "FindOpenLanes"), values![queue.as_str()])
        }
        Step::ReopenQueue { queue } => {
            sql.bind(sql!(admin, "ReopenQueue"), values![queue.as_str()])
        }
        Step::MarkRemoved { queue, finished } => schedules::mark_removed(sql, queue, *finished),
        Step::ReadRemovals => sql.bind(sql!(admin, "ReadRemovals"), values![]),
        Step::RemoveSchedule { name } => {
            sql.bind(sql!(schedule, "RemoveSchedule"), values![name.as_str()])
        }
        Step::PauseQueue { queue, until, by, reason } => {
            let values = values![paused(queue.as_ref()), *until, by.as_str(), reason.as_str()];
            sql.bind(sql!(admin, "PauseQueue"), values)
        }
        Step::PauseQueuesFor { by, pauses } => {
            let values = values![by.as_str()]
                .many(pauses.iter().map(|(queue, ..)| queue.as_str()))
                .many(pauses.iter().map(|(_, span, _)| span.us()))
                .many(pauses.iter().map(|(.., reason)| reason.as_str()));
            sql.plan_and_bind(sql!(admin, "PauseQueuesFor"), values)
        }
        Step::ResumeQueue { queue } => {
            sql.bind(sql!(admin, "ResumeQueue"), values![paused(queue.as_ref())])
        }
        Step::ReadPauses => sql.bind(sql!(admin, "ReadPauses"), values![]),
        Step::ListQueues { silent_after } => {
            sql.bind(sql!(admin, "ListQueues"), values![silent_after.us()])
        }
        Step::KeepDeadLetters { queue, on, completed } => {
            sql.bind(sql!(admin, "KeepDeadLetters"), values![queue.as_str(), *on, *completed])
        }
        Step::ReadRetention => sql.bind(sql!(ring, "ReadRetention"), values![]),
        Step::LockRetention { timeout_ms } => {
            locks::take(sql, sql!(ring, "LockRetention"), step, *timeout_ms)
        }
        Step::StoreRetention { dead_letters, span, only_raises } => {
            let jobs = if *dead_letters { "dead_letter" } else { "failed" };
            sql.bind(
                sql!(ring, "StoreRetention"),
                values![jobs, span.map(|s| s.us()), *only_raises],
            )
        }
        Step::RetainCompleted { span, only_raises } => {
            sql.bind(sql!(ring, "RetainCompleted"), values![span.map(|s| s.us()), *only_raises])
        }
        Step::RefreshActivity => sql.bind(sql!(worker, "RefreshActivity"), values![]),
        Step::FindReaders => sql.bind(sql!(ring, "FindReaders"), values![]),
        Step::ReadYields => sql.bind(sql!(ring, "ReadYields"), values![]),
        Step::StoreYields { state } => yielding::store(sql, state),
        Step::CountTruncation => sql.bind(sql!(ring, "CountTruncation"), values![]),
        Step::LocateJob { job } => sql.bind(sql!(admin, "LocateJob"), values![job.0]),
        Step::LocateReady { jobs } => sql.plan_and_bind(
            sql!(admin, "LocateReady"),
            values![].many(jobs.iter().map(|job| job.0)),
        ),
        Step::TombstoneReady { slot, lane, positions } => {
            let values = values![lane.0].many(positions.iter().map(|at| at.0));
            sql.bind(sql!(admin, "TombstoneReady").in_slot(*slot), values)
        }
        Step::CancelDeferred { job } => sql.bind(sql!(admin, "CancelDeferred"), values![job.0]),
        Step::PromoteJob { job } => sql.bind(sql!(admin, "PromoteJob"), values![job.0]),
        Step::ChangeDeferred { job, run_at, to } => {
            sql.bind(sql!(admin, "ChangeDeferred"), values![job.0, *run_at, to.map(|to| to.0)])
        }
        Step::MovePositions { from, to, positions } => {
            let lanes = values![].set("from", from.0).set("to", to.0);
            let positions = positions.iter().map(|position| position.0);
            sql.bind(sql!(admin, "MovePositions"), lanes.set_all("positions", positions))
        }
        Step::MatchTerminal { filter, after, limit } => {
            select::match_terminal(sql, filter, *after, *limit)
        }
        Step::RetryTerminal { rows, args, keyed } => {
            jobs::retry_terminal(sql, rows, args.as_deref(), *keyed)
        }
        Step::RetryMixed { rows, args } => jobs::retry_mixed(sql, rows, args.as_deref()),
        Step::SelectIds { filter, content } => select::select_ids(sql, filter, content),
        Step::ListDue { filter, content, after } => select::list_due(sql, filter, content, *after),
        Step::MatchEnded { jobs, until } => select::match_ended(sql, jobs, *until),
        Step::SurveyJobs { jobs } => sql.bind(sql!(admin, "SurveyJobs"), actions::jobs(jobs)),
        Step::ReadSuccesses { jobs, copies } => {
            sql.bind(sql!(admin, "ReadSuccesses"), actions::successes(jobs, *copies))
        }
        Step::FindLastingKeys { first, last, limit } => {
            sql.bind(sql!(keys, "FindLastingKeys"), actions::range(*first, *last, *limit))
        }
        Step::ReadCopiedKeys { keys } => {
            sql.bind(sql!(keys, "ReadCopiedKeys"), actions::keys(keys))
        }
        Step::LockCopiedKeys { keys } => {
            sql.bind(sql!(keys, "LockCopiedKeys"), actions::keys(keys))
        }
        Step::KeepTokens { tokens } => sql.bind(sql!(keys, "KeepTokens"), actions::tokens(tokens)),
        Step::SurveyKeys { jobs } => sql.bind(sql!(keys, "SurveyKeys"), actions::jobs(jobs)),
        Step::FindHooks { jobs, on_cancel } => {
            sql.bind(sql!(workflow, "FindHooks"), actions::jobs(jobs).set("on_cancel", *on_cancel))
        }
        Step::OpenRetry { selection, roots } => {
            sql.bind(sql!(workflow, "OpenRetry"), actions::roots(*selection, roots))
        }
        Step::ReadOpenRetries { selection, after, limit } => {
            let values = actions::page_of_roots(*selection, *after, *limit);
            sql.bind(sql!(workflow, "ReadOpenRetries"), values)
        }
        Step::CloseRetries { selection, roots } => {
            let values = actions::roots(*selection, roots).set("kept_us", PROMISES_KEPT_FOR.us());
            sql.bind(sql!(workflow, "CloseRetries"), values)
        }
        Step::MatchFailed { jobs, filter, after, limit } => {
            select::match_failed(sql, (jobs.as_deref(), filter), *after, *limit)
        }
        Step::MoveFailed { rows } => jobs::move_failed(sql, rows),
        Step::RetakeKeys { rows } => {
            sql.plan_and_bind(sql!(keys, "RetakeKeys"), jobs::references(rows))
        }
        Step::DiscardTerminal { rows } => {
            sql.plan_and_bind(sql!(admin, "DiscardTerminal"), jobs::references(rows))
        }
        Step::HideCompleted { slot, lane, lane_seq } => {
            sql.bind(sql!(admin, "HideCompleted").in_slot(*slot), values![lane.0, lane_seq.0])
        }
        Step::LoadJob { job } => sql.bind(sql!(admin, "LoadJob"), values![job.0]),
        Step::ListJobs { filter } => select::list_jobs(sql, filter),
        Step::SearchJobs { filter, content } => select::search_jobs(sql, filter, content),
        Step::AwaitStandby => sql.plan_and_bind(sql!(admin, "AwaitStandby"), values![]),
        Step::ReadLastId => sql.bind(sql!(admin, "ReadLastId"), values![]),
        Step::LimitTime { limit } => sql.bind(sql!(installation, "LimitTime"), values![limit.us()]),
        Step::PrepareLease => sql.script(sql!(attempt, "PrepareLease"), &[]),
        Step::TakeLease { holder, lease } => {
            sql.bind(sql!(worker, "TakeLease"), values![*holder, lease.us()])
        }
        Step::CheckLease { holder } => sql.bind(sql!(worker, "CheckLease"), values![*holder]),
        Step::ReadHome => sql.plan_and_bind(sql!(installation, "ReadHome"), values![]),
        Step::AcceptCopy => sql.plan_and_bind(sql!(installation, "AcceptCopy"), values![]),
        Step::ExpectCopies => sql.plan_and_bind(sql!(installation, "ExpectCopies"), values![]),
        Step::PrepareRepair => sql.script(sql!(installation, "PrepareRepair"), &[]),
        Step::FindBehind => sql.plan_and_bind(sql!(installation, "FindBehind"), values![]),
        Step::RealignSequences => {
            sql.plan_and_bind(sql!(installation, "RealignSequences"), values![])
        }
        Step::RestoreOpenSegment => {
            sql.plan_and_bind(sql!(installation, "RestoreOpenSegment"), values![])
        }
        Step::AdvanceSequences => {
            sql.plan_and_bind(sql!(installation, "AdvanceSequences"), values![])
        }
        Step::DrawWitness => sql.plan_and_bind(sql!(installation, "DrawWitness"), values![]),
        Step::CheckWitness { witness } => sql.plan_and_bind(
            sql!(installation, "CheckWitness"),
            values![witness.xid().0.cast_signed()],
        ),
        Step::FindPassedOver { slot } => {
            sql.across_slots(sql!(installation, "FindPassedOver"), *slot, values![])
        }
        Step::CheckPassedOver { slot, position } => {
            sql.across_slots(sql!(installation, "CheckPassedOver"), *slot, values![position.0])
        }
        Step::RequeuePassedOver { slot, lane } => {
            sql.across_slots(sql!(installation, "RequeuePassedOver"), *slot, values![lane.0])
        }
        Step::TrackJobs { tracking } => promises::track(sql, tracking),
        Step::SendSignal { token, value } => {
            sql.bind(sql!(workflow, "SendSignal"), handle(*token).one(Json(value)))
        }
        Step::HoldAttempt { receipt } => promises::hold(sql, receipt),
        Step::WritePromise { attempt, entry } => promises::write(sql, attempt, entry),
        Step::SettleJobs { settlements } => promises::settle(sql, settlements),
        Step::CancelBatch { batch, grace } => {
            sql.bind(sql!(workflow, "CancelBatch"), handle(*batch).one(grace.us()))
        }
        Step::StoreWatches { watches } => promises::store_watches(sql, watches),
        Step::AppendWakeUp { jobs } => sql.bind(sql!(workflow, "AppendWakeUp"), ids(jobs)),
        Step::ForgetSteps { job, from } => sql.plan_and_bind(
            sql!(workflow, "ForgetSteps"),
            values![job.0].many(from.iter().map(String::as_str)),
        ),
        Step::ReviseEntry { job, name, value } => {
            let entry = values![].set("job", job.0).set("name", name.as_str());
            sql.bind(sql!(workflow, "ReviseEntry"), entry.set("value", Json(value)))
        }
        Step::ForgetEntries { job, names } => sql.plan_and_bind(
            sql!(workflow, "ForgetEntries"),
            values![job.0].many(names.iter().map(String::as_str)),
        ),
        Step::ReadWaits { job } => sql.plan_and_bind(sql!(workflow, "ReadWaits"), values![job.0]),
        Step::ReadFailures { jobs } => sql.plan_and_bind(sql!(workflow, "ReadFailures"), ids(jobs)),
        Step::LockWatches { on, limit } => {
            sql.plan_and_bind(sql!(workflow, "LockWatches"), ids(on).one(*limit))
        }
        Step::FindOpenNeeds { after } => promises::find_open_needs(sql, after),
        Step::ResumeJobs { jobs } => promises::resume(sql, jobs),
        Step::DropWatches { jobs } => sql.plan_and_bind(sql!(workflow, "DropWatches"), ids(jobs)),
        Step::RestartTimer { job, name } => {
            let timer = values![].set("job", job.0).set("name", name.as_str());
            sql.plan_and_bind(sql!(workflow, "RestartTimer"), timer)
        }
        Step::PollHandles { handles } => {
            sql.bind(sql!(workflow, "PollHandles"), promises::handles(values![], handles))
        }
        Step::ReadHandles { handles } => {
            sql.bind(sql!(workflow, "ReadHandles"), promises::handles(values![], handles))
        }
        Step::ReadMembers { batch, after, limit } => {
            sql.bind(sql!(workflow, "ReadMembers"), handle(*batch).one(after.0).one(*limit))
        }
        Step::CountMembers { batch } => sql.bind(sql!(workflow, "CountMembers"), handle(*batch)),
        Step::ReadJournal { job, name } => promises::read_journal(sql, *job, name.as_deref()),
        Step::ReadParents { job, limit } => {
            sql.plan_and_bind(sql!(workflow, "ReadParents"), values![job.0, *limit])
        }
        Step::ReadDependants { job, limit } => {
            sql.plan_and_bind(sql!(workflow, "ReadDependants"), values![job.0, *limit])
        }
        Step::ReadAwaited { job } => {
            sql.plan_and_bind(sql!(workflow, "ReadAwaited"), values![job.0])
        }
        Step::LockDuePromises { limit } => {
            let values = values![*limit, PROMISES_KEPT_FOR.us()];
            sql.plan_and_bind(sql!(workflow, "LockDuePromises"), values)
        }
        Step::FindFailedNeeds { jobs } => {
            sql.plan_and_bind(sql!(workflow, "FindFailedNeeds"), ids(jobs))
        }
        Step::CancelDependants { jobs } => promises::cancel_dependants(sql, jobs),
        Step::RestoreDependants { jobs } => {
            sql.plan_and_bind(sql!(workflow, "RestoreDependants"), ids(jobs))
        }
        Step::PageNeeds { jobs, on_them, after, limit } => {
            promises::needs(sql, jobs, *on_them, *after, *limit)
        }
        Step::ReadRelatives { job, limit } => {
            sql.plan_and_bind(sql!(workflow, "ReadRelatives"), values![job.0, *limit])
        }
        Step::FindWorkflows { state, before, rows, limit } => {
            let values = values![state.as_str(), before.0, *rows, *limit];
            sql.plan_and_bind(sql!(workflow, "FindWorkflows"), values)
        }
        Step::DescribeJobs { jobs } => sql.plan_and_bind(sql!(workflow, "DescribeJobs"), ids(jobs)),
        Step::AdoptChild { parent, step, child, bond } => sql.plan_and_bind(
            sql!(workflow, "AdoptChild"),
            values![parent.0, child.0, bond.as_str(), step.as_str()],
        ),
        Step::CancelChildren { jobs } => {
            let values = ids(jobs).one(awa_core::limits::CHILD_GRACE.us());
            sql.plan_and_bind(sql!(workflow, "CancelChildren"), values)
        }
        Step::FindUnmarked { jobs } => {
            sql.plan_and_bind(sql!(workflow, "FindUnmarked"), promises::named_jobs(jobs))
        }
        Step::MarkDeliberate { jobs } => {
            sql.bind(sql!(workflow, "MarkDeliberate"), promises::named_jobs(jobs))
        }
        Step::FindDeliberate { jobs } => {
            sql.plan_and_bind(sql!(workflow, "FindDeliberate"), promises::named_jobs(jobs))
        }
        Step::FindHooked { jobs } => {
            sql.plan_and_bind(sql!(workflow, "FindHooked"), promises::named_jobs(jobs))
        }
        Step::MoveSleeps { jobs, to } => {
            sql.plan_and_bind(sql!(workflow, "MoveSleeps"), ids(jobs).one(*to))
        }
        Step::WriteSteps { steps } => promises::write_steps(sql, steps),
        Step::SetAttempts { jobs } => promises::set_attempts(sql, jobs),
        Step::RecountAttempts { jobs } => promises::recount_attempts(sql, jobs),
        Step::HoldAddress { job, signal, address } => sql
            .bind(sql!(workflow, "HoldAddress"), values![job.0, signal.as_str(), address.as_str()]),
        Step::SignalAddress { address, value } => {
            sql.bind(sql!(workflow, "SignalAddress"), values![address.as_str(), Json(value)])
        }
        Step::RegisterJob { job } => {
            let values = values![job.0, awa_core::limits::PROMISE_CHECKED_AFTER.us()];
            sql.bind(sql!(workflow, "RegisterJob"), values)
        }
        Step::ExpirePromises { jobs } => {
            sql.plan_and_bind(sql!(workflow, "ExpirePromises"), ids(jobs))
        }
        Step::PostponeReviews { until } => promises::postpone(sql, until),
        Step::SetLimits { queue, limits } => limits::set(sql, queue, limits.as_ref()),
        Step::LockLimits { queue } => limits::lock(sql, queue),
        Step::ReadDeclaredLimits { queue } => limits::read_declared(sql, queue),
        Step::StoreDeclaredLimits { queue, limits } => limits::store_declared(sql, queue, limits),
        Step::SetGroupLimit { queue, group, limit } => limits::set_group(sql, queue, group, *limit),
        Step::PauseGroup { queue, group, span } => sql.plan_and_bind(
            sql!(flow, "PauseGroup"),
            values![queue.as_str(), group.as_str(), span.map(Span::us)],
        ),
        Step::ResumeGroup { queue, group } => {
            sql.plan_and_bind(sql!(flow, "ResumeGroup"), values![queue.as_str(), group.as_str()])
        }
        Step::EndGroupPauses { queue, groups } => limits::end_pauses(sql, queue, groups),
        Step::PauseGroupsOf { attempts } => limits::pause_groups(sql, attempts),
        Step::LockLanes { queue } => sql.bind(sql!(claim, "LockLanes"), values![queue.as_str()]),
        Step::ReadFlow { queue } => sql.bind(sql!(flow, "ReadFlow"), values![queue.as_str()]),
        Step::FindWaiting { queue, window, rows } => {
            limits::find_waiting(sql, queue, window, *rows)
        }
        Step::ClaimWithinLimit { request } => limits::claim_within_limit(sql, request),
        Step::ClaimInPlace { jobs, settled, at, deadline, worker } => {
            limits::claim_in_place(sql, (jobs, *settled), (*at, *deadline, *worker))
        }
        Step::CountLines { queue, lines } => limits::count_lines(sql, queue, lines),
        Step::PollLimited { lanes } => {
            sql.bind(sql!(flow, "PollLimited"), attempts::polled(lanes).one(DUE_AHEAD_US))
        }
        Step::ListInLanes { queue, keys, after, limit } => {
            limits::list_in_lanes(sql, queue, keys, *after, *limit)
        }
        Step::ReadDeferredKeys { jobs, keys } => limits::deferred_keys(sql, jobs, keys),
        Step::FindOrdered { queue, keys } => limits::find_ordered(sql, queue, keys),
        Step::CheckAttempts { queue, receipts, from } => limits::check(sql, queue, receipts, *from),
        Step::FindRunning { queue, keys } => limits::find_running(sql, queue, keys),
        Step::FindParked { queue, keys, after } => limits::find_parked(sql, queue, keys, *after),
        Step::ListGroups { queue, from, limit } => {
            sql.bind(sql!(flow, "ListGroups"), values![queue.as_str(), from.as_str(), *limit])
        }
        Step::ListIdleGroups { queue, from, to, limit } => {
            sql.bind(sql!(flow, "ListIdleGroups"), values![queue.as_str(), *from, *to, *limit])
        }
        Step::ListOrders { queue, from, limit } => sql.bind(
            sql!(flow, "ListOrders"),
            values![queue.as_str(), &*from.group, &*from.name, *limit],
        ),
        Step::ReadGroups { queue, names, due, listed } => {
            limits::read_groups(sql, queue, names, (*due, *listed))
        }
        Step::ReadOrders { queue, keys } => limits::read_orders(sql, queue, keys),
        Step::ParkJobs { queue, jobs, spent_to } => limits::park(sql, queue, jobs, *spent_to),
        Step::ReparkJobs { jobs } => limits::repark(sql, jobs),
        Step::ServeJobs { queue, takes, spent_to, at, deadline, worker } => {
            limits::serve(sql, (queue, takes, *spent_to), (*at, *deadline, *worker))
        }
        Step::StoreFlow { changes } => limits::store(sql, changes),
        Step::ClearFlow { queue, removed_at } => sql.plan_and_bind(
            sql!(flow, "ClearFlow"),
            Values::default().set("queue", queue.as_str()).set("removed_at", *removed_at),
        ),
        Step::MoveParked { jobs } => limits::move_parked(sql, jobs),
        Step::ReadLimits => sql.plan_and_bind(sql!(flow, "ReadLimits"), values![]),
        Step::CountGroups { queue, limit } => {
            sql.plan_and_bind(sql!(flow, "CountGroups"), values![queue.as_str(), *limit])
        }
        Step::ReadParked { job } => sql.plan_and_bind(sql!(flow, "ReadParked"), values![job.0]),
    }
}

/// The text for a slot with history: the first one for jobs' own slots, the other for dead letters.
fn of_history(slot: Slot, [jobs, dead_letters]: [Text; 2]) -> Text {
    let text = if Ring::of_history(slot) == Ring::DeadLetter { dead_letters } else { jobs };
    text.in_slot(slot)
}

/// A statement about a slot with history. A slot of dead letters has no partitions for ready rows or compact successes, so the
/// leaves name their parent tables.
fn in_either_ring(sql: &Texts, text: Text, slot: Slot, values: Values) -> Statement {
    if Ring::of_history(slot) == Ring::DeadLetter {
        sql.across_slots(text, slot, values)
    } else {
        sql.plan_and_bind(text.in_slot(slot), values)
    }
}

/// The queue of a pause as it is stored: the pause of all queues has an empty name.
fn paused(queue: Option<&QueueName>) -> &str {
    queue.map_or("", QueueName::as_str)
}

fn probe(sql: &Texts, gate: Gate) -> Statement {
    let (text, values) = match gate {
        Gate::PendingReady(slot) => (sql!(ring, "ProbePendingReady").in_slot(slot), values![]),
        Gate::OpenReceipts(slot) => (sql!(ring, "ProbeOpenReceipts"), values![slot.0]),
        Gate::ActiveLeases(slot) => (sql!(ring, "ProbeActiveLeases"), values![slot.0]),
        Gate::OpenClaims(slot) => (sql!(ring, "ProbeOpenClaims").in_slot(slot), values![]),
        Gate::HeldLeases(slot) => (sql!(ring, "ProbeHeldLeases").in_slot(slot), values![]),
        Gate::PinnedHorizon => (sql!(ring, "ProbePinnedHorizon"), values![]),
    };
    sql.plan_and_bind(text, values)
}
