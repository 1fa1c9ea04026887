//! Runs each step by its model.

use awa_core::mailbox::Recipient;
use awa_core::{Reply, Ring, Step};

use super::{Done, SessionId, World};

impl World {
    #[allow(clippy::too_many_lines, reason = "one arm a step")]
    pub(super) fn run(&mut self, s: SessionId, step: &Step) -> Done<Reply> {
        self.usable(s);
        self.keep_snapshot(s);
        match step {
            Step::LockRing { ring } => self.lock_ring(s, *ring),
            Step::ObserveRing { ring } => Ok(self.observe_ring(s, *ring)),
            Step::LockSlot { ring, slot } => self.lock_slot(s, *ring, *slot),
            Step::ExcludeWriters { .. } => self.exclude(s, step),
            Step::Exclude { .. } => self.exclude(s, step),
            Step::Probe { gate } => self.probe(s, *gate),
            Step::CountClaims { slot } => self.count_claims(s, *slot),
            Step::MeasureWaiting { slot } => self.measure_waiting(s, *slot),
            Step::MeasureBacklog { slot } => self.measure_backlog(s, *slot, usize::MAX),
            Step::CountEvidence { slot } => self.count_evidence(s, *slot),
            Step::FindUnsummarized => self.find_unsummarized(s),
            Step::SummarizeSlot { slot } => self.summarize_slot(s, *slot),
            Step::SurveyTerminal { slot, cutoff } => self.survey(s, *slot, *cutoff),
            Step::CarryFailures { from, to, cutoff, lanes, except } => {
                let route = |lane| (lanes.contains(&lane) != *except).then_some(*to);
                self.carry_recent(s, (*from, *cutoff), &[*to], &route)
            }
            Step::SurveyNeeds { slot, cutoff } => self.survey_needs(s, *slot, *cutoff),
            Step::CarryNeeded { from, to, cutoff, jobs } => {
                self.carry_needed(s, (*from, *cutoff), *to, jobs)
            }
            Step::FoldDropped { slot, cutoff, needed } => {
                self.fold_rollup(s, *slot, *cutoff, needed)
            }
            Step::CountDeadLetters { slot, cutoff } => self.count_dead_letters(s, *slot, *cutoff),
            Step::AwaitHolders { ring, slot, .. } => self.await_holders(s, *ring, *slot),
            Step::MeasureWaste { slot } => Ok(self.measure_waste(s, *slot)),
            Step::MoveCompleted { from, limit } => self.move_completed(s, *from, *limit),
            Step::CarryWaiting { from, to } => self.carry_waiting(s, *from, *to),
            Step::FoldRollup { slot, cutoff } => self.fold_rollup(s, *slot, *cutoff, &[]),
            Step::Truncate { ring, slot } => self.truncate(s, *ring, *slot),
            Step::MarkPruned { ring, slot } => self.mark_pruned(s, *ring, *slot),
            Step::Rotate { ring, seal, open } => self.rotate(s, *ring, *seal, *open),
            Step::ObserveLoads { ring, cutoff } => self.observe_loads(s, *ring, *cutoff),
            Step::FindDeltas => self.find_deltas(s),
            Step::ExcludeDeltas { .. } => self.exclude(s, step),
            Step::FoldDeltas { slot } => self.fold_deltas(s, *slot),
            Step::TruncateDeltas { slot } => self.truncate_deltas(s, *slot),
            Step::ExcludeCounters { .. } => self.exclude(s, step),
            Step::RebuildCounters => self.rebuild_counters(s),
            Step::SetTrust { trusted } => self.set_trust(s, *trusted),
            Step::ReadCounts { queue } => self.read_counts(s, queue),
            Step::ReadManyCounts { queues } => self.read_many_counts(s, queues),
            Step::CountRestores => Ok(self.count_restores(s)),
            Step::ReadPrunedFailed { queue } => Ok(self.read_pruned_failed(s, queue)),
            Step::DeclareQueue { queue, shards } => self.declare_queue(s, queue, *shards),
            Step::FindLanes { queue } => Ok(Reply::LanesFound(self.lanes_of(&self.view(s), queue))),
            Step::EnqueueReady { jobs } => self.enqueue_ready(s, jobs),
            Step::ReadCursor => Ok(Reply::CursorRead(self.open(&self.view(s), Ring::Queue))),
            Step::CopyReady { to, jobs } => {
                let jobs = jobs.iter().map(|job| (job, None));
                self.enqueue(s, Some(*to), jobs).map(|ids| Reply::Copied(ids.len() as u64))
            }
            Step::EnqueueDeferred { jobs } => self.enqueue_deferred(s, jobs),
            Step::EnqueueScheduled { jobs } => self.enqueue_scheduled(s, jobs),
            Step::PromoteDue { limit } => self.promote(s, awa_core::Instant::FIRST, *limit),
            Step::PromoteFrom { from, limit } => self.promote_from(s, *from, *limit),
            Step::CheckWork { from, within, promises } => {
                Ok(self.check_work(s, *from, *within, *promises))
            }
            Step::ReadNextDue => Ok(self.next_due(s)),
            Step::Wake { lanes: _ } => Ok(Reply::Woken),
            Step::WakeCommitted { waiting } => Ok(self.still_open(waiting)),
            Step::FindHolders { keys } => self.find_holders(s, keys),
            Step::TakeKeys { keys, wait_ms: _ } => {
                self.take_keys(s, keys, true).map(Reply::HoldersFound)
            }
            Step::EnqueueUnique { jobs, token, wait_ms, shares } => self
                .enqueue_unique(s, jobs, token.as_ref(), *wait_ms, *shares)
                .map(Reply::UniqueEnqueued),
            Step::AwaitProducers { key, job, wait_ms: _ } => self.await_producers(s, *key, *job),
            Step::EnqueueKeyed { jobs, token } => self.enqueue_keyed(s, jobs, token.as_ref()),
            Step::ReadToken { token } => Ok(self.read_token(s, *token)),
            Step::TakeTurn { key, of, replaced, wait_ms: _ } => {
                self.take_turn(s, *key, of, *replaced)
            }
            Step::FreeKeys { keys } => self.free_keys(s, keys),
            Step::ForgetKeys { after, limit } => self.forget_keys(s, *after, *limit),
            Step::LockLane { lane } => self.lock_lane(s, *lane),
            Step::TryLane { lane } => Ok(self.try_lane(s, *lane)),
            Step::ReadPosition { lane } => Ok(self.read_position(s, *lane)),
            Step::ClaimReady { lane, window, limit, bytes_max, deadline, worker } => {
                self.claim(s, (*lane, window), (*limit, *bytes_max), *deadline, *worker)
            }
            Step::ReadOwnXid => Ok(Reply::OwnXid(self.own_xid(s))),
            Step::ConfirmClaim { history, expires } => self.confirm_claim(*history, *expires),
            Step::ReadHistory { creates } => Ok(self.read_history(s, *creates)),
            Step::PollOpen { lanes, open, sample_from } => {
                self.poll_open(s, lanes, *open, *sample_from)
            }
            Step::CheckDue => Ok(self.next_due(s)),
            Step::CheckRescues { silent_after } => self.check_rescues(s, *silent_after),
            Step::CheckRings => Ok(self.check_rings(s)),
            Step::PollLanes { lanes } => self.poll(s, lanes),
            Step::FailUnclaimable { lane, limit } => self.fail_unclaimable(s, *lane, *limit),
            Step::Fence { batches } => self.fence(s, batches),
            Step::FenceAttempt { receipt, worker } => self.fence_attempt(s, receipt, *worker),
            Step::FenceClaims { batches, claims } => self.fence_claims(s, batches, claims),
            Step::FenceClaimedAttempt { attempt, worker } => {
                self.fence_claimed_attempt(s, attempt, *worker)
            }
            Step::SaveClaimedProgress { worker, of } => self.save_claimed_progress(s, *worker, of),
            Step::FindLostClaims { claims } => self.find_lost_claims(s, claims),
            Step::FindOpenAttempts { worker } => self.find_open_attempts(s, *worker),
            Step::FindWorkerCancels { worker } => self.find_worker_cancels(s, *worker),
            Step::LeaveDetails { of } => Ok(self.leave_details(s, of)),
            Step::LeaveDoubts { of } => Ok(self.leave_doubts(s, of)),
            Step::LeaveLogs { of } => Ok(self.leave_logs(s, of)),
            Step::FindJobs { query, between, limit } => self.find_jobs(s, query, *between, *limit),
            Step::LeaveProgress { of } => Ok(self.leave_progress(s, of)),
            Step::WaitBriefly => Ok(self.wait_briefly(s)),
            Step::LimitTime { .. } => Ok(Reply::Marked),
            Step::AwaitStandby => Ok(Reply::Executed),
            Step::MaterializeLease { receipt, span, state } => {
                self.materialize_lease(s, receipt, *span, *state)
            }
            Step::ConfirmOverdue { receipts } => self.confirm_overdue(s, receipts),
            Step::ReadLastId => Ok(Reply::LastIdRead(awa_core::JobId(self.last_position))),
            Step::CompleteCompact { receipts } => self.complete_compact(s, receipts),
            Step::CompleteWithResult { receipt, value } => {
                self.complete_with_result(s, receipt, value.clone())
            }
            Step::CloseAttempts { exits } => self.close_attempts(s, exits),
            Step::HandBack { receipts } => self.hand_back(s, receipts),
            Step::FindOverdue { limit, except } => self.find_overdue(s, *limit, except),
            Step::Beat { process } => self.beat(s, process),
            Step::ReportAttempts { worker, report, span, of } => {
                let (times, outcomes) = of.iter().cloned().unzip();
                self.report_times(s, (*worker, *report), times, (*span, outcomes))
            }
            Step::SampleActivity { .. } => self.sample_activity(s),
            Step::CheckActivity { last } => Ok(self.check_activity(s, *last)),
            Step::ReadTimes { within } => Ok(self.read_times(s, *within)),
            Step::DeclareLease { worker, lease } => self.declare_lease(s, *worker, *lease),
            Step::ReadDeclaredLeases => Ok(Reply::DeclaredLeasesRead(
                self.declared_leases(&self.view(s)).into_iter().collect(),
            )),
            Step::FindSilent { after } => Ok(self.find_silent(s, *after)),
            Step::ListWorkers => Ok(self.list_workers(s)),
            Step::FindAbandoned { worker, limit, except } => {
                self.find_abandoned(s, *worker, *limit, except)
            }
            Step::LockSilent { worker, beat_at } => self.lock_silent(s, *worker, *beat_at),
            Step::RemoveWorker { worker } => self.remove_worker(s, *worker),
            Step::MarkStarted { worker, receipt } => Ok(self.mark_started(s, *worker, receipt)),
            Step::ClearStarted { worker, receipt } => Ok(self.clear_started(s, *worker, receipt)),
            Step::ReadDeaths { receipts } => self.read_deaths(s, receipts),
            Step::RecordDeaths { of } => self.record_deaths(s, of),
            Step::FindAttempt { job } => self.find_attempt(s, *job),
            Step::RequestCancel { receipts, grace } => self.request_cancel(s, receipts, *grace),
            Step::FindDueCancels { limit } => Ok(self.find_due_cancels(s, *limit)),
            Step::RemoveCancels { receipts } => self.remove_cancels(s, receipts),
            Step::FindCancels { receipts } => Ok(self.find_cancels(s, receipts)),
            Step::AppendRequests { asked } => Ok(self.append_requests(s, asked)),
            Step::FindRequests { of, after, limit } => {
                Ok(self.find_requests(s, of, (*after, *limit)))
            }
            Step::SettleRequests { outcomes } => self.settle_requests(s, outcomes),
            Step::ForgetRequests { after, limit } => Ok(self.forget_requests(s, *after, *limit)),
            Step::ReadSchedules { name, outlines } => {
                Ok(self.read_schedules(s, name.as_deref(), *outlines))
            }
            Step::StoreSchedule { status } => self.store_schedule(s, status),
            Step::MarkFiring { worker } => self.mark_firing(s, *worker),
            Step::RemoveSchedule { name } => self.remove_schedule(s, name),
            Step::PauseQueue { queue, until, by, reason } => {
                self.pause(s, (queue, *until), (by, reason))
            }
            Step::PauseQueuesFor { by, pauses } => self.pause_for(s, by, pauses),
            Step::ResumeQueue { queue } => self.resume(s, queue),
            Step::ReadPauses => Ok(self.read_pauses(s)),
            Step::ListQueues { silent_after } => self.list_queues(s, *silent_after),
            Step::KeepDeadLetters { queue, on, completed } => {
                Ok(self.keep_dead_letters(s, queue, *on, *completed))
            }
            Step::ReadRetention => Ok(self.read_retention(s)),
            Step::LockRetention { .. } => self.lock_retention(s, step),
            Step::StoreRetention { dead_letters, span, only_raises } => {
                let jobs = if *dead_letters { "dead_letter" } else { "failed" };
                Ok(self.store_retention(s, jobs, *span, *only_raises))
            }
            Step::RetainCompleted { span, only_raises } => {
                Ok(self.retain_completed(s, *span, *only_raises))
            }
            Step::RefreshActivity => Ok(Reply::Marked),
            Step::FindReaders => Ok(self.find_readers(s)),
            Step::ReadYields => Ok(self.read_yields(s)),
            Step::StoreYields { state } => self.store_yields(s, *state),
            Step::CountTruncation => self.count_truncation(s),
            Step::LocateJob { job } => self.locate(s, *job),
            Step::LocateReady { jobs } => self.locate_ready(s, jobs),
            Step::TombstoneReady { slot, lane, positions } => {
                self.tombstone(s, *slot, *lane, positions)
            }
            Step::CancelDeferred { job } => self.cancel_deferred(s, *job, None),
            Step::PromoteJob { job } => self.promote_job(s, *job),
            Step::ChangeDeferred { job, run_at, to } => self.change_deferred(s, *job, *run_at, *to),
            Step::MovePositions { from, to, positions } => {
                self.move_positions(s, (*from, *to), positions)
            }
            Step::MatchTerminal { filter, after, limit } => {
                self.match_terminal(s, filter, *after, *limit)
            }
            Step::RetryTerminal { rows, args, keyed } => {
                self.retry_terminal(s, rows, args.as_deref(), Some(*keyed))
            }
            Step::RetryMixed { rows, args } => self.retry_terminal(s, rows, args.as_deref(), None),
            Step::MatchFailed { jobs, filter, after, limit } => {
                self.match_failed(s, (jobs.as_deref(), filter), *after, *limit)
            }
            Step::MoveFailed { rows } => self.move_failed(s, rows),
            Step::RetakeKeys { rows } => self.retake_keys(s, rows),
            Step::DiscardTerminal { rows } => self.discard_terminal(s, rows),
            Step::HideCompleted { slot, positions } => self.hide(s, *slot, positions),
            Step::ScrubRemains { jobs } => self.scrub_remains(s, jobs),
            Step::LoadJob { job } => self.load(s, *job),
            Step::SearchJobs { filter, also, content } => self.search(s, filter, also, content),
            Step::SelectKept { filter, content, undecided } => {
                self.select_kept(s, filter, content, *undecided)
            }
            Step::SelectIds { filter, also, content } => self.select_ids(s, filter, also, content),
            Step::ListDue { filter, content, after } => self.list_due(s, (filter, content), *after),
            Step::MatchEnded { jobs, until } => self.match_ended(s, jobs, *until),
            Step::SurveyJobs { jobs } => self.survey_jobs(s, jobs),
            Step::ReadSuccesses { jobs, copies } => self.read_successes(s, jobs, *copies),
            Step::FindLastingKeys { first, last, limit } => {
                Ok(self.find_lasting_keys(s, *first..=*last, *limit))
            }
            Step::ReadCopiedKeys { keys } => self.read_copied_keys(s, keys),
            Step::LockCopiedKeys { keys } => self.lock_copied_keys(s, keys),
            Step::KeepTokens { tokens } => Ok(self.keep_tokens(s, tokens)),
            Step::SurveyKeys { jobs } => self.survey_keys(s, jobs),
            Step::DropHooks { jobs } => Ok(self.drop_hooks(s, jobs)),
            Step::FindHooks { jobs, on_cancel } => Ok(self.find_hooks(s, jobs, *on_cancel)),
            Step::OpenRetry { selection, roots } => Ok(self.open_retry(s, *selection, roots)),
            Step::ReadOpenRetries { selection, after, limit } => {
                Ok(self.read_open_retries(s, *selection, *after, *limit))
            }
            Step::CloseRetries { selection, roots } => self.close_retries(s, *selection, roots),
            Step::ListJobs { filter } => self.list(s, filter),
            Step::PrepareLease | Step::PrepareRepair => Ok(Reply::Executed),
            Step::TakeLease { holder, lease } => self.take_lease(s, *holder, *lease),
            Step::CheckLease { holder } => Ok(self.check_lease(s, *holder)),
            Step::ReadHome => Ok(Reply::HomeRead(self.home(&self.view(s)))),
            Step::AcceptCopy => Ok(self.accept_copy(s)),
            Step::ExpectCopies => Ok(self.expect_copies(s)),
            Step::FindBehind => self.find_behind(s, false),
            Step::RealignSequences => self.realign_sequences(s),
            Step::RestoreOpenSegment => Ok(self.restore_open_segment(s)),
            Step::AdvanceSequences => self.find_behind(s, true),
            Step::DrawWitness => Ok(self.draw_witness(s)),
            Step::CheckWitness { witness } => Ok(self.check_witness(s, *witness)),
            Step::FindPassedOver { slot } => self.find_passed_over(s, *slot),
            Step::CheckPassedOver { slot, position } => self.check_passed_over(s, *slot, *position),
            Step::RequeuePassedOver { slot, lane } => self.requeue_passed_over(s, *slot, *lane),
            Step::TrackJobs { tracking } => self.track_jobs(s, tracking).map(Reply::JobsTracked),
            Step::SendSignal { token, value } => {
                self.send_signal(s, &Recipient::Token(*token), value)
            }
            Step::HoldAttempt { receipt } => self.hold_attempt(s, receipt),
            Step::WritePromise { attempt, entry } => {
                self.write_promise(s, attempt, entry).map(Reply::PromiseWritten)
            }
            Step::SettleJobs { settlements } => {
                self.settle_jobs(s, settlements)?;
                for receipt in settlements.iter().filter_map(|it| it.receipt) {
                    self.store_terms_of(s, &receipt);
                }
                Ok(Reply::Executed)
            }
            Step::CancelBatch { batch, grace } => self.cancel_batch(s, *batch, *grace),
            Step::StoreWatches { watches } => self.store_watches(s, watches),
            Step::AppendWakeUp { jobs } => Ok(self.append_wake_up(s, jobs)),
            Step::TakeWakeUpPage { limit } => {
                let (jobs, is_full) = self.take_wake_ups(s, *limit)?;
                Ok(Reply::WakeUpsTaken { jobs, is_full })
            }
            Step::CheckWatches { on } => Ok(self.check_watches(s, on)),
            Step::ReadWaits { job } => Ok(self.read_waits(s, *job)),
            Step::ReadFailures { jobs } => Ok(self.read_failures(s, jobs)),
            Step::ReviseEntry { job, name, value } => self.revise_entry(s, *job, name, value),
            Step::ForgetEntries { job, names } => self.forget_entries(s, *job, names),
            Step::ForgetSteps { job, from } => self.forget_steps(s, *job, from),
            Step::FindFailedNeeds { jobs } => Ok(self.find_failed_needs(s, jobs)),
            Step::CancelDependants { jobs } => self.cancel_dependants(s, jobs),
            Step::RestoreDependants { jobs } => self.restore_dependants(s, jobs),
            Step::PageNeeds { jobs, on_them, after, limit } => {
                Ok(self.read_needs(s, jobs, *on_them, *after, *limit))
            }
            Step::ReadRelatives { job, limit } => Ok(self.read_relatives(s, *job, *limit)),
            Step::FindWorkflows { state, before, rows, limit } => {
                self.find_workflows(s, *state, (*before, *rows), *limit)
            }
            Step::DescribeJobs { jobs } => self.describe_jobs(s, jobs),
            Step::MoveSleeps { jobs, to } => self.move_sleeps(s, jobs, *to),
            Step::AdoptChild { parent, step, child, bond } => {
                self.adopt_child(s, (*parent, step), *child, *bond)
            }
            Step::CancelChildren { jobs } => {
                self.cancel_children(s, jobs);
                Ok(Reply::Executed)
            }
            Step::FindUnmarked { jobs } => Ok(self.find_unmarked(s, jobs)),
            Step::MarkDeliberate { jobs } => self.mark_deliberate(s, jobs),
            Step::FindDeliberate { jobs } => self.find_deliberate(s, jobs),
            Step::FindHooked { jobs } => Ok(self.find_hooked(s, jobs)),
            Step::WriteSteps { steps } => self.write_steps(s, steps),
            Step::SetAttempts { jobs } => Ok(self.set_attempts(s, jobs)),
            Step::RecountAttempts { jobs } => Ok(self.recount_attempts(s, jobs)),
            Step::HoldAddress { job, signal, address } => {
                self.hold_address(s, *job, signal, address)
            }
            Step::SignalAddress { address, value } => {
                self.send_signal(s, &Recipient::Address(address.clone()), value)
            }
            Step::SendMessage { to, id, value } => self.send_message(s, to, id, value),
            Step::OpenMailbox { job, mailbox } => self.open_mailbox(s, *job, mailbox),
            Step::ReceiveMessage { job, mailbox, name, after } => {
                self.receive_message(s, *job, mailbox, name, *after)
            }
            Step::CloseMailbox { job, mailbox } => self.close_mailbox(s, *job, mailbox),
            Step::ReadMessages { job, mailbox, after } => {
                Ok(self.read_messages(s, *job, mailbox, *after))
            }
            Step::RegisterJob { job } => {
                self.register(s, *job, awa_core::promise::PromiseKind::Job);
                Ok(Reply::Executed)
            }
            Step::LockWatches { on, limit } => Ok(self.lock_watches(s, on, *limit)),
            Step::FindOpenNeeds { after } => Ok(self.find_open_needs(s, after)),
            Step::ResumeJobs { jobs } => self.resume_jobs(s, jobs),
            Step::DropWatches { jobs } => Ok(self.drop_watches(s, jobs)),
            Step::RestartTimer { job, name } => self.restart_timer(s, *job, name),
            Step::PollHandles { handles } => Ok(self.poll_handles(s, handles)),
            Step::ReadHandles { handles } => Ok(self.read_handles(s, handles)),
            Step::ReadMembers { batch, after, limit } => {
                Ok(self.read_members(s, *batch, *after, *limit))
            }
            Step::CountMembers { batch } => Ok(self.count_members(s, *batch)),
            Step::ReadJournal { job, name } => Ok(self.read_journal(s, *job, name.as_deref())),
            Step::ReadParents { job, limit } => Ok(self.read_related(s, *job, true, *limit)),
            Step::ReadDependants { job, limit } => Ok(self.read_related(s, *job, false, *limit)),
            Step::ReadAwaited { job } => Ok(self.read_awaited(s, *job)),
            Step::LockDuePromises { limit } => self.lock_due_promises(s, *limit),
            Step::ExpirePromises { jobs } => Ok(self.expire_promises(s, jobs)),
            Step::PostponeReviews { until } => Ok(self.postpone_reviews(s, until)),
            Step::FindOpenLanes { queue } => Ok(self.find_open_lanes(s, queue)),
            Step::ReopenQueue { queue } => self.reopen_queue(s, queue),
            Step::MarkRemoved { queue, finished } => self.mark_removed(s, queue, *finished),
            Step::ReadRemovals => Ok(self.read_removals(s)),
            Step::FenceOpenReceipts { slot } => self.fence_open_receipts(s, *slot),
            Step::FindOpenReceipts { slot } => self.find_open_receipts(s, *slot),
            Step::CarryReceipts { from, to, receipts } => {
                self.carry_receipts(s, (*from, *to), receipts)
            }
            Step::ReadRates { name } => Ok(self.read_rates(s, name.as_ref())),
            Step::SetRate { name, rate } => self.set_rate(s, name, *rate),
            Step::MarkRateDeclared { name } => self.mark_rate_declared(s, name),
            Step::RemoveRate { name } => self.remove_rate(s, name),
            Step::ReserveRate { name, cost, max_wait } => {
                self.reserve_rate(s, name, *cost, *max_wait)
            }
            Step::SetLimits { queue, limits } => self.set_limits(s, queue, limits.as_ref()),
            Step::LockLimits { queue } => self.lock_limits(s, queue),
            Step::ReadDeclaredLimits { queue } => Ok(self.read_declared_limits(s, queue)),
            Step::StoreDeclaredLimits { queue, limits } => {
                Ok(self.store_declared_limits(s, queue, limits))
            }
            Step::SetGroupLimit { queue, group, limit } => {
                self.set_group_limit(s, queue, group, *limit)
            }
            Step::PauseGroup { queue, group, span } => self.pause_group(s, queue, group, *span),
            Step::ResumeGroup { queue, group } => self.resume_group(s, queue, group),
            Step::PauseKey { queue, group, key } => {
                self.pause_key(s, (queue, group.as_deref(), key))
            }
            Step::ResumeKey { queue, group, key } => {
                self.resume_key(s, (queue, group.as_deref(), key))
            }
            Step::ListHalts { queue, limit } => Ok(self.list_halts(s, queue, *limit)),
            Step::EndHalts { queue, heads } => self.end_halts(s, queue, heads),
            Step::EndGroupPauses { queue, groups } => Ok(self.end_group_pauses(s, queue, groups)),
            Step::PauseGroupsOf { attempts } => Ok(self.pause_groups_of(s, attempts)),
            Step::LockLanes { queue } => self.lock_lanes(s, queue),
            Step::ReadFlow { queue } => Ok(self.read_flow(s, queue)),
            Step::FindWaiting { queue, window, rows, past_burst } => {
                self.find_waiting(s, queue, window, *rows, *past_burst)
            }
            Step::ClaimInPlace { jobs, settled, at, deadline, worker } => {
                self.claim_in_place(s, (jobs, *settled), (*at, *deadline, *worker))
            }
            Step::PollLimited { lanes } => self.poll_limited(s, lanes),
            Step::ListInLanes { queue, keys, after, limit } => {
                self.list_in_lanes(s, queue, keys, *after, *limit)
            }
            Step::ReadDeferredKeys { jobs, keys } => Ok(self.read_deferred_keys(s, jobs, keys)),
            Step::FindOrdered { queue, keys } => Ok(self.find_ordered(s, queue, keys)),
            Step::CheckAttempts { queue, receipts, from } => {
                self.check_attempts(s, queue, (receipts, *from))
            }
            Step::FindRunning { queue, keys } => self.find_running(s, queue, keys),
            Step::FindParked { queue, keys, after } => Ok(self.find_parked(s, queue, keys, *after)),
            Step::ListGroups { queue, from, limit } => Ok(self.list_groups(s, queue, from, *limit)),
            Step::ListIdleGroups { queue, from, to, limit } => {
                Ok(self.list_idle_groups(s, queue, *from..=*to, *limit))
            }
            Step::ListOrders { queue, from, limit } => Ok(self.list_orders(s, queue, from, *limit)),
            Step::ReadGroups { queue, names, listed, rows } => {
                Ok(self.read_groups(s, queue, names.as_deref(), (*listed, *rows)))
            }
            Step::ReadOrders { queue, keys } => self.read_orders(s, queue, keys.as_deref()),
            Step::ParkJobs { queue, jobs, spent_to } => self.park_jobs(s, queue, jobs, *spent_to),
            Step::ReparkJobs { jobs } => self.repark_jobs(s, jobs),
            Step::ServeJobs { queue, jobs, spent_to, at, deadline, worker } => {
                self.serve_jobs(s, (queue, jobs, *spent_to), (*at, *deadline, *worker))
            }
            Step::StoreFlow { changes } => Ok(self.store_flow(s, changes)),
            Step::ClearFlow { queue, removed_at } => self.clear_flow(s, queue, *removed_at),
            Step::MoveParked { jobs } => self.move_parked(s, jobs),
            Step::ReadLimits => Ok(self.read_limits(s)),
            Step::CountGroups { queue, limit } => Ok(self.count_groups(s, queue, *limit)),
            Step::ReadParked { job } => Ok(self.read_parked(s, *job)),
        }
    }
}
