//! The leader's repairs of sequences that went back: none of the jobs that were enqueued meanwhile is lost.

use std::mem;

use awa_core::Span;
use awa_core::runtime::Tick;
use awa_core::runtime::sequence_repair::{SequenceAction, SequenceRepair, SequencesRepaired};

const MINUTE: Span = Span::from_secs(60);

/// A database with one sequence and one leader.
#[derive(Clone, Default)]
struct Database {
    leader: SequenceRepair<u32>,
    now: Tick,
    is_behind: bool,
    next_transaction: u32,
    /// Open transactions, and whether their jobs got positions at which no claim looks.
    open: Vec<(u32, bool)>,
    /// Committed jobs that no claim finds.
    lost: usize,
}

#[derive(Clone, Copy, Debug)]
enum Event {
    /// The sequence goes back.
    SetBack,
    /// A transaction enqueues a job.
    Enqueue,
    /// The oldest, or the youngest open transaction commits.
    Commit { oldest: bool },
    /// The leader looks after a minute.
    Look,
    /// The same, but the connection breaks once the sequence is right.
    LookInVain,
    /// Leadership is lost and regained.
    Lead,
}

const EVENTS: [Event; 7] = [
    Event::SetBack,
    Event::Enqueue,
    Event::Commit { oldest: true },
    Event::Commit { oldest: false },
    Event::Look,
    Event::LookInVain,
    Event::Lead,
];

impl Database {
    fn transaction(&mut self) -> u32 {
        self.next_transaction += 1;
        self.next_transaction
    }

    fn after(mut self, event: Event) -> Self {
        match event {
            Event::SetBack => self.is_behind = true,
            Event::Enqueue => {
                let transaction = self.transaction();
                self.open.push((transaction, self.is_behind));
            }
            Event::Commit { .. } if self.open.is_empty() => {}
            Event::Commit { oldest } => {
                let (_, is_lost) = self.open.remove(if oldest { 0 } else { self.open.len() - 1 });
                self.lost += usize::from(is_lost);
            }
            Event::Look => self.look(false),
            Event::LookInVain => self.look(true),
            Event::Lead => self.leader.lead(),
        }
        self
    }

    fn look(&mut self, in_vain: bool) {
        self.now = self.now.after(MINUTE);
        while let Some(action) = self.leader.poll(self.now) {
            match action {
                SequenceAction::Compare => self.leader.handle_compared(self.is_behind),
                SequenceAction::Repair(witness) => {
                    let advanced = mem::take(&mut self.is_behind);
                    if in_vain {
                        return;
                    }
                    let witness = witness.unwrap_or_else(|| self.transaction());
                    let is_settled = self.open.iter().all(|(open, _)| *open > witness);
                    self.lost = 0;
                    let witness = (!is_settled).then_some(witness);
                    let repaired = SequencesRepaired { advanced, undecided: false, witness };
                    self.leader.handle_repaired(repaired, self.now);
                }
            }
        }
    }
}

/// Tries every order of up to `left` more events. Once all transactions have ended, three more looks must find
/// all jobs, and then nothing is left to repair.
fn try_all(database: &Database, left: usize, events: &mut Vec<Event>) {
    let mut end = database.clone();
    while !end.open.is_empty() {
        end = end.after(Event::Commit { oldest: true });
    }
    end = end.after(Event::Look).after(Event::Look).after(Event::Look);
    assert_eq!(end.lost, 0, "{events:?}");
    assert_eq!(end.leader.poll(end.now.after(MINUTE)), Some(SequenceAction::Compare), "{events:?}");
    if left > 0 {
        for event in EVENTS {
            events.push(event);
            try_all(&database.clone().after(event), left - 1, events);
            events.pop();
        }
    }
}

/// H73: sequences go back again while an older transaction is open, a repair breaks off, the leader changes.
#[test]
fn no_order_of_events_loses_a_job() {
    try_all(&Database::default(), 7, &mut Vec::new());
}

/// H73: a process that leads again may do so on another server, where its witness means nothing.
#[test]
fn a_new_term_begins_with_a_new_witness() {
    let (mut leader, now) = (SequenceRepair::default(), Tick(7));
    leader.handle_compared(true);
    assert_eq!(leader.poll(now), Some(SequenceAction::Repair(None)));
    let repaired = SequencesRepaired { advanced: true, undecided: false, witness: Some(9) };
    leader.handle_repaired(repaired, now);
    let mut stays = leader.clone();
    assert_eq!(stays.poll(now.after(MINUTE)), Some(SequenceAction::Repair(Some(9))));
    leader.lead();
    assert_eq!(leader.poll(now), Some(SequenceAction::Repair(None)));
}

/// H73: a prune that meets lost jobs has them searched for at once; where only an operator can tell them from others,
/// once an hour.
#[test]
fn a_prune_that_meets_lost_jobs_brings_the_repair_forward() {
    let (mut leader, now) = (SequenceRepair::<u32>::default(), Tick(7));
    assert_eq!(leader.poll(now), Some(SequenceAction::Compare));
    leader.handle_compared(false);
    assert_eq!(leader.poll(now), None);
    leader.handle_passed_over(now);
    assert_eq!(leader.poll(now), Some(SequenceAction::Repair(None)));
    let repaired = SequencesRepaired { advanced: false, undecided: true, witness: None };
    leader.handle_repaired(repaired, now);
    leader.handle_passed_over(now);
    assert_eq!(leader.poll(now), None);
    leader.handle_passed_over(now.after(Span::from_secs(3600)));
    let later = now.after(Span::from_secs(3600));
    assert_eq!(leader.poll(later), Some(SequenceAction::Repair(None)));
}
