//! The World: an interpreter of [`Step`] with PostgreSQL's concurrency semantics, as far as the
//! engine relies on them. It judges PostgreSQL (same steps, same replies, same table dump) and is
//! itself judged by the [`crate::ledger::Ledger`].
//!
//! It models transactions, one READ COMMITTED snapshot a statement, transaction ids that are given
//! at the first write, locks held to the end of the transaction, `TRUNCATE` that no snapshot
//! survives, sequences that no rollback undoes, and crashes. It doesn't model time that passes by
//! itself, sizes in bytes of anything but args and payloads, or queues of waiting lock requests.
//!
//! It is a plain value: equal Worlds behave alike, however they came about.

mod activation;
mod attempt;
mod cancel;
mod carry;
mod check;
mod dead_letter;
mod death;
mod dump;
mod ghost;
mod history;
mod identity;
mod installation;
mod job;
mod json;
mod key;
mod lane;
mod lease;
mod lock;
mod moves;
mod mutation;
mod operator;
mod pause;
mod progress;
mod promise;
mod property;
mod prune;
mod removal;
mod request;
mod retention;
mod ring;
mod rows;
mod schedule;
mod sequences;
mod session;
mod table;
mod table_locks;
mod times;
mod unique;
mod wake_up;
mod worker;
mod yielding;

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_core::{Generation, Opening, Readers, Segment, limits};
use awa_core::{Instant, JobId, LaneSeq, Refusal, Reply, Ring, Slot, SlotState, Step, Xid};

pub use check::invariant;
pub(crate) use history::Rewind;
pub use lane::Stage;
pub use lock::SessionId;
pub use mutation::Mutation;
pub use property::Property;
use rows::{Cursor, SlotRow, Tables, Trust};
use session::Txn;

/// The result of applying a statement.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Applied {
    /// The statement ran. After [`Reply::Refused`] the transaction is undone and can only be rolled back.
    Reply(Reply),
    /// The statement has not begun: these sessions hold locks that it needs. Apply it again, roll
    /// back, or, if its wait is bounded, [`World::expire`] it.
    Waits {
        /// Ascending.
        on: Vec<SessionId>,
    },
    /// The statement failed, which no machine expects. The transaction is undone and can only be rolled back.
    Raised(Raised),
}

/// An error that PostgreSQL or the driver would raise.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Raised {
    /// A row with this key exists (H31).
    DuplicateKey(String),
    /// The text is not JSON.
    BadJson(String),
    /// A claim would count an attempt that no `smallint` holds (H87).
    OutOfRange(JobId),
    /// These programs of an older release prevent activation, or are excluded by it.
    OlderPrograms(String),
    /// A row violates this check constraint.
    Check(&'static str),
}

/// Whether a bounded lock request waits while another session holds the lock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Patience {
    /// The request times out at once.
    #[default]
    None,
    /// The request waits until it is applied again, or [`World::expire`]d.
    Patient,
}

/// Why a statement didn't run.
#[derive(Clone, Debug)]
pub(crate) enum Stop {
    Waits(Vec<SessionId>),
    Refused(Refusal),
    Raised(Raised),
}

pub(crate) type Done<T> = Result<T, Stop>;

/// The database. See the module's documentation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct World {
    /// The database's clock: it moves when a test moves it.
    pub now: Instant,
    /// Whether bounded lock requests wait.
    pub patience: Patience,
    /// The way in which the protocol is broken on purpose.
    pub mutation: Mutation,
    sessions: BTreeMap<SessionId, Txn>,
    locks: lock::Locks,
    tables: Tables,
    next_xid: u64,
    /// The largest id of a finished transaction.
    latest_completed: u64,
    last_position: i64,
    /// The open segment of the queue ring: a sequence, the same in every snapshot and never undone.
    open_segment: Segment,
    /// Rotations of the queue ring, and rows that went to another segment than the open one. A sequence, too.
    strays: i64,
    last_batch: i64,
    last_lane: i64,
    last_request: i64,
    /// Jobs ever enqueued, and jobs that an operator deleted, both committed.
    enqueued: i64,
    deleted: i64,
    /// Holds, dumps and standbys, as a test has set them.
    readers: Option<Arc<Readers>>,
    history: history::History,
    older_worker: Option<SessionId>,
    /// History variables, if [`World::record_history`] was called.
    ghost: Option<Arc<ghost::Ghost>>,
}

impl Default for World {
    /// An installation with rings of the sizes that migrations make.
    fn default() -> Self {
        Self::new(limits::QUEUE_SLOTS, limits::LEASE_SLOTS, limits::CLAIM_SLOTS)
    }
}

impl World {
    /// Slots for dead letters. Migrations make more; with three, the ring soon wraps around.
    pub const DEAD_LETTER_SLOTS: i32 = 3;

    /// A fresh installation with rings of these sizes, at 2020-01-01.
    #[must_use]
    pub fn new(queue_slots: i32, lease_slots: i32, claim_slots: i32) -> Self {
        let mut world = Self {
            now: Instant::from_unix_us(1_577_836_800_000_000),
            patience: Patience::None,
            mutation: Mutation::None,
            sessions: BTreeMap::new(),
            locks: lock::Locks::default(),
            tables: Tables::default(),
            next_xid: 1,
            latest_completed: 0,
            last_position: 0,
            open_segment: Segment { slot: Slot(0), generation: Generation(1) },
            // The value after a migration.
            strays: 1,
            last_batch: 0,
            last_lane: 0,
            last_request: 0,
            enqueued: 0,
            deleted: 0,
            readers: None,
            history: history::History::default(),
            older_worker: None,
            ghost: None,
        };
        let (by, opened_at) = (table::SETTLED, world.now);
        let sizes = [queue_slots, lease_slots, claim_slots, Self::DEAD_LETTER_SLOTS];
        for (ring, slots) in Ring::ALL.into_iter().zip(sizes) {
            let first = ring.first_slot();
            for slot in (first.0..first.0 + slots).map(Slot) {
                let (generation, state) =
                    if slot == first { (1, SlotState::Open) } else { (0, SlotState::Pruned) };
                let generation = Generation(generation);
                let row = SlotRow { ring, slot, generation, state, opened_at, sealed_at: None };
                world.tables.slots.insert(by, row);
            }
            let current = Segment { slot: first, generation: Generation(1) };
            world.tables.cursors.insert(by, Cursor { ring, current, slots });
        }
        world.tables.trust.insert(by, Trust { trusted: true });
        world
    }

    /// Runs one statement in the session's transaction, unless it must wait for a lock.
    ///
    /// # Panics
    /// The session has no transaction, or one that can only be rolled back.
    pub fn apply(&mut self, s: SessionId, step: &Step) -> Applied {
        // These steps can meet a lock after they have written, as when a trigger settles a promise.
        let is_restarted = matches!(
            step,
            Step::CloseAttempts { .. }
                | Step::CancelDeferred { .. }
                | Step::TombstoneReady { .. }
                | Step::FailUnclaimable { .. }
                | Step::ResumeJobs { .. }
        ) && self.tables.promises.versions().next().is_some();
        let is_restarted = is_restarted || matches!(step, Step::TrackJobs { .. });
        let before = is_restarted.then(|| (self.tables.clone(), self.txn(s).enqueued));
        let ran = self.run(s, step);
        if let (Err(Stop::Waits(_)), Some(before)) = (&ran, before) {
            (self.tables, self.txn(s).enqueued) = before;
        }
        if let Ok(reply) = &ran {
            self.record_step(s, step, reply);
        }
        self.answer(s, ran)
    }

    #[allow(clippy::too_many_lines, reason = "one arm a step")]
    fn run(&mut self, s: SessionId, step: &Step) -> Done<Reply> {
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
            Step::SurveyTerminal { slot, cutoff } => self.survey(s, *slot, *cutoff),
            Step::CarryForward { from, to, cutoff } => self.carry(s, *from, *to, *cutoff),
            Step::MoveCompleted { from, limit } => self.move_completed(s, *from, *limit),
            Step::CarryWaiting { from, to } => self.carry_waiting(s, *from, *to),
            Step::FoldRollup { slot, cutoff } => self.fold_rollup(s, *slot, *cutoff),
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
            Step::PromoteDue { limit } => self.promote(s, *limit),
            Step::ReadNextDue => Ok(self.next_due(s)),
            Step::Wake { lanes: _ } => Ok(Reply::Woken),
            Step::WakeCommitted { waiting } => Ok(self.still_open(waiting)),
            Step::FindHolders { keys } => self.find_holders(s, keys),
            Step::TakeKeys { keys, wait_ms: _ } => {
                self.take_keys(s, keys, true).map(Reply::HoldersFound)
            }
            Step::EnqueueUnique { jobs, token, wait_ms: _, shares } => {
                self.enqueue_unique(s, jobs, token.as_ref(), *shares).map(Reply::UniqueEnqueued)
            }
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
            Step::ReadHistory { creates } => Ok(self.read_history(s, *creates)),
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
            Step::LeaveProgress { of } => Ok(self.leave_progress(s, of)),
            Step::WaitBriefly => Ok(self.wait_briefly(s)),
            Step::LimitTime { .. } => Ok(Reply::Marked),
            Step::MaterializeLease { receipt, span, state } => {
                self.materialize_lease(s, receipt, *span, *state)
            }
            Step::ConfirmOverdue { receipts } => self.confirm_overdue(s, receipts),
            Step::FenceOpenReceipts { slot } => self.fence_open_receipts(s, *slot),
            Step::CarryReceipts { from, to, receipts } => {
                self.carry_receipts(s, (*from, *to), receipts)
            }
            Step::ReadLastId => Ok(Reply::LastIdRead(awa_core::JobId(self.last_position))),
            Step::CompleteCompact { receipts } => self.complete_compact(s, receipts),
            Step::CloseAttempts { exits } => self.close_attempts(s, exits),
            Step::HandBack { receipts } => self.hand_back(s, receipts),
            Step::FindOverdue { limit, except } => self.find_overdue(s, *limit, except),
            Step::Beat { process } => self.beat(s, process),
            Step::SaveProgress { worker, of } => Ok(self.save_progress(s, *worker, of)),
            Step::ReportTimes { worker, report, of } => {
                self.report_times(s, (*worker, *report), of)
            }
            Step::ReadTimes { within } => Ok(self.read_times(s, *within)),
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
            Step::ReadSchedules => Ok(self.read_schedules(s)),
            Step::StoreSchedule { schedule } => self.store_schedule(s, schedule),
            Step::ReadScheduleStatuses => Ok(self.read_schedule_statuses(s)),
            Step::StoreScheduleStatus { status } => self.store_schedule_status(s, status),
            Step::MarkFiring { worker } => self.mark_firing(s, *worker),
            Step::FindOpenLanes { queue } => Ok(self.find_open_lanes(s, queue)),
            Step::ReopenQueue { queue } => self.reopen_queue(s, queue),
            Step::MarkRemoved { queue, finished } => self.mark_removed(s, queue, *finished),
            Step::ReadRemovals => Ok(self.read_removals(s)),
            Step::RemoveSchedule { name } => self.remove_schedule(s, name),
            Step::PauseQueue { queue, until, by, reason } => {
                self.pause(s, (queue, *until), (by, reason))
            }
            Step::ResumeQueue { queue } => self.resume(s, queue),
            Step::ReadPauses => Ok(self.read_pauses(s)),
            Step::ListQueues { silent_after } => self.list_queues(s, *silent_after),
            Step::KeepDeadLetters { queue, on, completed } => {
                Ok(self.keep_dead_letters(s, queue, *on, *completed))
            }
            Step::ReadRetention => Ok(self.read_retention(s)),
            Step::LockRetention { .. } => self.lock_retention(s, step),
            Step::StoreRetention { dead_letters, span, only_raises } => {
                Ok(self.store_retention(s, *dead_letters, *span, *only_raises))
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
            Step::CancelDeferred { job } => self.cancel_deferred(s, *job),
            Step::PromoteJob { job } => self.promote_job(s, *job),
            Step::ChangeDeferred { job, run_at, to } => self.change_deferred(s, *job, *run_at, *to),
            Step::MoveReady { from, to, first, last, limit } => {
                self.move_ready(s, (*from, *to), *first..=*last, *limit)
            }
            Step::MatchTerminal { filter, after, limit } => {
                self.match_terminal(s, filter, *after, *limit)
            }
            Step::RetryTerminal { rows, args, keyed } => {
                self.retry_terminal(s, rows, args.as_deref(), *keyed)
            }
            Step::MatchFailed { jobs, filter, after, limit } => {
                self.match_failed(s, (jobs.as_deref(), filter), *after, *limit)
            }
            Step::MoveFailed { rows } => self.move_failed(s, rows),
            Step::RetakeKeys { rows } => self.retake_keys(s, rows),
            Step::DiscardTerminal { rows } => self.discard_terminal(s, rows),
            Step::HideCompleted { slot, lane, lane_seq } => self.hide(s, *slot, *lane, *lane_seq),
            Step::LoadJob { job } => self.load(s, *job),
            Step::ListJobs { filter } => self.list(s, filter),
            Step::PrepareLease | Step::PrepareRepair => Ok(Reply::Executed),
            Step::TakeLease { holder, lease } => self.take_lease(s, *holder, *lease),
            Step::CheckLease { holder } => Ok(self.check_lease(s, *holder)),
            Step::ReadHome => Ok(Reply::HomeRead(self.home(&self.view(s)))),
            Step::AcceptCopy => Ok(self.accept_copy(s)),
            Step::ExpectCopies => Ok(self.expect_copies(s)),
            Step::FindBehind => self.find_behind(s, false),
            Step::RestoreOpenSegment => Ok(self.restore_open_segment(s)),
            Step::AdvanceSequences => self.find_behind(s, true),
            Step::DrawWitness => Ok(self.draw_witness(s)),
            Step::CheckWitness { witness } => Ok(self.check_witness(s, *witness)),
            Step::FindPassedOver { slot } => self.find_passed_over(s, *slot),
            Step::CheckPassedOver { slot, position } => self.check_passed_over(s, *slot, *position),
            Step::RequeuePassedOver { slot, lane } => self.requeue_passed_over(s, *slot, *lane),
            Step::Activate => self.activate(s).map(|()| Reply::Executed),
            Step::ReadActivation => Ok(Reply::ActivationRead { activated: self.is_activated(s)? }),
            Step::Deactivate => self.deactivate(s),
            Step::TrackJobs { tracking } => self.track_jobs(s, tracking).map(Reply::JobsTracked),
            Step::SendSignal { token, value } => self.send_signal(s, *token, value),
            Step::HoldAttempt { receipt } => self.hold_attempt(s, receipt),
            Step::WritePromise { attempt, entry } => {
                self.write_promise(s, attempt, entry).map(Reply::PromiseWritten)
            }
            Step::SettleJobs { settlements } => {
                self.settle_jobs(s, settlements).map(|()| Reply::Executed)
            }
            Step::CancelBatch { batch, grace } => self.cancel_batch(s, *batch, *grace),
            Step::StoreWatches { watches } => self.store_watches(s, watches),
            Step::AppendWakeUp { jobs } => Ok(self.append_wake_up(s, jobs)),
            Step::TakeWakeUps { limit } => Ok(self.take_wake_ups(s, *limit)),
            Step::LockWatches { on, limit } => Ok(self.lock_watches(s, on, *limit)),
            Step::FindOpenNeeds { after } => Ok(self.find_open_needs(s, after)),
            Step::ResumeJobs { jobs } => self.resume_jobs(s, jobs),
            Step::DropWatches { jobs } => Ok(self.drop_watches(s, jobs)),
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
        }
    }

    /// The transaction's id, assigned now if it has none.
    fn xid(&mut self, s: SessionId) -> Xid {
        if let Some(xid) = self.own(s) {
            return xid;
        }
        let xid = Xid(self.next_xid);
        self.next_xid += 1;
        self.txn(s).xid = Some(xid);
        xid
    }

    /// The open segment of the queue ring and its count of strays.
    #[must_use]
    pub const fn opening(&self) -> Opening {
        Opening { segment: self.open_segment, strays: self.strays }
    }

    /// Draws a position, which is used up even if the transaction is undone.
    fn draw_position(&mut self) -> LaneSeq {
        self.last_position += 1;
        LaneSeq(self.last_position)
    }
}
