//! Samples of the steps for promises.

use awa_core::mailbox::Recipient;
use awa_core::overview::WorkflowState;
use awa_core::promise::{Entry, Handle, PromiseKind, Settlement, TrackedJob, Tracking, Watch};
use awa_core::{
    AttemptId, BatchId, JobId, JobKey, Kind, NewJob, Place, Receipt, RunLease, Slot, Span, Step,
    Until, UserError,
};

use super::{LANE, at};

const JOB: JobId = JobId(70);

fn handle(kind: &str) -> Result<Handle, UserError> {
    format!("{kind}_61_{:032x}", 0xabc).parse()
}

fn tracking() -> Result<Vec<Step>, UserError> {
    let job = NewJob::new(LANE, Kind::new("mail")?, "{}".to_owned(), 3, None)?;
    let mut single = Tracking::default();
    single.jobs.push(TrackedJob::new(job.clone(), None, Some((job.clone(), true))));
    (single.parents, single.key) = (vec![handle("job")?], Some((JobKey([7; 32]), Until::Done, 50)));
    let mut members = Tracking::default();
    members.jobs.push(TrackedJob::new(job.clone(), Some(at()), None));
    let mut batch = members.clone();
    (batch.opens_batch, batch.follow_up) = (true, Some(TrackedJob::new(job, None, None)));
    members.joins = Some(handle("batch")?);
    Ok([single, batch, members].map(|all| Step::TrackJobs { tracking: Box::new(all) }).into())
}

fn mailboxes() -> Result<Vec<Step>, UserError> {
    Ok(vec![
        Step::SendMessage {
            to: Recipient::Token(handle("signal")?),
            id: "vote 1".to_owned(),
            value: "true".to_owned(),
        },
        Step::SendMessage {
            to: Recipient::Address("approval/1".to_owned()),
            id: "vote 1".to_owned(),
            value: "true".to_owned(),
        },
        Step::OpenMailbox { job: JOB, mailbox: "votes".to_owned() },
        Step::ReceiveMessage {
            job: JOB,
            mailbox: "votes".to_owned(),
            name: "vote".to_owned(),
            after: 2,
        },
        Step::CloseMailbox { job: JOB, mailbox: "votes".to_owned() },
        Step::ReadMessages { job: JOB, mailbox: "votes".to_owned(), after: 2 },
    ])
}

pub(super) fn all() -> Result<Vec<Step>, UserError> {
    let (batch, run_lease, limit) = (handle("batch")?, RunLease(2), 10);
    let receipt = Receipt {
        claim_slot: Slot(1),
        batch: BatchId(4096),
        index: Place::new(1)?,
        job: JOB,
        run_lease,
    };
    let mut entry = Entry::new("child", PromiseKind::Wait);
    (entry.timeout, entry.awaits) = (Some(Span::from_secs(60)), Some(handle("job")?));
    let steps = vec![
        Step::SendSignal { token: handle("signal")?, value: "true".to_owned() },
        Step::HoldAttempt { receipt },
        Step::WritePromise { attempt: AttemptId::new(receipt, at()), entry },
        Step::CompleteWithResult { receipt, value: Some("1".to_owned()) },
        Step::SettleJobs {
            settlements: vec![Settlement::of_attempt(receipt, Some("1".to_owned()))],
        },
        Step::StoreWatches { watches: vec![Watch::new(JOB, Some(run_lease), JOB, "paid")] },
        Step::AppendWakeUp { jobs: vec![JOB] },
        Step::CheckWatches { on: vec![JobId(7)] },
        Step::TakeWakeUpPage { limit },
        Step::LockWatches { on: vec![JOB], limit },
        Step::FindOpenNeeds { after: vec![(JOB, JobId(61))] },
        Step::ResumeJobs { jobs: vec![(JOB, run_lease)] },
        Step::DropWatches { jobs: vec![JOB] },
        Step::ReadHandles { handles: vec![batch] },
        Step::PollHandles { handles: vec![batch] },
        Step::RestartTimer { job: JOB, name: "paid".to_owned() },
        Step::ReadMembers { batch, after: JobId(0), limit },
        Step::ReadJournal { job: JOB, name: None },
        Step::ReadJournal { job: JOB, name: Some("paid".to_owned()) },
        Step::ReadParents { job: JOB, limit },
        Step::ReadDependants { job: JOB, limit },
        Step::ReadAwaited { job: JOB },
        Step::LockDuePromises { limit },
        Step::ExpirePromises { jobs: vec![JOB] },
        Step::PostponeReviews { until: vec![(JOB, at())] },
        Step::ForgetSteps { job: JOB, from: vec!["paid".to_owned()] },
        Step::ReadWaits { job: JOB },
        Step::ReadFailures { jobs: vec![JOB] },
        Step::ReviseEntry { job: JOB, name: "mail".to_owned(), value: "[1]".to_owned() },
        Step::ForgetEntries { job: JOB, names: vec!["paid".to_owned()] },
        Step::FindFailedNeeds { jobs: vec![JOB] },
        Step::CancelDependants { jobs: vec![(JOB, run_lease, JobId(61))] },
        Step::RestoreDependants { jobs: vec![JOB] },
        Step::PageNeeds { jobs: vec![JOB], on_them: false, after: Some((JOB, JobId(61))), limit },
        Step::MoveSleeps { jobs: vec![JOB], to: Some(at()) },
        Step::AdoptChild {
            parent: JobId(61),
            step: "label".to_owned(),
            child: JOB,
            bond: awa_core::graph::Bond::Attached,
        },
        Step::SetAttempts { jobs: vec![(JOB, awa_core::Attempt(1))] },
        Step::RecountAttempts { jobs: vec![(JOB, awa_core::Attempt(1))] },
        Step::HoldAddress { job: JOB, signal: "paid".to_owned(), address: "order/1".to_owned() },
        Step::SignalAddress { address: "order/1".to_owned(), value: "true".to_owned() },
        Step::RegisterJob { job: JOB },
        Step::WriteSteps {
            steps: vec![(AttemptId::new(receipt, at()), Entry::new("charge", PromiseKind::Step))],
        },
        Step::ReadRelatives { job: JOB, limit },
        Step::FindWorkflows { state: WorkflowState::Failed, before: JOB, rows: 1_000, limit },
        Step::DescribeJobs { jobs: vec![JOB] },
        Step::CountMembers { batch },
        Step::CancelBatch { batch, grace: Span::from_secs(10) },
    ];
    Ok([tracking()?, steps, mailboxes()?].concat())
}
