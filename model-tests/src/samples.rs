//! One step of each kind, for tests that must look at all of them.

mod limits;
mod promises;
mod rates;

use std::time::Duration;

use awa_core::death::Deaths;
use awa_core::rules::Cutoff;
use awa_core::sequences::Witness;
use awa_core::{
    Asked, AttemptId, BatchId, DueTime, Ending, Exit, Gate, Instant, JobFilter, JobId, JobKey,
    JobState, JobTimes, JobsDigest, KeptToken, KeyedNewJob, Kind, KindTimes, LaneId, LaneSeq,
    ListFilter, NewJob, Place, Priority, QueueName, Receipt, RequestId, RequestOutcome, Ring,
    RunLease, Sample, Schedule, ScheduledJob, Segment, Shard, Slot, Snapshot, Span, Step,
    TerminalFilter, TerminalRef, ToldJob, Until, UserError, Window, WorkerId, WorkerProcess, Xid,
};

/// Every step at least once, with arguments that reach each of its spellings.
///
/// # Errors
/// Never, unless core's rules for names or jobs have changed.
pub fn one_of_each() -> Result<Vec<Step>, UserError> {
    let mut steps = rings();
    steps.extend(counters()?);
    steps.extend(ways_in()?);
    steps.extend(claims_and_exits()?);
    steps.extend(workers()?);
    steps.extend(operators()?);
    steps.extend(retention());
    steps.extend(yielding());
    steps.push(Step::ReadHistory { creates: false });
    steps.push(Step::ConfirmClaim { history: None, expires: None });
    steps.extend(installation());
    steps.extend(leases()?);
    steps.extend(dead_letters());
    steps.extend(promises::all()?);
    steps.extend(schedules_and_removals()?);
    steps.extend(limits::all()?);
    steps.extend(rates::all()?);
    steps.extend(activity());
    steps.extend(searches());
    steps.extend(checks());
    steps.push(handlers_pause()?);
    Ok(steps)
}

const SLOT: Slot = Slot(3);
const DEAD_LETTERS: Slot = Slot(103);
const LANE: LaneId = LaneId(5);
const SEQ: LaneSeq = LaneSeq(77);

fn checks() -> [Step; 6] {
    let open = Some(awa_core::Opening { segment: segment(3, 5), strays: 7 });
    [
        Step::PollOpen { lanes: vec![(LANE, Some(SEQ))], open, sample_from: SEQ },
        Step::CheckWork {
            from: Instant::from_unix_us(0),
            within: Span::from_secs(5),
            promises: true,
        },
        Step::PromoteFrom { from: Instant::from_unix_us(0), limit: 100 },
        Step::CheckDue,
        Step::CheckRescues { silent_after: Span::from_secs(10) },
        Step::CheckRings,
    ]
}

fn installation() -> Vec<Step> {
    vec![
        Step::PrepareLease,
        Step::TakeLease { holder: 7, lease: Span::from_secs(10) },
        Step::CheckLease { holder: 7 },
        Step::ReadHome,
        Step::AcceptCopy,
        Step::ExpectCopies,
        Step::PrepareRepair,
        Step::FindBehind,
        Step::RestoreOpenSegment,
        Step::RealignSequences,
        Step::AwaitStandby,
        Step::AdvanceSequences,
        Step::DrawWitness,
        Step::CheckWitness { witness: Witness::new(awa_core::Xid(9)) },
        Step::FindPassedOver { slot: SLOT },
        Step::CheckPassedOver { slot: SLOT, position: SEQ },
        Step::RequeuePassedOver { slot: SLOT, lane: LANE },
    ]
}

fn dead_letters() -> [Step; 2] {
    let (job, filter) = (JobId(7), JobFilter::default());
    [
        Step::MatchFailed { jobs: Some(vec![job]), filter, after: None, limit: 100 },
        Step::MoveFailed { rows: vec![TerminalRef { job, lane: LANE, lane_seq: SEQ }] },
    ]
}

fn leases() -> Result<[Step; 5], UserError> {
    let (batch, index) = (BatchId(4096), Place::new(1)?);
    let receipt = Receipt { claim_slot: SLOT, batch, index, job: JobId(7), run_lease: RunLease(1) };
    let state = Some(awa_core::LeaseState::WaitingExternal);
    Ok([
        Step::MaterializeLease { receipt, span: Span::from_secs(60), state },
        Step::ConfirmOverdue { receipts: vec![receipt] },
        Step::FindOpenReceipts { slot: SLOT },
        Step::FenceOpenReceipts { slot: SLOT },
        Step::CarryReceipts { from: SLOT, to: Slot(4), receipts: vec![receipt.id()] },
    ])
}

fn retention() -> [Step; 4] {
    let span = Some(Span::from_secs(60));
    [
        Step::ReadRetention,
        Step::LockRetention { timeout_ms: 50 },
        Step::StoreRetention { dead_letters: false, span, only_raises: true },
        Step::RetainCompleted { span, only_raises: true },
    ]
}

fn yielding() -> [Step; 5] {
    [
        Step::RefreshActivity,
        Step::FindReaders,
        Step::ReadYields,
        Step::StoreYields { state: awa_core::YieldState::default() },
        Step::CountTruncation,
    ]
}

fn at() -> Instant {
    Instant::from_unix_us(1_700_000_000_000_000)
}

const fn segment(slot: i32, generation: i64) -> Segment {
    Segment { slot: Slot(slot), generation: awa_core::Generation(generation) }
}

fn rings() -> Vec<Step> {
    let cutoff = Some(Cutoff(at()));
    let mut steps = vec![
        Step::CountClaims { slot: SLOT },
        Step::MeasureWaiting { slot: SLOT },
        Step::MeasureBacklog { slot: SLOT },
        Step::CountEvidence { slot: SLOT },
        Step::FindUnsummarized,
        Step::SummarizeSlot { slot: SLOT },
        Step::ExcludeWriters { slot: SLOT, timeout_ms: 50 },
        Step::SurveyTerminal { slot: SLOT, cutoff },
        Step::CountDeadLetters { slot: SLOT, cutoff: Cutoff(at()) },
        Step::MeasureWaste { slot: SLOT },
        Step::AwaitHolders { ring: Ring::Queue, slot: SLOT, timeout_ms: 50 },
        Step::CarryFailures {
            from: SLOT,
            to: segment(4, 9),
            cutoff: Cutoff(at()),
            lanes: vec![LaneId(7)],
            except: true,
        },
        Step::CarryWaiting { from: SLOT, to: segment(4, 9) },
        Step::FoldRollup { slot: SLOT, cutoff: None },
        Step::SurveyNeeds { slot: SLOT, cutoff },
        Step::CarryNeeded { from: SLOT, to: segment(4, 9), cutoff, jobs: vec![JobId(7)] },
        Step::FoldDropped { slot: SLOT, cutoff, needed: vec![JobId(7)] },
        Step::ExcludeWriters { slot: DEAD_LETTERS, timeout_ms: 50 },
        Step::SurveyTerminal { slot: DEAD_LETTERS, cutoff },
        Step::FoldRollup { slot: DEAD_LETTERS, cutoff },
    ];
    for ring in Ring::ALL {
        let slot = Slot(ring.first_slot().0 + SLOT.0);
        steps.extend([
            Step::LockRing { ring },
            Step::ObserveRing { ring },
            Step::LockSlot { ring, slot },
            Step::Exclude { ring, slot, timeout_ms: 50 },
            Step::Truncate { ring, slot },
            Step::MarkPruned { ring, slot },
            Step::Rotate { ring, seal: segment(0, 1), open: segment(1, 2) },
            Step::ObserveLoads { ring, cutoff },
        ]);
    }
    let gates = [
        Gate::PendingReady(SLOT),
        Gate::OpenReceipts(SLOT),
        Gate::ActiveLeases(SLOT),
        Gate::OpenClaims(SLOT),
        Gate::HeldLeases(SLOT),
        Gate::PinnedHorizon,
    ];
    steps.extend(gates.map(|gate| Step::Probe { gate }));
    steps
}

fn counters() -> Result<Vec<Step>, UserError> {
    let queue = QueueName::new("mail")?;
    Ok(vec![
        Step::FindDeltas,
        Step::ExcludeDeltas { slot: SLOT, timeout_ms: 50 },
        Step::FoldDeltas { slot: SLOT },
        Step::TruncateDeltas { slot: SLOT },
        Step::ExcludeCounters { timeout_ms: 50 },
        Step::RebuildCounters,
        Step::SetTrust { trusted: true },
        Step::ReadCounts { queue: queue.clone() },
        Step::ReadManyCounts { queues: vec![queue.clone()] },
        Step::CountRestores,
        Step::ReadPrunedFailed { queue },
    ])
}

fn ways_in() -> Result<Vec<Step>, UserError> {
    let queue = QueueName::new("mail")?;
    let job = NewJob::new(LANE, Kind::new("send")?, "{}".to_owned(), 25, None)?;
    let (key, day) = (JobKey([7; 32]), Duration::from_secs(86_400));
    let keyed = |run_at, until| KeyedNewJob { job: job.clone(), run_at, key: Some((key, until)) };
    Ok(vec![
        Step::DeclareQueue { queue: queue.clone(), shards: 1 },
        Step::FindLanes { queue },
        Step::EnqueueReady { jobs: vec![job.clone()] },
        Step::EnqueueReady { jobs: vec![job.clone(), job.clone()] },
        Step::ReadCursor,
        Step::CopyReady { to: segment(0, 1), jobs: vec![job.clone()] },
        Step::EnqueueDeferred { jobs: vec![(job.clone(), at())] },
        Step::EnqueueScheduled { jobs: vec![(job.clone(), DueTime::after(Span::from_secs(60)))] },
        Step::EnqueueScheduled {
            jobs: vec![
                (job.clone(), DueTime::at(at())),
                (job.clone(), DueTime::after(Span::from_secs(60))),
            ],
        },
        Step::PromoteDue { limit: 100 },
        Step::ReadNextDue,
        Step::Wake { lanes: vec![LANE] },
        Step::FindHolders { keys: vec![key] },
        Step::TakeKeys { keys: vec![key], wait_ms: 100 },
        Step::EnqueueKeyed {
            jobs: vec![keyed(None, Until::Started), keyed(Some(at()), Until::For(day))],
            token: None,
        },
        Step::EnqueueKeyed {
            jobs: vec![keyed(None, Until::Done)],
            token: Some(KeptToken {
                token: JobKey([8; 32]),
                of: JobsDigest([9; 32]),
                told: vec![ToldJob::Exists(JobId(5)), ToldJob::New(0)],
            }),
        },
        Step::EnqueueUnique {
            jobs: vec![keyed(None, Until::InTurn)],
            token: Some(KeptToken {
                token: JobKey([6; 32]),
                of: JobsDigest([9; 32]),
                told: vec![ToldJob::New(0)],
            }),
            wait_ms: 100,
            shares: true,
        },
        Step::EnqueueUnique {
            jobs: vec![keyed(None, Until::Done)],
            token: None,
            wait_ms: 100,
            shares: true,
        },
        Step::AwaitProducers { key, job: JobId(5), wait_ms: 50 },
        Step::ReadToken { token: JobKey([8; 32]) },
        Step::FreeKeys { keys: vec![key] },
        Step::ForgetKeys { after: Some(key), limit: 100 },
        Step::WakeCommitted { waiting: vec![(Xid(7), vec![LANE]), (Xid(9), vec![LANE])] },
    ])
}

fn claims_and_exits() -> Result<Vec<Step>, UserError> {
    let open = awa_core::Opening { segment: segment(3, 5), strays: 7 };
    let window = Window {
        seen: Some(Snapshot { xmin: Xid(10), xmax: Xid(12), open: vec![Xid(10)] }),
        frontier: None,
        samples: vec![Sample { position: LaneSeq(7), open, xid: Xid(9) }],
        since: None,
    };
    let far = vec![window.samples[0], Sample { position: LaneSeq(100_000), open, xid: Xid(11) }];
    let receipt = Receipt {
        claim_slot: Slot(1),
        batch: BatchId(4096),
        index: Place::new(1)?,
        job: JobId(7),
        run_lease: RunLease(1),
    };
    let elsewhere = Receipt { claim_slot: Slot(0), batch: BatchId(8192), job: JobId(9), ..receipt };
    let cancelled = Ending::Cancelled { error: "stopped".to_owned() };
    let exit = |receipt| Exit { receipt, ending: Ending::Failed { error: "broken".to_owned() } };
    Ok(vec![
        Step::TakeTurn { key: JobKey([7; 32]), of: receipt, replaced: true, wait_ms: 50 },
        Step::LockLane { lane: LANE },
        Step::TryLane { lane: LANE },
        Step::ReadPosition { lane: LANE },
        Step::ClaimReady {
            lane: LANE,
            window: window.clone(),
            limit: 512,
            bytes_max: 1 << 20,
            deadline: Some(Span::from_secs(60)),
            worker: Some(WorkerId(7)),
        },
        Step::ClaimReady {
            lane: LANE,
            window: Window { since: Some(open), ..window.clone() },
            limit: 1,
            bytes_max: 1 << 20,
            deadline: None,
            worker: None,
        },
        Step::ClaimReady {
            lane: LANE,
            window: Window { since: Some(open), samples: far, ..window.clone() },
            limit: 1,
            bytes_max: 1 << 20,
            deadline: None,
            worker: None,
        },
        Step::ReadOwnXid,
        Step::PollLanes { lanes: vec![(LANE, window)] },
        Step::FailUnclaimable { lane: LANE, limit: 512 },
        Step::Fence { batches: vec![receipt.batch] },
        Step::FenceAttempt { receipt, worker: Some(WorkerId(7)) },
        Step::LeaveDetails { of: vec![(receipt, "step \"ship\": no".to_owned())] },
        Step::LeaveDoubts { of: vec![(receipt, "[]".to_owned())] },
        Step::LeaveLogs { of: vec![(receipt, "[]".to_owned())] },
        Step::LeaveProgress { of: vec![(receipt, Some("{}".to_owned())), (elsewhere, None)] },
        Step::CompleteCompact { receipts: vec![receipt] },
        Step::CompleteCompact {
            receipts: vec![receipt, Receipt { index: Place::new(2)?, job: JobId(8), ..receipt }],
        },
        Step::CompleteCompact { receipts: vec![elsewhere, receipt] },
        Step::CloseAttempts { exits: vec![exit(receipt)] },
        Step::CloseAttempts { exits: vec![Exit { receipt, ending: cancelled }] },
        Step::CloseAttempts { exits: [elsewhere, receipt].map(exit).to_vec() },
        Step::RequestCancel { receipts: vec![receipt], grace: Span::from_secs(10) },
        Step::RemoveCancels { receipts: vec![receipt] },
        Step::HandBack { receipts: vec![receipt] },
        Step::HandBack { receipts: vec![elsewhere, receipt] },
        Step::FindOverdue { limit: 100, except: vec![] },
    ])
}

fn workers() -> Result<Vec<Step>, UserError> {
    let (worker, beat_at) = (WorkerId(7), at());
    let process = WorkerProcess {
        worker,
        host: "web-3".to_owned(),
        process: 4711,
        version: "0.1.0".to_owned(),
        queues: vec!["mail".to_owned()],
        kinds: vec!["send".to_owned(), "*".to_owned()],
    };
    let receipt = Receipt {
        claim_slot: Slot(1),
        batch: BatchId(4096),
        index: Place::new(1)?,
        job: JobId(7),
        run_lease: RunLease(1),
    };
    let attempt = AttemptId::new(receipt, at());
    Ok(vec![
        Step::WaitBriefly,
        Step::Beat { process },
        Step::ReadTimes { within: Span::from_secs(300) },
        Step::FindSilent { after: Span::from_secs(10) },
        Step::DeclareLease { worker: WorkerId(7), lease: Span::from_secs(60) },
        Step::ReadDeclaredLeases,
        Step::ListWorkers,
        Step::FindAbandoned { worker, limit: 100, except: vec![BatchId(4096)] },
        Step::LockSilent { worker, beat_at },
        Step::RemoveWorker { worker },
        Step::MarkStarted { worker, receipt },
        Step::ClearStarted { worker, receipt },
        Step::ReadDeaths { receipts: vec![receipt] },
        Step::RecordDeaths { of: vec![(receipt, Deaths::new(3, 1, 1, true))] },
        Step::FindAttempt { job: JobId(7) },
        Step::FindDueCancels { limit: 100 },
        Step::FindCancels { receipts: vec![receipt] },
        Step::FenceClaims { batches: vec![receipt.batch], claims: vec![attempt.claim()] },
        Step::FenceClaimedAttempt { attempt, worker: Some(worker) },
        Step::SaveClaimedProgress { worker, of: vec![(attempt, Some("{}".to_owned()))] },
        Step::FindLostClaims { claims: vec![attempt.claim()] },
        Step::FindOpenAttempts { worker },
        Step::FindWorkerCancels { worker },
    ])
}

/// The times of a job that waited for a millisecond and ran for seven.
#[must_use]
pub fn times() -> KindTimes {
    let mut times = JobTimes::default();
    times.wait.add(Span::from_ms(1));
    times.run.add(Span::from_ms(7));
    KindTimes { queue: "mail".to_owned(), kind: "send".to_owned(), times }
}

fn operators() -> Result<Vec<Step>, UserError> {
    let queue = QueueName::new("mail")?;
    let row = TerminalRef { job: JobId(7), lane: LANE, lane_seq: SEQ };
    let every = JobFilter {
        queue: Some(queue.clone()),
        kind: Some(Kind::new("send")?),
        error: Some("no such address".to_owned()),
        since: Some(Instant::FIRST),
        until: Some(at()),
    };
    let filters = [
        TerminalFilter::Jobs(vec![JobId(7)]),
        TerminalFilter::Failed(every.clone()),
        TerminalFilter::Cancelled(JobFilter::default()),
    ];
    let mut steps = vec![
        Step::PauseQueue {
            queue: Some(queue.clone()),
            until: Some(at()),
            by: "ada".to_owned(),
            reason: "the printer is out of paper".to_owned(),
        },
        Step::ResumeQueue { queue: None },
        Step::ReadPauses,
        Step::ListQueues { silent_after: Span::from_secs(30) },
        Step::KeepDeadLetters { queue: queue.clone(), on: true, completed: false },
        Step::MoveCompleted { from: SLOT, limit: 100 },
        Step::AppendRequests {
            asked: vec![
                (JobId(7), Asked::Cancel { grace: Span::from_secs(10) }),
                (JobId(8), Asked::Retry),
            ],
        },
        Step::FindRequests { of: vec![JobId(7)], after: RequestId(0), limit: 100 },
        Step::FindRequests { of: vec![], after: RequestId(3), limit: 100 },
        Step::SettleRequests { outcomes: vec![(RequestId(3), RequestOutcome::Retried)] },
        Step::CancelChildren { jobs: vec![JobId(7)] },
        Step::FindUnmarked { jobs: vec![JobId(7)] },
        Step::MarkDeliberate { jobs: vec![JobId(7)] },
        Step::FindDeliberate { jobs: vec![JobId(7)] },
        Step::FindHooked { jobs: vec![JobId(7)] },
        Step::ForgetRequests { after: Span::from_secs(86_400), limit: 100 },
        Step::RemoveSchedule { name: "nightly".to_owned() },
        Step::LocateJob { job: JobId(7) },
        Step::LimitTime { limit: Span::from_secs(600) },
        Step::ReadLastId,
        Step::LocateReady { jobs: vec![JobId(7)] },
        Step::TombstoneReady { slot: SLOT, lane: LANE, positions: vec![SEQ] },
        Step::CancelDeferred { job: JobId(7) },
        Step::PromoteJob { job: JobId(7) },
        Step::ChangeDeferred { job: JobId(7), run_at: Some(at()), to: Some(LANE) },
        Step::MovePositions { from: LANE, to: LaneId(6), positions: vec![SEQ] },
        Step::RetryTerminal { rows: vec![row], args: Some("{}".to_owned()), keyed: true },
        Step::RetryMixed { rows: vec![row], args: Some("{}".to_owned()) },
        Step::RetakeKeys { rows: vec![row] },
        Step::DiscardTerminal { rows: vec![row] },
        Step::ScrubRemains { jobs: vec![JobId(7)] },
        Step::HideCompleted { slot: SLOT, positions: vec![(LANE, SEQ)] },
        Step::LoadJob { job: JobId(7) },
    ];
    steps.extend(filters.map(|filter| Step::MatchTerminal {
        filter,
        after: Some(JobId(3)),
        limit: 100,
    }));
    steps.extend(lists(JobFilter::of_queue(queue), false).chain(lists(every, true)));
    Ok(steps)
}

fn lists(jobs: JobFilter, oldest_first: bool) -> impl Iterator<Item = Step> {
    JobState::ALL.into_iter().map(move |state| Step::ListJobs {
        filter: ListFilter {
            jobs: jobs.clone(),
            oldest_first,
            after: Some(JobId(9)),
            ..ListFilter::newest(state, 50)
        },
    })
}

fn schedules_and_removals() -> Result<[Step; 7], UserError> {
    let queue = QueueName::new("mail")?;
    Ok([
        Step::ReadSchedules { name: None, outlines: true },
        Step::StoreSchedule { status: awa_core::ScheduleStatus::new(schedule()?, None) },
        Step::MarkFiring { worker: WorkerId(7) },
        Step::FindOpenLanes { queue: queue.clone() },
        Step::ReopenQueue { queue: queue.clone() },
        Step::MarkRemoved { queue, finished: Some(12) },
        Step::ReadRemovals,
    ])
}

fn searches() -> impl IntoIterator<Item = Step> {
    let query: awa_core::JobQuery =
        "ada order.id=17 tag:red key:k kind:send queue:mail".parse().unwrap_or_default();
    let mut content =
        awa_core::ContentFilter::default().args_contain("ada").tagged("red").in_group("acme");
    content.exact_args.clone_from(&query.args);
    let search = |state| Step::SearchJobs {
        filter: ListFilter::newest(state, 50),
        also: Vec::new(),
        content: content.clone(),
    };
    let find =
        Step::FindJobs { query: Box::new(query), between: (JobId(0), JobId(2_000)), limit: 50 };
    let filter = ListFilter::newest(JobState::Scheduled, 50);
    JobState::ALL.map(search).into_iter().chain([
        find,
        Step::SelectKept {
            filter: ListFilter { state: JobState::Cancelled, ..filter.clone() },
            content: content.clone(),
            undecided: false,
        },
        Step::SelectIds {
            filter: filter.clone(),
            also: JobState::ALL.into(),
            content: content.clone(),
        },
        Step::ListDue { filter, content: content.clone(), after: None },
        Step::MatchEnded { jobs: vec![JobId(7)], until: None },
        Step::SurveyJobs { jobs: vec![JobId(7)] },
        Step::ReadSuccesses { jobs: vec![JobId(7)], copies: true },
        Step::FindLastingKeys { first: JobId(7), last: JobId(90), limit: 50 },
        Step::ReadCopiedKeys { keys: vec![(JobId(7), JobKey([1; 32]))] },
        Step::LockCopiedKeys { keys: vec![(JobId(7), JobKey([1; 32]))] },
        Step::KeepTokens { tokens: vec![(JobId(7), JobKey([1; 32]))] },
        Step::SurveyKeys { jobs: vec![JobId(7)] },
        Step::DropHooks { jobs: vec![JobId(7)] },
        Step::FindHooks { jobs: vec![JobId(7)], on_cancel: true },
        Step::OpenRetry { selection: 5, roots: vec![JobId(7)] },
        Step::ReadOpenRetries { selection: 5, after: JobId(0), limit: 50 },
        Step::CloseRetries { selection: 5, roots: vec![JobId(7)] },
    ])
}

fn handlers_pause() -> Result<Step, UserError> {
    let pause = (QueueName::new("mail")?, Span::from_secs(30), "job 7 requested a delay".into());
    Ok(Step::PauseQueuesFor { by: "a handler".to_owned(), pauses: vec![pause] })
}

fn activity() -> [Step; 3] {
    let mut outcomes = awa_core::KindOutcomes::default();
    (outcomes.completed, outcomes.retried) = (3, 1);
    outcomes.count_error("HTTP 503".to_owned());
    let (span, of) = (Span::from_secs(60), vec![(times(), outcomes)]);
    [
        Step::ReportAttempts { worker: WorkerId(7), report: 4, span, of },
        Step::SampleActivity { idle: span },
        Step::CheckActivity { last: Some(JobId(7)) },
    ]
}

fn schedule() -> Result<Schedule, UserError> {
    let job = ScheduledJob {
        queue: QueueName::new("mail")?,
        priority: Priority(2),
        shard: Shard(0),
        kind: Kind::new("report")?,
        args: "{}".to_owned(),
        max_attempts: 25,
        payload: None,
    };
    Ok(Schedule {
        name: "nightly".to_owned(),
        expression: "30 2 * * *".to_owned(),
        zone: "Europe/London".to_owned(),
        job,
        catch_up: 1,
        next_at: at(),
        paused_by: None,
        resumed_at: None,
        last_at: Some(at()),
        last_job: Some(JobId(7)),
        declared_by: "web-3, process 4711".to_owned(),
        declared_at: at(),
        worker: WorkerId(7),
        is_worker_known: false,
        revision: 3,
    })
}
