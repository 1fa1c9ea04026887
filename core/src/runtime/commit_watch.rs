//! Learns when callers' transactions that enqueued jobs commit, so that workers are notified then.
//!
//! The client sends nothing of such a transaction but the enqueue, and doesn't see its COMMIT. A NOTIFY inside it would
//! make commits wait for one another. So the client asks the server, on a connection of its own, whether the
//! transaction is over: after a millisecond, and then after half of the time that it has been open. A job waits for
//! that time at most, or for the next poll of its workers.

use alloc::collections::{BTreeMap, BTreeSet};
use alloc::vec::Vec;
use core::mem;

use super::Tick;
use super::notify_debounce::{Frequency, PAUSE};
use crate::ids::{LaneId, Xid};
use crate::step::ask::WakeCommitted;
use crate::time::Span;

/// Least time between two questions about one transaction.
const AGAIN_FIRST: Span = Span::from_ms(1);
/// How long a transaction is watched: the polls of idle workers come as often by then.
const WATCHED_FOR: Span = Span::from_secs(4);
/// Upper bound on transactions that are watched; the jobs of others are found by polls.
const TRANSACTIONS_MAX: usize = 1_000;

/// Callers' transactions with new jobs that may still be open.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct CommitWatch {
    open: BTreeMap<Xid, Open>,
    asked_at: Option<Tick>,
    /// While transactions are frequent, questions rest as notifications do.
    enqueues: Frequency,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Open {
    lanes: BTreeSet<LaneId>,
    since: Tick,
    next_at: Tick,
}

impl CommitWatch {
    /// The transaction `xid` appended jobs to these lanes, and is still open.
    pub fn handle_enqueued(&mut self, xid: Xid, lanes: Vec<LaneId>, now: Tick) {
        if lanes.is_empty()
            || (self.open.len() >= TRANSACTIONS_MAX && !self.open.contains_key(&xid))
        {
            return;
        }
        self.enqueues.handle(now);
        let open = Open { lanes: BTreeSet::new(), since: now, next_at: now.after(AGAIN_FIRST) };
        self.open.entry(xid).or_insert(open).lanes.extend(lanes);
    }

    /// The question to ask now, about all transactions that are due. Those are forgotten unless
    /// [`CommitWatch::handle_open`] names them.
    pub fn poll(&mut self, now: Tick) -> Option<Asked> {
        if self.next_wake().is_none_or(|due| due > now) {
            return None;
        }
        self.asked_at = Some(now);
        self.ask(|open| open.next_at <= now)
    }

    /// A question about all transactions, due or not.
    pub fn hurry(&mut self) -> Option<Asked> {
        self.ask(|_| true)
    }

    fn ask(&mut self, is_due: impl Fn(&Open) -> bool) -> Option<Asked> {
        let all = mem::take(&mut self.open).into_iter();
        let (asked, open) = all.partition::<BTreeMap<_, _>, _>(|(_, open)| is_due(open));
        self.open = open;
        (!asked.is_empty()).then_some(Asked(asked))
    }

    /// These transactions of a question are still open. They are asked about again, unless they have been open for long.
    pub fn handle_open(&mut self, asked: Asked, still_open: &[Xid], now: Tick) {
        for (xid, open) in asked.0 {
            let age = now.since(open.since);
            if still_open.contains(&xid) && age < WATCHED_FOR {
                let again = Span::from_us(age.us() as u64 / 2).max(AGAIN_FIRST);
                let mut open = Open { next_at: now.after(again), ..open };
                // It may have enqueued to other lanes meanwhile.
                if let Some(newer) = self.open.remove(&xid) {
                    open.lanes.extend(newer.lanes);
                }
                self.open.insert(xid, open);
            }
        }
    }

    /// When to poll again if no job comes before; `None`: no transaction is open.
    #[must_use]
    pub fn next_wake(&self) -> Option<Tick> {
        let due = self.open.values().map(|open| open.next_at).min()?;
        let rested = self.asked_at.filter(|_| self.enqueues.are_many());
        Some(rested.map_or(due, |asked| due.max(asked.after(PAUSE))))
    }
}

/// Transactions that the server is asked about.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Asked(BTreeMap<Xid, Open>);

impl Asked {
    /// The question, which also notifies the workers of those that have committed.
    #[must_use]
    pub fn question(&self) -> WakeCommitted {
        let waiting = self.0.iter().map(|(xid, open)| (*xid, open.lanes.iter().copied().collect()));
        WakeCommitted { waiting: waiting.collect() }
    }
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use alloc::vec;

    use super::*;

    fn ms(ms: u64) -> Tick {
        Tick::default().after(Span::from_ms(ms))
    }

    fn asked(asked: &Asked) -> Vec<u64> {
        asked.question().waiting.iter().map(|(xid, _)| xid.0).collect()
    }

    /// A transaction of a second is asked about some twenty times, and its jobs wait for half a second at most.
    #[test]
    fn a_transaction_is_asked_about_ever_more_rarely() {
        let mut watch = CommitWatch::default();
        watch.handle_enqueued(Xid(7), vec![], ms(0));
        assert_eq!(watch.next_wake(), None, "nobody waits for jobs that are deferred");
        watch.handle_enqueued(Xid(7), vec![LaneId(2)], ms(0));
        watch.handle_enqueued(Xid(7), vec![LaneId(1), LaneId(2)], ms(0));
        assert_eq!(watch.poll(ms(0)), None);
        let mut times = 0;
        while let Some(due) = watch.next_wake() {
            let question = watch.poll(due).unwrap();
            assert_eq!(question.question().waiting, [(Xid(7), vec![LaneId(1), LaneId(2)])]);
            let late = due.since(Tick::default()).us() / 2;
            watch.handle_open(question, &[Xid(7)], due);
            let again = watch.next_wake().map_or(0, |again| again.since(due).us());
            assert!(again <= late.max(AGAIN_FIRST.us()), "{again} µs after {due}");
            times += 1;
        }
        assert!((10..30).contains(&times), "{times}");
    }

    #[test]
    fn a_transaction_that_is_over_is_forgotten() {
        let mut watch = CommitWatch::default();
        for xid in 1..=3 {
            watch.handle_enqueued(Xid(xid), vec![LaneId(1)], ms(0));
        }
        let question = watch.poll(ms(1)).unwrap();
        assert_eq!((asked(&question), watch.next_wake()), (vec![1, 2, 3], None));
        watch.handle_enqueued(Xid(2), vec![LaneId(9)], ms(1));
        watch.handle_open(question, &[Xid(2)], ms(1));
        watch.handle_enqueued(Xid(4), vec![LaneId(1)], ms(1));
        let both = [(Xid(2), vec![LaneId(1), LaneId(9)]), (Xid(4), vec![LaneId(1)])];
        assert_eq!(watch.hurry().unwrap().question().waiting, both);
        assert_eq!((watch.hurry(), watch.next_wake()), (None, None));
    }

    #[test]
    fn many_transactions_share_a_question() {
        let mut watch = CommitWatch::default();
        for xid in 0..2 * TRANSACTIONS_MAX as u64 {
            watch.handle_enqueued(Xid(xid), vec![LaneId(1)], ms(0));
        }
        assert_eq!(asked(&watch.poll(ms(1)).unwrap()).len(), TRANSACTIONS_MAX);
        for xid in 0..4 {
            watch.handle_enqueued(Xid(xid), vec![LaneId(1)], ms(1));
        }
        assert_eq!((watch.next_wake(), watch.poll(ms(5))), (Some(ms(6)), None));
        assert_eq!(asked(&watch.poll(ms(6)).unwrap()).len(), 4);
    }
}
