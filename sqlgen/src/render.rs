//! Renders a step as its statement: one match arm per variant, so that a new step breaks the build here.

mod attempts;
mod deaths;
mod identity;
mod jobs;
pub(crate) mod keys;
mod leases;
mod limits;
mod locks;
mod promises;
mod query;
mod rates;
mod requests;
mod schedules;
mod select;
pub(crate) mod single;
mod texts;
mod workers;
mod yielding;

use awa_core::flow::DUE_AHEAD_US;
use awa_core::limits::{
    DEAD_LETTER_DELTAS_MIN, ERRORS_KEPT_MAX, PRIORITY_MAX, PROMISES_KEPT_FOR, RECEIPTS_CARRIED_MAX,
    TOKEN_LASTS, WAITING_CARRIED_MAX,
};
use awa_core::promise::Handle;
use awa_core::{Gate, JobId, QueueName, RateName, Ring, Slot, Span, Step, Success};

pub(crate) use attempts::fence_key;
pub(crate) use jobs::enqueue_mixed;
use query::{Query, sql};
pub(crate) use texts::Texts;

use crate::Statement;
use crate::encode::Json;

/// Smaller slots are counted about as quickly without a summary.
const SUMMARIZED_BLOCKS_MIN: i64 = 16;

#[allow(clippy::too_many_lines, reason = "one arm a step")]
pub(crate) fn render(sql: &Texts, step: &Step) -> Statement {
    match step {
        Step::LockRing { ring } => sql.bind(sql!("ring/LockRing").of(*ring)),
        Step::ObserveRing { ring } => sql.bind(sql!("ring/ObserveRing").of(*ring)),
        Step::LockSlot { ring, slot } => sql.bind(sql!("ring/LockSlot", slot = slot.0).of(*ring)),
        Step::ExcludeWriters { timeout_ms, .. } => {
            locks::take(sql, sql!("ring/ExcludeWriters"), step, *timeout_ms)
        }
        Step::Exclude { timeout_ms, .. } => {
            locks::take(sql, sql!("ring/Exclude"), step, *timeout_ms)
        }
        Step::Probe { gate } => probe(sql, *gate),
        Step::CountClaims { slot } => sql.bind(sql!("ring/CountClaims").in_slot(*slot)),
        Step::MeasureWaiting { slot } => sql.plan_and_bind(
            sql!("ring/MeasureWaiting", limit = WAITING_CARRIED_MAX + 1).in_slot(*slot),
        ),
        Step::MeasureBacklog { slot } => {
            sql.plan_and_bind(sql!("ring/MeasureBacklog", limit = None::<i64>).in_slot(*slot))
        }
        Step::CountEvidence { slot } => {
            sql.plan_and_bind(sql!("ring/CountEvidence").in_slot(*slot))
        }
        Step::FindUnsummarized => {
            sql.bind(sql!("ring/FindUnsummarized", blocks_min = SUMMARIZED_BLOCKS_MIN))
        }
        Step::SummarizeSlot { slot } => {
            sql.plan_and_bind(sql!("ring/SummarizeSlot").in_slot(*slot))
        }
        Step::SurveyTerminal { slot, cutoff } => {
            let cutoff = cutoff.map(|c| c.0);
            let query = if Ring::of_history(*slot) == Ring::DeadLetter {
                sql!("ring/SurveyTerminalDeadLetter", cutoff = cutoff)
            } else {
                sql!("ring/SurveyTerminal", cutoff = cutoff)
            };
            sql.plan_and_bind(query.in_slot(*slot))
        }
        Step::CountDeadLetters { slot, cutoff } => {
            sql.plan_and_bind(sql!("ring/CountDeadLetters", cutoff = cutoff.0).in_slot(*slot))
        }
        Step::CarryFailures { from, to, cutoff, lanes, except } => sql.plan_and_bind(
            sql!(
                "ring/CarryFailures",
                cutoff = cutoff.0,
                to_slot = to.slot.0,
                to_generation = to.generation.0,
                lanes = lanes.iter().map(|lane| lane.0),
                except = *except
            )
            .in_slot(*from),
        ),
        Step::SurveyNeeds { slot, cutoff } => {
            in_either_ring(sql, sql!("ring/SurveyNeeds", cutoff = cutoff.map(|c| c.0)), *slot)
        }
        Step::CarryNeeded { from, to, cutoff, jobs } => in_either_ring(
            sql,
            sql!(
                "ring/CarryNeeded",
                cutoff = cutoff.map(|c| c.0),
                to_slot = to.slot.0,
                to_generation = to.generation.0,
                jobs = ids(jobs)
            ),
            *from,
        ),
        Step::FoldDropped { slot, cutoff, needed } => in_either_ring(
            sql,
            sql!("ring/FoldDropped", cutoff = cutoff.map(|c| c.0), needed = ids(needed)),
            *slot,
        ),
        Step::AwaitHolders { ring, slot, timeout_ms } => {
            locks::await_holders(sql, *ring, *slot, *timeout_ms)
        }
        Step::MeasureWaste { slot } => {
            sql.plan_and_bind(sql!("ring/MeasureWaste").of(Ring::Queue).in_slot(*slot))
        }
        Step::CarryWaiting { from, to } => sql.plan_and_bind(
            sql!("ring/CarryWaiting", to_slot = to.slot.0, to_generation = to.generation.0)
                .in_slot(*from),
        ),
        Step::MoveCompleted { from, limit } => {
            sql.plan_and_bind(sql!("ring/MoveCompleted", limit = *limit).in_slot(*from))
        }
        Step::FoldRollup { slot, cutoff } => {
            let cutoff = cutoff.map(|c| c.0);
            let query = if Ring::of_history(*slot) == Ring::DeadLetter {
                sql!("ring/FoldRollupDeadLetter", cutoff = cutoff)
            } else {
                sql!("ring/FoldRollup", cutoff = cutoff)
            };
            sql.plan_and_bind(query.in_slot(*slot))
        }
        Step::Truncate { ring, slot } => locks::truncate(sql, *ring, *slot),
        Step::MarkPruned { ring, slot } => {
            sql.bind(sql!("ring/MarkPruned", slot = slot.0).of(*ring))
        }
        Step::Rotate { ring, seal, open } => sql.bind(
            sql!(
                "ring/Rotate",
                seal_slot = seal.slot.0,
                seal_generation = seal.generation.0,
                open_slot = open.slot.0,
                open_generation = open.generation.0
            )
            .of(*ring),
        ),
        Step::ObserveLoads { ring: Ring::Queue, cutoff } => {
            sql.bind(sql!("ring/ObserveLoads", cutoff = cutoff.map(|c| c.0)).of(Ring::Queue))
        }
        Step::ObserveLoads { ring: ring @ (Ring::Lease | Ring::Claim), cutoff: _ } => {
            sql.bind(sql!("ring/ObserveLoadsTransient").of(*ring))
        }
        Step::ObserveLoads { ring: Ring::DeadLetter, cutoff: _ } => {
            sql.bind(sql!("ring/ObserveLoadsDeadLetter").of(Ring::DeadLetter))
        }
        Step::FindDeltas => sql.bind(sql!("ring/FindDeltas", deltas_min = DEAD_LETTER_DELTAS_MIN)),
        Step::ExcludeDeltas { timeout_ms, .. } => {
            locks::take(sql, sql!("ring/ExcludeDeltas"), step, *timeout_ms)
        }
        Step::FoldDeltas { slot } => sql.bind(sql!("ring/FoldDeltas").in_slot(*slot)),
        Step::TruncateDeltas { slot } => locks::truncate_deltas(sql, *slot),
        Step::ExcludeCounters { timeout_ms } => {
            locks::take(sql, sql!("ring/ExcludeCounters"), step, *timeout_ms)
        }
        Step::RebuildCounters => sql.plan_and_bind(sql!("ring/RebuildCounters")),
        Step::SetTrust { trusted } => sql.bind(sql!("ring/SetTrust", trusted = *trusted)),
        Step::ReadCounts { queue } => sql.bind(sql!("ring/ReadCounts", queue = queue.as_str())),
        Step::ReadManyCounts { queues } => {
            sql.bind(sql!("ring/ReadManyCounts", queues = queues.iter().map(QueueName::as_str)))
        }
        Step::CountRestores => sql.bind(sql!("ring/CountRestores")),
        Step::ReadPrunedFailed { queue } => {
            sql.plan_and_bind(sql!("ring/ReadPrunedFailed", queue = queue.as_str()))
        }
        Step::DeclareQueue { queue, shards } => sql.bind(sql!(
            "enqueue/DeclareQueue",
            queue = queue.as_str(),
            shards = *shards,
            last_priority = PRIORITY_MAX
        )),
        Step::FindLanes { queue } => sql.bind(sql!("enqueue/FindLanes", queue = queue.as_str())),
        Step::EnqueueReady { jobs } => jobs::enqueue_ready(sql, jobs),
        Step::ReadCursor => sql.bind(sql!("enqueue/ReadCursor")),
        Step::CopyReady { to, jobs } => jobs::copy_ready(sql, *to, jobs),
        Step::EnqueueDeferred { jobs } => jobs::enqueue_deferred(sql, jobs),
        Step::EnqueueScheduled { jobs } => jobs::enqueue_scheduled(sql, jobs),
        Step::PromoteDue { limit } => sql.plan_and_bind(sql!("enqueue/PromoteDue", limit = *limit)),
        Step::ReadNextDue => sql.bind(sql!("enqueue/ReadNextDue")),
        Step::Wake { lanes } => jobs::wake(sql, lanes),
        Step::WakeCommitted { waiting } => jobs::wake_committed(sql, waiting),
        Step::FindHolders { keys } => {
            sql.bind(sql!("keys/FindHolders", keys = keys.iter().copied()))
        }
        Step::TakeKeys { keys, wait_ms } => sql.bind(sql!(
            "keys/TakeKeys",
            keys = keys.iter().copied(),
            wait_ms = i64::from(*wait_ms)
        )),
        Step::EnqueueKeyed { jobs, token } => keys::enqueue_keyed(sql, jobs, token.as_ref()),
        Step::ReadToken { token } => sql.bind(sql!("keys/ReadToken", token = *token)),
        Step::EnqueueUnique { jobs, token, wait_ms, shares } => {
            keys::enqueue_unique(sql, jobs, token.as_ref(), (*wait_ms, *shares))
        }
        Step::AwaitProducers { key, job, wait_ms } => sql.bind(sql!(
            "keys/AwaitProducers",
            key = *key,
            job = job.0,
            wait_ms = i64::from(*wait_ms)
        )),
        Step::TakeTurn { key, of, replaced, wait_ms } => {
            let (slot, receipt) = (of.claim_slot.0, of.id().0);
            sql.bind(sql!(
                "keys/TakeTurn",
                key = *key,
                job = of.job.0,
                claim_slot = slot,
                receipt = receipt,
                replaced = *replaced,
                wait_ms = i64::from(*wait_ms)
            ))
        }
        Step::FreeKeys { keys } => sql.bind(sql!("keys/FreeKeys", keys = keys.iter().copied())),
        Step::ForgetKeys { after, limit } => {
            sql.plan_and_bind(sql!("keys/ForgetKeys", after = *after, limit = *limit))
        }
        Step::LockLane { lane } => sql.bind(sql!("claim/LockLane", lane = lane.0)),
        Step::TryLane { lane } => sql.bind(sql!("claim/TryLane", lane = lane.0)),
        Step::ReadPosition { lane } => sql.bind(sql!("claim/ReadPosition", lane = lane.0)),
        Step::ClaimReady { lane, window, limit, bytes_max, deadline, worker } => {
            attempts::claim_ready(sql, *lane, window, (*limit, *bytes_max), *deadline, *worker)
        }
        Step::ReadOwnXid => sql.bind(sql!("claim/ReadOwnXid")),
        Step::ConfirmClaim { history, expires } => {
            let history = history.map(awa_core::HistoryId::get);
            sql.bind(sql!("claim/ConfirmClaim", history = history, expires = *expires))
        }
        Step::ReadHistory { creates } => sql.bind(sql!("claim/ReadHistory", creates = *creates)),
        Step::PollOpen { lanes, open, sample_from } => {
            attempts::poll_open(sql, lanes, *open, *sample_from)
        }
        Step::CheckWork { from, within, promises } => {
            let from = (*from > awa_core::Instant::FIRST).then_some(*from);
            sql.bind(sql!(
                "enqueue/CheckWork",
                from = from,
                within_us = within.us(),
                promises = *promises
            ))
        }
        Step::PromoteFrom { from, limit } => {
            sql.bind(sql!("enqueue/PromoteFrom", from = *from, limit = *limit))
        }
        Step::CheckWatches { on } => sql.bind(sql!("workflow/CheckWatches", jobs = ids(on))),
        Step::TakeWakeUpPage { limit } => sql.bind(sql!("workflow/TakeWakeUpPage", limit = *limit)),
        Step::CheckDue => sql.bind(sql!("enqueue/CheckDue")),
        Step::CheckRescues { silent_after } => {
            sql.bind(sql!("worker/CheckRescues", silent_us = silent_after.us()))
        }
        Step::CheckRings => sql.bind(sql!("ring/CheckRings")),
        Step::PollLanes { lanes } => {
            sql.bind(sql!("claim/PollLanes", polled_lanes = attempts::polled(lanes)))
        }
        Step::FailUnclaimable { lane, limit } => sql.bind(sql!(
            "claim/FailUnclaimable",
            lane = lane.0,
            limit = i64::from(*limit),
            errors_kept = ERRORS_KEPT_MAX as i64
        )),
        Step::Fence { batches } => {
            sql.bind(sql!("attempt/Fence", keys = attempts::fence_keys(batches)))
        }
        Step::FenceAttempt { receipt, worker } => {
            sql.bind(attempts::fence_attempt(receipt, *worker).in_slot(receipt.claim_slot))
        }
        Step::FenceClaims { batches, claims } => identity::fence_claims(sql, batches, claims),
        Step::FenceClaimedAttempt { attempt, worker } => {
            identity::fence_attempt(sql, attempt, *worker)
        }
        Step::SaveClaimedProgress { worker, of } => identity::save_progress(sql, *worker, of),
        Step::FindLostClaims { claims } => identity::find_lost_claims(sql, claims),
        Step::FindOpenAttempts { worker } => {
            sql.plan_and_bind(sql!("attempt/FindOpenAttempts", worker = worker.0))
        }
        Step::FindWorkerCancels { worker } => {
            sql.plan_and_bind(sql!("admin/FindWorkerCancels", worker = worker.0))
        }
        Step::LeaveProgress { of } => {
            let progress =
                workers::progress(of.iter().map(|(attempt, value)| (attempt, value.as_deref())));
            sql.plan_and_bind(sql!("attempt/LeaveProgress", given_progress = progress))
        }
        Step::LeaveLogs { of } => sql.bind(sql!(
            "attempt/LeaveLogs",
            jobs = of.iter().map(|(attempt, _)| attempt.job.0),
            run_leases = of.iter().map(|(attempt, _)| attempt.run_lease.0),
            logs = of.iter().map(|(_, text)| text.as_str())
        )),
        Step::LeaveDoubts { of } => sql.bind(sql!(
            "attempt/LeaveDoubts",
            jobs = of.iter().map(|(attempt, _)| attempt.job.0),
            run_leases = of.iter().map(|(attempt, _)| attempt.run_lease.0),
            doubts = of.iter().map(|(_, text)| text.as_str())
        )),
        Step::LeaveDetails { of } => sql.bind(sql!(
            "attempt/LeaveDetails",
            jobs = of.iter().map(|(attempt, _)| attempt.job.0),
            run_leases = of.iter().map(|(attempt, _)| attempt.run_lease.0),
            details = of.iter().map(|(_, text)| text.as_str())
        )),
        Step::FindJobs { query, between, limit } => select::find_jobs(sql, query, *between, *limit),
        Step::WaitBriefly => sql.bind(sql!("installation/WaitBriefly")),
        Step::CompleteCompact { receipts } => attempts::complete_compact(sql, receipts),
        Step::CompleteWithResult { receipt, value } => {
            attempts::complete_with_result(sql, receipt, value.as_deref())
        }
        Step::CloseAttempts { exits } => attempts::close_attempts(sql, exits),
        Step::HandBack { receipts } => attempts::hand_back(sql, receipts),
        Step::FindOverdue { limit, except } => {
            let except = except.iter().map(|claim| claim.0);
            sql.plan_and_bind(sql!("attempt/FindOverdue", limit = *limit, except = except))
        }
        Step::MaterializeLease { receipt, span, state } => {
            leases::materialize(sql, receipt, *span, *state)
        }
        Step::ConfirmOverdue { receipts } => leases::confirm_overdue(sql, receipts),
        Step::FenceOpenReceipts { slot } => sql.plan_and_bind(
            sql!("ring/FenceOpenReceipts", receipts_max = RECEIPTS_CARRIED_MAX).in_slot(*slot),
        ),
        Step::FindOpenReceipts { slot } => sql.plan_and_bind(
            sql!("ring/FindOpenReceipts", receipts_max = RECEIPTS_CARRIED_MAX).in_slot(*slot),
        ),
        Step::CarryReceipts { from, to, receipts } => {
            let receipts = receipts.iter().map(|receipt| receipt.0);
            sql.plan_and_bind(
                sql!("ring/CarryReceipts", receipts = receipts, to_slot = to.0).in_slot(*from),
            )
        }
        Step::Beat { process } => workers::beat(sql, process),
        Step::ReportAttempts { worker, report, span, of } => {
            workers::report_attempts(sql, (*worker, *report), *span, of)
        }
        Step::SampleActivity { idle } => workers::sample_activity(sql, *idle),
        Step::CheckActivity { last } => {
            sql.bind(sql!("worker/CheckActivity", last = last.map(|it| it.0)))
        }
        Step::ReadTimes { within } => {
            sql.plan_and_bind(sql!("worker/ReadTimes", within_us = within.us()))
        }
        // Not prepared: that would come before `WaitBriefly`, and wait for a locked table for ever.
        Step::FindSilent { after } => {
            sql.plan_and_bind(sql!("worker/FindSilent", silent_us = after.us()))
        }
        Step::DeclareLease { worker, lease } => {
            sql.bind(sql!("worker/DeclareLease", worker = worker.0, lease_us = lease.us()))
        }
        Step::ReadDeclaredLeases => sql.plan_and_bind(sql!("worker/ReadDeclaredLeases")),
        Step::ListWorkers => sql.bind(sql!("worker/ListWorkers")),
        Step::FindAbandoned { worker, limit, except } => {
            workers::find_abandoned(sql, *worker, *limit, except)
        }
        Step::LockSilent { worker, beat_at } => {
            sql.bind(sql!("worker/LockSilent", worker = worker.0, beat_at = *beat_at))
        }
        Step::RemoveWorker { worker } => sql.bind(sql!("worker/RemoveWorker", worker = worker.0)),
        Step::MarkStarted { worker, receipt } => deaths::mark_started(sql, *worker, receipt),
        Step::ClearStarted { worker, receipt } => deaths::clear_started(sql, *worker, receipt),
        Step::ReadDeaths { receipts } => deaths::read(sql, receipts),
        Step::RecordDeaths { of } => deaths::record(sql, of),
        Step::FindAttempt { job } => sql.bind(sql!("attempt/FindAttempt", job = job.0)),
        Step::RequestCancel { receipts, grace } => attempts::request_cancel(sql, receipts, *grace),
        // Not prepared, as `FindSilent`.
        Step::FindDueCancels { limit } => {
            sql.plan_and_bind(sql!("admin/FindDueCancels", limit = *limit))
        }
        Step::RemoveCancels { receipts } => sql.plan_and_bind(sql!(
            "admin/RemoveCancels",
            jobs = receipts.iter().map(|receipt| receipt.job.0),
            run_leases = receipts.iter().map(|receipt| receipt.run_lease.0)
        )),
        Step::FindCancels { receipts } => sql.plan_and_bind(sql!(
            "admin/FindCancels",
            jobs = receipts.iter().map(|receipt| receipt.job.0),
            run_leases = receipts.iter().map(|receipt| receipt.run_lease.0)
        )),
        Step::AppendRequests { asked } => requests::append(sql, asked),
        Step::FindRequests { of, after, limit } => requests::find(sql, of, *after, *limit),
        Step::SettleRequests { outcomes } => requests::settle(sql, outcomes),
        Step::ForgetRequests { after, limit } => {
            sql.plan_and_bind(sql!("admin/ForgetRequests", kept_us = after.us(), limit = *limit))
        }
        Step::ReadSchedules { name, outlines } => {
            let bytes_max = outlines.then_some(awa_core::limits::OUTLINE_BYTES_MAX as i64);
            sql.bind(sql!("schedule/ReadSchedules", name = name.as_deref(), bytes_max = bytes_max))
        }
        Step::StoreSchedule { status } => schedules::store(sql, status),
        Step::MarkFiring { worker } => sql.bind(sql!("schedule/MarkFiring", worker = worker.0)),
        Step::FindOpenLanes { queue } => {
            sql.bind(sql!("enqueue/FindOpenLanes", queue = queue.as_str()))
        }
        Step::ReopenQueue { queue } => sql.bind(sql!("admin/ReopenQueue", queue = queue.as_str())),
        Step::MarkRemoved { queue, finished } => {
            sql.bind(sql!("admin/MarkRemoved", queue = queue.as_str(), finished = *finished))
        }
        Step::ReadRemovals => sql.bind(sql!("admin/ReadRemovals")),
        Step::RemoveSchedule { name } => {
            sql.bind(sql!("schedule/RemoveSchedule", name = name.as_str()))
        }
        Step::PauseQueue { queue, until, by, reason } => sql.bind(sql!(
            "admin/PauseQueue",
            queue = paused(queue.as_ref()),
            until = *until,
            by = by.as_str(),
            reason = reason.as_str()
        )),
        Step::PauseQueuesFor { by, pauses } => sql.plan_and_bind(sql!(
            "admin/PauseQueuesFor",
            by = by.as_str(),
            queues = pauses.iter().map(|(queue, ..)| queue.as_str()),
            spans_us = pauses.iter().map(|(_, span, _)| span.us()),
            reasons = pauses.iter().map(|(.., reason)| reason.as_str())
        )),
        Step::ResumeQueue { queue } => {
            sql.bind(sql!("admin/ResumeQueue", queue = paused(queue.as_ref())))
        }
        Step::ReadPauses => sql.bind(sql!("admin/ReadPauses")),
        Step::ListQueues { silent_after } => {
            sql.bind(sql!("admin/ListQueues", silent_us = silent_after.us()))
        }
        Step::KeepDeadLetters { queue, on, completed } => sql.bind(sql!(
            "admin/KeepDeadLetters",
            queue = queue.as_str(),
            keeps = *on,
            completed = *completed
        )),
        Step::ReadRetention => sql.bind(sql!("ring/ReadRetention")),
        Step::LockRetention { timeout_ms } => {
            locks::take(sql, sql!("ring/LockRetention"), step, *timeout_ms)
        }
        Step::StoreRetention { dead_letters, span, only_raises } => {
            let jobs = if *dead_letters { "dead_letter" } else { "failed" };
            sql.bind(sql!(
                "ring/StoreRetention",
                jobs = jobs,
                span_us = span.map(|s| s.us()),
                only_raises = *only_raises
            ))
        }
        Step::RetainCompleted { span, only_raises } => sql.bind(sql!(
            "ring/RetainCompleted",
            span_us = span.map(|s| s.us()),
            only_raises = *only_raises
        )),
        Step::RefreshActivity => sql.bind(sql!("worker/RefreshActivity")),
        Step::FindReaders => sql.bind(sql!("ring/FindReaders")),
        Step::ReadYields => sql.bind(sql!("ring/ReadYields")),
        Step::StoreYields { state } => yielding::store(sql, state),
        Step::CountTruncation => sql.bind(sql!("ring/CountTruncation")),
        Step::LocateJob { job } => sql.bind(sql!("admin/LocateJob", job = job.0)),
        Step::LocateReady { jobs } => {
            sql.plan_and_bind(sql!("admin/LocateReady", jobs = ids(jobs)))
        }
        Step::TombstoneReady { slot, lane, positions } => sql.bind(
            sql!(
                "admin/TombstoneReady",
                lane = lane.0,
                positions = positions.iter().map(|at| at.0)
            )
            .in_slot(*slot),
        ),
        Step::CancelDeferred { job } => sql.bind(sql!("admin/CancelDeferred", job = job.0)),
        Step::PromoteJob { job } => sql.bind(sql!("admin/PromoteJob", job = job.0)),
        Step::ChangeDeferred { job, run_at, to } => sql.bind(sql!(
            "admin/ChangeDeferred",
            job = job.0,
            run_at = *run_at,
            lane = to.map(|to| to.0)
        )),
        Step::MovePositions { from, to, positions } => {
            let positions = positions.iter().map(|position| position.0);
            sql.bind(sql!("admin/MovePositions", from = from.0, to = to.0, positions = positions))
        }
        Step::MatchTerminal { filter, after, limit } => {
            select::match_terminal(sql, filter, *after, *limit)
        }
        Step::RetryTerminal { rows, args, keyed } => {
            jobs::retry_terminal(sql, rows, args.as_deref(), *keyed)
        }
        Step::RetryMixed { rows, args } => jobs::retry_mixed(sql, rows, args.as_deref()),
        Step::SelectKept { filter, content, undecided } => {
            select::select_kept(sql, filter, content, *undecided)
        }
        Step::SelectIds { filter, also, content } => select::select_ids(sql, filter, also, content),
        Step::ListDue { filter, content, after } => select::list_due(sql, filter, content, *after),
        Step::MatchEnded { jobs, until } => select::match_ended(sql, jobs, *until),
        Step::SurveyJobs { jobs } => sql.bind(sql!("admin/SurveyJobs", jobs = ids(jobs))),
        Step::ReadSuccesses { jobs, copies } => sql.bind(sql!(
            "admin/ReadSuccesses",
            jobs = ids(jobs),
            members = Success::COPIED,
            copies = *copies
        )),
        Step::FindLastingKeys { first, last, limit } => {
            sql.bind(sql!("keys/FindLastingKeys", first = first.0, last = last.0, limit = *limit))
        }
        Step::ReadCopiedKeys { keys } => sql.bind(sql!(
            "keys/ReadCopiedKeys",
            jobs = keys.iter().map(|(job, _)| job.0),
            keys = keys.iter().map(|(_, key)| *key)
        )),
        Step::LockCopiedKeys { keys } => sql.bind(sql!(
            "keys/LockCopiedKeys",
            jobs = keys.iter().map(|(job, _)| job.0),
            keys = keys.iter().map(|(_, key)| *key)
        )),
        Step::KeepTokens { tokens } => sql.bind(sql!(
            "keys/KeepTokens",
            jobs = tokens.iter().map(|(job, _)| job.0),
            keys = tokens.iter().map(|(_, key)| *key),
            token_us = Span::from(TOKEN_LASTS).us()
        )),
        Step::SurveyKeys { jobs } => sql.bind(sql!("keys/SurveyKeys", jobs = ids(jobs))),
        Step::DropHooks { jobs } => sql.bind(sql!("workflow/DropHooks", jobs = ids(jobs))),
        Step::FindHooks { jobs, on_cancel } => {
            sql.bind(sql!("workflow/FindHooks", jobs = ids(jobs), on_cancel = *on_cancel))
        }
        Step::OpenRetry { selection, roots } => {
            sql.bind(sql!("workflow/OpenRetry", selection = *selection, roots = ids(roots)))
        }
        Step::ReadOpenRetries { selection, after, limit } => sql.bind(sql!(
            "workflow/ReadOpenRetries",
            selection = *selection,
            after = after.0,
            limit = *limit,
            kept_us = PROMISES_KEPT_FOR.us()
        )),
        Step::CloseRetries { selection, roots } => sql.bind(sql!(
            "workflow/CloseRetries",
            selection = *selection,
            roots = ids(roots),
            kept_us = PROMISES_KEPT_FOR.us()
        )),
        Step::MatchFailed { jobs, filter, after, limit } => {
            select::match_failed(sql, (jobs.as_deref(), filter), *after, *limit)
        }
        Step::MoveFailed { rows } => jobs::move_failed(sql, rows),
        Step::RetakeKeys { rows } => {
            sql.plan_and_bind(sql!("keys/RetakeKeys", wanted_rows = jobs::references(rows)))
        }
        Step::DiscardTerminal { rows } => {
            sql.plan_and_bind(sql!("admin/DiscardTerminal", wanted_rows = jobs::references(rows)))
        }
        Step::HideCompleted { slot, positions } => sql.bind(
            sql!(
                "admin/HideCompleted",
                lanes = positions.iter().map(|(lane, _)| lane.0),
                positions = positions.iter().map(|(_, at)| at.0)
            )
            .in_slot(*slot),
        ),
        Step::ScrubRemains { jobs } => sql.bind(sql!("admin/ScrubRemains", jobs = ids(jobs))),
        Step::LoadJob { job } => sql.bind(sql!("admin/LoadJob", job = job.0)),
        Step::ListJobs { filter } => select::list_jobs(sql, filter),
        Step::SearchJobs { filter, also, content } => {
            select::search_jobs(sql, filter, also, content)
        }
        Step::AwaitStandby => sql.plan_and_bind(sql!("admin/AwaitStandby")),
        Step::ReadLastId => sql.bind(sql!("admin/ReadLastId")),
        Step::LimitTime { limit } => {
            sql.bind(sql!("installation/LimitTime", limit_us = limit.us()))
        }
        Step::PrepareLease => sql.script(sql!("attempt/PrepareLease"), &[]),
        Step::TakeLease { holder, lease } => {
            sql.bind(sql!("worker/TakeLease", holder = *holder, lease_us = lease.us()))
        }
        Step::CheckLease { holder } => sql.bind(sql!("worker/CheckLease", holder = *holder)),
        Step::ReadHome => sql.plan_and_bind(sql!("installation/ReadHome")),
        Step::AcceptCopy => sql.plan_and_bind(sql!("installation/AcceptCopy")),
        Step::ExpectCopies => sql.plan_and_bind(sql!("installation/ExpectCopies")),
        Step::PrepareRepair => sql.script(sql!("installation/PrepareRepair"), &[]),
        Step::FindBehind => sql.plan_and_bind(sql!("installation/FindBehind")),
        Step::RealignSequences => sql.plan_and_bind(sql!("installation/RealignSequences")),
        Step::RestoreOpenSegment => sql.plan_and_bind(sql!("installation/RestoreOpenSegment")),
        Step::AdvanceSequences => sql.plan_and_bind(sql!("installation/AdvanceSequences")),
        Step::DrawWitness => sql.plan_and_bind(sql!("installation/DrawWitness")),
        Step::CheckWitness { witness } => sql.plan_and_bind(sql!(
            "installation/CheckWitness",
            witness = witness.xid().0.cast_signed()
        )),
        Step::FindPassedOver { slot } => {
            sql.across_slots(sql!("installation/FindPassedOver"), *slot)
        }
        Step::CheckPassedOver { slot, position } => {
            sql.across_slots(sql!("installation/CheckPassedOver", position = position.0), *slot)
        }
        Step::RequeuePassedOver { slot, lane } => {
            sql.across_slots(sql!("installation/RequeuePassedOver", lane = lane.0), *slot)
        }
        Step::TrackJobs { tracking } => promises::track(sql, tracking),
        Step::SendSignal { token, value } => {
            sql.bind(sql!("workflow/SendSignal", token = token.to_string(), value = Json(value)))
        }
        Step::HoldAttempt { receipt } => promises::hold(sql, receipt),
        Step::WritePromise { attempt, entry } => promises::write(sql, attempt, entry),
        Step::SettleJobs { settlements } => promises::settle(sql, settlements),
        Step::CancelBatch { batch, grace } => {
            sql.bind(sql!("workflow/CancelBatch", batch = batch.to_string(), grace_us = grace.us()))
        }
        Step::StoreWatches { watches } => promises::store_watches(sql, watches),
        Step::AppendWakeUp { jobs } => sql.bind(sql!("workflow/AppendWakeUp", jobs = ids(jobs))),
        Step::ForgetSteps { job, from } => sql.plan_and_bind(sql!(
            "workflow/ForgetSteps",
            job = job.0,
            names = from.iter().map(String::as_str)
        )),
        Step::ReviseEntry { job, name, value } => sql.bind(sql!(
            "workflow/ReviseEntry",
            job = job.0,
            name = name.as_str(),
            value = Json(value)
        )),
        Step::ForgetEntries { job, names } => sql.plan_and_bind(sql!(
            "workflow/ForgetEntries",
            job = job.0,
            names = names.iter().map(String::as_str)
        )),
        Step::ReadWaits { job } => sql.plan_and_bind(sql!("workflow/ReadWaits", job = job.0)),
        Step::ReadFailures { jobs } => {
            sql.plan_and_bind(sql!("workflow/ReadFailures", jobs = ids(jobs)))
        }
        Step::LockWatches { on, limit } => {
            sql.plan_and_bind(sql!("workflow/LockWatches", jobs = ids(on), limit = *limit))
        }
        Step::FindOpenNeeds { after } => sql.plan_and_bind(sql!(
            "workflow/FindOpenNeeds",
            jobs = after.iter().map(|(job, _)| job.0),
            after = after.iter().map(|(_, need)| need.0)
        )),
        Step::ResumeJobs { jobs } => sql.plan_and_bind(sql!(
            "workflow/ResumeJobs",
            jobs = jobs.iter().map(|(job, _)| job.0),
            run_leases = jobs.iter().map(|(_, lease)| lease.0)
        )),
        Step::DropWatches { jobs } => {
            sql.plan_and_bind(sql!("workflow/DropWatches", jobs = ids(jobs)))
        }
        Step::RestartTimer { job, name } => {
            sql.plan_and_bind(sql!("workflow/RestartTimer", job = job.0, name = name.as_str()))
        }
        Step::PollHandles { handles } => {
            sql.bind(sql!("workflow/PollHandles", handles = handles.iter().map(Handle::to_string)))
        }
        Step::ReadHandles { handles } => {
            sql.bind(sql!("workflow/ReadHandles", handles = handles.iter().map(Handle::to_string)))
        }
        Step::ReadMembers { batch, after, limit } => sql.bind(sql!(
            "workflow/ReadMembers",
            batch = batch.to_string(),
            after = after.0,
            limit = *limit
        )),
        Step::CountMembers { batch } => {
            sql.bind(sql!("workflow/CountMembers", batch = batch.to_string()))
        }
        Step::ReadJournal { job, name } => promises::read_journal(sql, *job, name.as_deref()),
        Step::ReadParents { job, limit } => {
            sql.plan_and_bind(sql!("workflow/ReadParents", job = job.0, limit = *limit))
        }
        Step::ReadDependants { job, limit } => {
            sql.plan_and_bind(sql!("workflow/ReadDependants", job = job.0, limit = *limit))
        }
        Step::ReadAwaited { job } => sql.plan_and_bind(sql!("workflow/ReadAwaited", job = job.0)),
        Step::LockDuePromises { limit } => sql.plan_and_bind(sql!(
            "workflow/LockDuePromises",
            limit = *limit,
            kept_us = PROMISES_KEPT_FOR.us()
        )),
        Step::FindFailedNeeds { jobs } => {
            sql.plan_and_bind(sql!("workflow/FindFailedNeeds", jobs = ids(jobs)))
        }
        Step::CancelDependants { jobs } => promises::cancel_dependants(sql, jobs),
        Step::RestoreDependants { jobs } => {
            sql.plan_and_bind(sql!("workflow/RestoreDependants", jobs = ids(jobs)))
        }
        Step::PageNeeds { jobs, on_them, after, limit } => {
            promises::needs(sql, jobs, *on_them, *after, *limit)
        }
        Step::ReadRelatives { job, limit } => {
            sql.plan_and_bind(sql!("workflow/ReadRelatives", job = job.0, limit = *limit))
        }
        Step::FindWorkflows { state, before, rows, limit } => sql.plan_and_bind(sql!(
            "workflow/FindWorkflows",
            state = state.as_str(),
            before = before.0,
            rows = *rows,
            limit = *limit
        )),
        Step::DescribeJobs { jobs } => {
            sql.plan_and_bind(sql!("workflow/DescribeJobs", jobs = ids(jobs)))
        }
        Step::AdoptChild { parent, step, child, bond } => sql.plan_and_bind(sql!(
            "workflow/AdoptChild",
            parent = parent.0,
            child = child.0,
            bond = bond.as_str(),
            step = step.as_str()
        )),
        Step::CancelChildren { jobs } => sql.plan_and_bind(sql!(
            "workflow/CancelChildren",
            jobs = ids(jobs),
            grace_us = awa_core::limits::CHILD_GRACE.us()
        )),
        Step::FindUnmarked { jobs } => {
            sql.plan_and_bind(sql!("workflow/FindUnmarked", jobs = ids(jobs)))
        }
        Step::MarkDeliberate { jobs } => {
            sql.bind(sql!("workflow/MarkDeliberate", jobs = ids(jobs)))
        }
        Step::FindDeliberate { jobs } => {
            sql.plan_and_bind(sql!("workflow/FindDeliberate", jobs = ids(jobs)))
        }
        Step::FindHooked { jobs } => {
            sql.plan_and_bind(sql!("workflow/FindHooked", jobs = ids(jobs)))
        }
        Step::MoveSleeps { jobs, to } => {
            sql.plan_and_bind(sql!("workflow/MoveSleeps", jobs = ids(jobs), to = *to))
        }
        Step::WriteSteps { steps } => promises::write_steps(sql, steps),
        Step::SetAttempts { jobs } => sql.plan_and_bind(sql!(
            "workflow/SetAttempts",
            jobs = jobs.iter().map(|(job, _)| job.0),
            attempts = jobs.iter().map(|(_, used)| i64::from(used.0))
        )),
        Step::RecountAttempts { jobs } => sql.plan_and_bind(sql!(
            "attempt/RecountAttempts",
            jobs = jobs.iter().map(|(job, _)| job.0),
            attempts = jobs.iter().map(|(_, used)| i64::from(used.0))
        )),
        Step::HoldAddress { job, signal, address } => sql.bind(sql!(
            "workflow/HoldAddress",
            job = job.0,
            signal = signal.as_str(),
            address = address.as_str()
        )),
        Step::SignalAddress { address, value } => sql.bind(sql!(
            "workflow/SignalAddress",
            address = address.as_str(),
            value = Json(value)
        )),
        Step::SendMessage { to, id, value } => promises::send_message(sql, to, id, value),
        Step::OpenMailbox { job, mailbox } => {
            sql.plan_and_bind(sql!("workflow/OpenMailbox", job = job.0, mailbox = mailbox.as_str()))
        }
        Step::ReceiveMessage { job, mailbox, name, after } => sql.bind(sql!(
            "workflow/ReceiveMessage",
            job = job.0,
            mailbox = mailbox.as_str(),
            name = name.as_str(),
            after = *after
        )),
        Step::CloseMailbox { job, mailbox } => sql.plan_and_bind(sql!(
            "workflow/CloseMailbox",
            job = job.0,
            mailbox = mailbox.as_str()
        )),
        Step::ReadMessages { job, mailbox, after } => sql.plan_and_bind(sql!(
            "workflow/ReadMessages",
            job = job.0,
            mailbox = mailbox.as_str(),
            after = *after
        )),
        Step::RegisterJob { job } => sql.bind(sql!(
            "workflow/RegisterJob",
            job = job.0,
            review_us = awa_core::limits::PROMISE_CHECKED_AFTER.us()
        )),
        Step::ExpirePromises { jobs } => {
            sql.plan_and_bind(sql!("workflow/ExpirePromises", jobs = ids(jobs)))
        }
        Step::PostponeReviews { until } => sql.plan_and_bind(sql!(
            "workflow/PostponeReviews",
            jobs = until.iter().map(|(job, _)| job.0),
            until = until.iter().map(|(_, at)| *at)
        )),
        Step::ReadRates { name } => {
            sql.plan_and_bind(sql!("rates/ReadRates", name = name.as_ref().map(RateName::as_str)))
        }
        Step::SetRate { name, rate } => rates::set(sql, name, *rate),
        Step::MarkRateDeclared { name } => {
            sql.plan_and_bind(sql!("rates/MarkRateDeclared", name = name.as_str()))
        }
        Step::RemoveRate { name } => {
            sql.plan_and_bind(sql!("rates/RemoveRate", name = name.as_str()))
        }
        Step::ReserveRate { name, cost, max_wait } => rates::reserve(sql, name, *cost, *max_wait),
        Step::SetLimits { queue, limits } => limits::set(sql, queue, limits.as_ref()),
        Step::LockLimits { queue } => {
            sql.plan_and_bind(sql!("flow/LockLimits", queue = queue.as_str()))
        }
        Step::ReadDeclaredLimits { queue } => {
            sql.plan_and_bind(sql!("flow/ReadDeclaredLimits", queue = queue.as_str()))
        }
        Step::StoreDeclaredLimits { queue, limits } => {
            sql.plan_and_bind(limits::settings(queue, limits))
        }
        Step::SetGroupLimit { queue, group, limit } => limits::set_group(sql, queue, group, *limit),
        Step::PauseGroup { queue, group, span } => sql.plan_and_bind(sql!(
            "flow/PauseGroup",
            queue = queue.as_str(),
            group = group.as_str(),
            span_us = span.map(Span::us)
        )),
        Step::ResumeGroup { queue, group } => sql.plan_and_bind(sql!(
            "flow/ResumeGroup",
            queue = queue.as_str(),
            group = group.as_str()
        )),
        Step::PauseKey { queue, group, key } => sql.plan_and_bind(sql!(
            "flow/PauseKey",
            queue = queue.as_str(),
            key = key.as_str(),
            group = group.as_deref()
        )),
        Step::ResumeKey { queue, group, key } => sql.plan_and_bind(sql!(
            "flow/ResumeKey",
            queue = queue.as_str(),
            key = key.as_str(),
            group = group.as_deref()
        )),
        Step::ListHalts { queue, limit } => {
            sql.plan_and_bind(sql!("flow/ListHalts", queue = queue.as_str(), limit = *limit))
        }
        Step::EndHalts { queue, heads } => limits::end_halts(sql, queue, heads),
        Step::EndGroupPauses { queue, groups } => limits::end_pauses(sql, queue, groups),
        Step::PauseGroupsOf { attempts } => limits::pause_groups(sql, attempts),
        Step::LockLanes { queue } => sql.bind(sql!("claim/LockLanes", queue = queue.as_str())),
        Step::ReadFlow { queue } => sql.bind(sql!("flow/ReadFlow", queue = queue.as_str())),
        Step::FindWaiting { queue, window, rows, past_burst } => {
            limits::find_waiting(sql, queue, window, *rows, *past_burst)
        }
        Step::ClaimInPlace { jobs, settled, at, deadline, worker } => {
            limits::claim_in_place(sql, (jobs, *settled), (*at, *deadline, *worker))
        }
        Step::PollLimited { lanes } => sql.bind(sql!(
            "flow/PollLimited",
            polled_lanes = attempts::polled(lanes),
            ahead_us = DUE_AHEAD_US
        )),
        Step::ListInLanes { queue, keys, after, limit } => {
            limits::list_in_lanes(sql, queue, keys, *after, *limit)
        }
        Step::ReadDeferredKeys { jobs, keys } => limits::deferred_keys(sql, jobs, keys),
        Step::FindOrdered { queue, keys } => limits::find_ordered(sql, queue, keys),
        Step::CheckAttempts { queue, receipts, from } => limits::check(sql, queue, receipts, *from),
        Step::FindRunning { queue, keys } => limits::find_running(sql, queue, keys),
        Step::FindParked { queue, keys, after } => limits::find_parked(sql, queue, keys, *after),
        Step::ListGroups { queue, from, limit } => sql.bind(sql!(
            "flow/ListGroups",
            queue = queue.as_str(),
            from = from.as_str(),
            limit = *limit
        )),
        Step::ListIdleGroups { queue, from, to, limit } => sql.bind(sql!(
            "flow/ListIdleGroups",
            queue = queue.as_str(),
            from = *from,
            to = *to,
            limit = *limit
        )),
        Step::ListOrders { queue, from, limit } => sql.bind(sql!(
            "flow/ListOrders",
            queue = queue.as_str(),
            from_group = &*from.group,
            from_order = &*from.name,
            limit = *limit
        )),
        Step::ReadGroups { queue, names, listed, rows } => {
            limits::read_groups(sql, queue, names.as_deref(), (*listed, *rows))
        }
        Step::ReadOrders { queue, keys } => limits::read_orders(sql, queue, keys.as_deref()),
        Step::ParkJobs { queue, jobs, spent_to } => limits::park(sql, queue, jobs, *spent_to),
        Step::ReparkJobs { jobs } => limits::repark(sql, jobs),
        Step::ServeJobs { queue, jobs, spent_to, at, deadline, worker } => {
            limits::serve(sql, (queue, jobs, *spent_to), (*at, *deadline, *worker))
        }
        Step::StoreFlow { changes } => limits::store(sql, changes),
        Step::ClearFlow { queue, removed_at } => sql.plan_and_bind(sql!(
            "flow/ClearFlow",
            queue = queue.as_str(),
            removed_at = *removed_at
        )),
        Step::MoveParked { jobs } => limits::move_parked(sql, jobs),
        Step::ReadLimits => sql.plan_and_bind(sql!("flow/ReadLimits")),
        Step::CountGroups { queue, limit } => {
            sql.plan_and_bind(sql!("flow/CountGroups", queue = queue.as_str(), limit = *limit))
        }
        Step::ReadParked { job } => sql.plan_and_bind(sql!("flow/ReadParked", job = job.0)),
    }
}

fn ids(jobs: &[JobId]) -> impl Iterator<Item = i64> {
    jobs.iter().map(|job| job.0)
}

/// A statement about a slot with history. A slot of dead letters has no partitions for ready rows or compact successes, so the
/// leaves name their parent tables.
fn in_either_ring(sql: &Texts, query: Query, slot: Slot) -> Statement {
    if Ring::of_history(slot) == Ring::DeadLetter {
        sql.across_slots(query, slot)
    } else {
        sql.plan_and_bind(query.in_slot(slot))
    }
}

/// The queue of a pause as it is stored: the pause of all queues has an empty name.
fn paused(queue: Option<&QueueName>) -> &str {
    queue.map_or("", QueueName::as_str)
}

fn probe(sql: &Texts, gate: Gate) -> Statement {
    sql.plan_and_bind(match gate {
        Gate::PendingReady(slot) => sql!("ring/ProbePendingReady").in_slot(slot),
        Gate::OpenReceipts(slot) => sql!("ring/ProbeOpenReceipts", slot = slot.0),
        Gate::ActiveLeases(slot) => sql!("ring/ProbeActiveLeases", slot = slot.0),
        Gate::OpenClaims(slot) => sql!("ring/ProbeOpenClaims").in_slot(slot),
        Gate::HeldLeases(slot) => sql!("ring/ProbeHeldLeases").in_slot(slot),
        Gate::PinnedHorizon => sql!("ring/ProbePinnedHorizon"),
    })
}
