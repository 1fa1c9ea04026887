//! The life of a job as `core` states it (`awa_core::life`) is the one that jobs have, and the one that
//! ARCHITECTURE.md draws.
#![cfg(feature = "random")]

use std::collections::{BTreeMap, BTreeSet};
use std::path::Path;
use std::{env, fs};

use awa_core::life::{Change, Event, LIFE};
use awa_core::{JobId, JobState};
use awa_model_tests::history::op::How;
use awa_model_tests::history::random::{Clock, history, mixed_history};
use awa_model_tests::history::{OnWorld, Op, Player, Rings};
use awa_model_tests::world::World;
use proptest::strategy::{Strategy as _, ValueTree as _};
use proptest::test_runner::TestRunner;

/// The event that an operation causes; `None`: it changes the state of no job.
fn event(op: &Op) -> Option<Event> {
    match op {
        Op::Enqueue(_) | Op::Copy(_) | Op::Commit(_) | Op::Fire => Some(Event::Enqueued),
        Op::Schedule(..) => Some(Event::Scheduled),
        Op::Promote(_) | Op::Reschedule(..) => Some(Event::Due),
        Op::Claim { .. } => Some(Event::Claimed),
        Op::Finish(_, how) => Some(match how {
            How::Complete => Event::Succeeded,
            How::Fail | How::Postpone(_) => Event::Failed,
            How::HandBack => Event::HandedBack,
            How::Snooze(_) => Event::Snoozed,
            How::Unsupported(_) => Event::Unsupported,
            How::Stop => Event::Cancelled,
        }),
        Op::Rescue | Op::RescueSilent => Some(Event::Rescued),
        Op::Cancel(_) | Op::ForceCancels => Some(Event::Cancelled),
        Op::Delete(_) | Op::Discard(_) => Some(Event::Deleted),
        Op::Retry(_) | Op::RunRequests => Some(Event::Retried),
        Op::Prune { .. } => Some(Event::Pruned),
        Op::Action(action) => match action.to_string().split(' ').next() {
            Some("work") => Some(Event::Claimed),
            Some("record" | "wait-all" | "throttle" | "throttle-queues") => Some(Event::Snoozed),
            Some("doubt") if action.to_string().ends_with("how=7") => Some(Event::HandedBack),
            Some("recount") if action.to_string().ends_with("used=0 checkpoint=true") => {
                Some(Event::Snoozed)
            }
            Some("recount" | "doubt") => Some(Event::Failed),
            Some("repair" | "rewind" | "forgive" | "from-item") => Some(Event::Retried),
            Some("wake") => Some(Event::Due),
            Some("erase-successes") => Some(Event::Deleted),
            Some("carry" | "prune-as-v059") => Some(Event::Pruned),
            Some(_) | None => None,
        },
        Op::Crash(_, op) => event(op),
        Op::Begin { .. }
        | Op::Produce(..)
        | Op::Abort(_)
        | Op::Beat(_)
        | Op::Report(_)
        | Op::RequestCancel(_)
        | Op::Ask(..)
        | Op::Progress(..)
        | Op::Start(_)
        | Op::Clear(_)
        | Op::Extend(..)
        | Op::DeadLetter(_)
        | Op::Pause(..)
        | Op::Resume(_)
        | Op::Keep { .. }
        | Op::KeepSlot(_)
        | Op::Cron(..)
        | Op::Move(..)
        | Op::MoveLane(..)
        | Op::Rotate(_)
        | Op::Rollup
        | Op::Rebuild
        | Op::Distrust
        | Op::Counts(_)
        | Op::Oldest(_)
        | Op::Show(_)
        | Op::Advance(_)
        | Op::Restart
        | Op::Plant { .. }
        | Op::Miscount { .. } => None,
    }
}

/// The event behind a change. Ending a job can also enqueue its hook, or apply a requested cancellation.
fn cause(op: &Op, from: Option<JobState>, to: Option<JobState>) -> Option<Event> {
    match (from, to, op) {
        (_, _, Op::Crash(_, op)) => cause(op, from, to),
        // A pruned dependant that is retried counts as a new job.
        (None, Some(JobState::Available), Op::Action(_) | Op::Retry(_) | Op::RunRequests) => {
            Some(Event::Enqueued)
        }
        (
            None,
            _,
            Op::Action(_)
            | Op::Finish(..)
            | Op::Cancel(_)
            | Op::ForceCancels
            | Op::RunRequests
            | Op::Rescue
            | Op::RescueSilent,
        ) => Some(Event::Scheduled),
        (
            _,
            Some(JobState::Cancelled),
            Op::Action(_) | Op::Finish(..) | Op::RunRequests | Op::Rescue | Op::RescueSilent,
        ) => Some(Event::Cancelled),
        _ => event(op),
    }
}

/// Histories that chance doesn't make: it discards only by kind and queue, cancels no job that runs, has no worker die,
/// and rarely reschedules a dependant.
const OTHERS: [&[&str]; 4] = [
    &["track", "track parents=1", "run any 0 in 50s"],
    &["enqueue 1 a/2", "cancel any 0", "discard any 0"],
    &["enqueue 1 a/2", "claim a/2 1", "stop all"],
    &["beat 1", "enqueue 2 a/2", "claim a/2 2", "start job 1", "advance 100s", "rescue silent"],
];

/// Whether the job has an open attempt. Its row shows that only if the claim has named a worker.
fn is_claimed(world: &World, job: JobId) -> bool {
    use awa_core::{Location, Reply, Step};
    use awa_model_tests::world::{Applied, SessionId};
    let reader = SessionId(u8::MAX);
    let mut world = world.clone();
    world.begin(reader);
    let located = world.apply(reader, &Step::LocateJob { job });
    matches!(located, Applied::Reply(Reply::Located(Some(Location::Running(_)))))
}

/// The states as the table means them: a job that a worker holds is running, even if its lease says that it waits.
fn states(world: &World) -> BTreeMap<JobId, JobState> {
    let mut states = world.states();
    let waiting = world.job_rows(|job| states.get(&job) == Some(&JobState::WaitingExternal));
    let held = waiting.iter().filter(|row| is_claimed(world, row.job));
    states.extend(held.map(|row| (row.job, JobState::Running)));
    states
}

/// Plays random histories, and collects each change of a job's state.
fn lived() -> BTreeSet<Change> {
    let (mut runner, rings) = (TestRunner::deterministic(), Rings::SMALL);
    let random = history(Clock::Stands, 10..=60);
    let mut histories: Vec<Vec<Op>> =
        (0..150).map(|_| random.new_tree(&mut runner).unwrap().current()).collect();
    histories.extend((0..40).map(|_| mixed_history(6).new_tree(&mut runner).unwrap().current()));
    histories.extend(OTHERS.map(|ops| ops.iter().map(|op| op.parse().unwrap()).collect()));
    let mut lived = BTreeSet::new();
    for ops in histories {
        let world = World::new(rings.queue, rings.lease, rings.claim);
        let mut player = Player::new(OnWorld::new(world)).map_err(|(_, wrong)| wrong).unwrap();
        for op in ops {
            let before = states(&player.storage.world);
            player.play(&op).unwrap();
            let after = states(&player.storage.world);
            for job in before.keys().chain(after.keys()) {
                let (from, to) = (before.get(job).copied(), after.get(job).copied());
                if from != to {
                    let event =
                        cause(&op, from, to).unwrap_or_else(|| panic!("{op} changed job {job}"));
                    lived.insert(Change { from, event, to });
                }
            }
        }
    }
    lived
}

#[test]
#[ignore = "large"]
fn jobs_live_as_the_table_says() {
    let table: BTreeSet<Change> = LIFE.iter().copied().collect();
    assert_eq!(table.len(), LIFE.len(), "a change stands twice");
    let lived = lived();
    let differ: Vec<_> = table.symmetric_difference(&lived).collect();
    assert!(differ.is_empty(), "in the table or in random histories alone: {differ:#?}");
}

/// The table as a diagram for Mermaid.
fn diagram() -> String {
    let name = |state: Option<JobState>| state.map_or("[*]", JobState::as_str);
    let mut arrows: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for Change { from, event, to } in LIFE {
        arrows.entry((*from, *to)).or_default().push(event.as_str());
    }
    let arrow = |((from, to), events): (_, Vec<&str>)| {
        format!("    {} --> {}: {}\n", name(from), name(to), events.join(", "))
    };
    let arrows: String = arrows.into_iter().map(arrow).collect();
    format!("```mermaid\nstateDiagram-v2\n{arrows}```\n")
}

/// `AWA_REWRITE_SCENARIOS=1` draws it anew.
#[test]
fn the_diagram_shows_the_table() {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("../ARCHITECTURE.md");
    let text = fs::read_to_string(&path).unwrap();
    let begin = text.find("```mermaid\nstateDiagram").expect("the diagram");
    let end = begin + text[begin..].find("```\n").expect("its end") + "```\n".len();
    if env::var_os("AWA_REWRITE_SCENARIOS").is_some() {
        fs::write(&path, format!("{}{}{}", &text[..begin], diagram(), &text[end..])).unwrap();
    } else {
        assert_eq!(&text[begin..end], diagram(), "run this test with AWA_REWRITE_SCENARIOS=1");
    }
}
