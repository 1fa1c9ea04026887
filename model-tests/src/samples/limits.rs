//! Samples of the steps for limited queues.

use awa_core::flow::{
    Arrival, Flow, FlowAttempt, FlowChanges, Group, Limit, Limits, Order, OrderKey, Placement,
    Rate, RateBucket,
};
use awa_core::{
    JobId, LaneSeq, Priority, QueueName, ReadyRef, ReceiptId, Slot, Span, Step, UserError, Window,
    WorkerId,
};

use super::{LANE, at};

const JOB: JobId = JobId(70);
const RECEIPT: ReceiptId = ReceiptId(4096);

fn key() -> OrderKey {
    OrderKey::new("acme".to_owned(), "a".to_owned())
}

fn changes(queue: QueueName) -> FlowChanges {
    let bucket = RateBucket::new(5, 6);
    let flow = Flow::new(
        1,
        2,
        3,
        7,
        at(),
        4,
        1,
        bucket,
        9,
        6,
        5,
        RECEIPT,
        Some(JOB),
        Some("b".to_owned()),
        key(),
        2,
    );
    let group = Group::new(key().group, 1, bucket, Some(7), None, 9, 1, Default::default());
    let (order, attempt) =
        (Order::new(key(), JOB, 1, 8), FlowAttempt::new(RECEIPT, JOB, key().group, None));
    let (idle, released) = (vec![String::new()], vec![ReceiptId(1)]);
    let mut changes = FlowChanges::new(
        queue,
        flow,
        vec![group],
        idle,
        vec![order],
        vec![OrderKey::default()],
        vec![attempt],
        released,
    );
    changes.started.push(Arrival::new(JobId(71), LANE, None, key().group, Some(key().name)));
    changes
}

pub(super) fn all() -> Result<Vec<Step>, UserError> {
    let name = QueueName::new("default")?;
    let (queue, group) = (|| name.clone(), || key().group);
    let limit = Limit::running(5).and_rate(Rate::per_second(50));
    let keys = || {
        Limits::new().running(200).group_by_arg("tenant").each_group(limit).order_by_arg("endpoint")
    };
    let position = Some(ReadyRef { slot: Slot(0), lane: LANE, lane_seq: LaneSeq(70) });
    let jobs = || {
        vec![Placement::new(Arrival::new(JOB, LANE, position, group(), None), Some(Priority(2)), 9)]
    };
    let spent_to = LaneSeq(60);
    let (deadline, worker) = (Some(Span::from_secs(300)), Some(WorkerId(7)));
    Ok(vec![
        Step::SetLimits { queue: queue(), limits: Some(keys()) },
        Step::SetLimits { queue: queue(), limits: None },
        Step::LockLimits { queue: queue() },
        Step::ReadDeclaredLimits { queue: queue() },
        Step::StoreDeclaredLimits { queue: queue(), limits: keys() },
        Step::SetGroupLimit { queue: queue(), group: group(), limit },
        Step::PauseGroup { queue: queue(), group: group(), span: deadline },
        Step::ResumeGroup { queue: queue(), group: group() },
        Step::PauseKey { queue: queue(), group: Some(group()), key: key().name },
        Step::ResumeKey { queue: queue(), group: None, key: key().name },
        Step::ListHalts { queue: queue(), limit: 100 },
        Step::EndHalts { queue: queue(), heads: vec![(key(), JOB)] },
        Step::EndGroupPauses { queue: queue(), groups: vec![group()] },
        Step::PauseGroupsOf { attempts: vec![(RECEIPT, Span::from_secs(30))] },
        Step::LockLanes { queue: queue() },
        Step::ReadFlow { queue: queue() },
        Step::CheckAttempts { queue: queue(), receipts: vec![RECEIPT], from: None },
        Step::FindRunning { queue: queue(), keys: keys() },
        Step::FindParked { queue: queue(), keys: keys(), after: JOB },
        Step::ListGroups { queue: queue(), from: group(), limit: 100 },
        Step::ListIdleGroups { queue: queue(), from: 5, to: 7, limit: 100 },
        Step::ListOrders { queue: queue(), from: key(), limit: 100 },
        Step::ReadGroups { queue: queue(), names: Some(vec![group()]), listed: 100, rows: 92 },
        Step::ReadOrders { queue: queue(), keys: Some(vec![key()]) },
        Step::ParkJobs { queue: queue(), jobs: jobs(), spent_to },
        Step::ReparkJobs { jobs: jobs() },
        Step::ServeJobs { queue: queue(), jobs: jobs(), spent_to, at: at(), deadline, worker },
        Step::StoreFlow { changes: Box::new(changes(queue())) },
        Step::ClearFlow { queue: queue(), removed_at: Some(3) },
        Step::MoveParked { jobs: vec![(JOB, LANE)] },
        Step::ReadLimits,
        Step::CountGroups { queue: queue(), limit: 100 },
        Step::ReadParked { job: JOB },
        Step::FindWaiting { queue: queue(), window: Window::default(), rows: 8, past_burst: false },
        Step::ClaimInPlace {
            jobs: Vec::from_iter(position),
            settled: spent_to,
            at: at(),
            deadline,
            worker,
        },
        Step::PollLimited { lanes: vec![(LANE, Window::default())] },
        Step::ListInLanes { queue: queue(), keys: keys(), after: LaneSeq(3), limit: 9 },
        Step::ReadDeferredKeys { jobs: vec![JOB], keys: keys() },
        Step::FindOrdered { queue: queue(), keys: vec![key()] },
    ])
}
