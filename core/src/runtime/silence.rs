//! Silent workers: decides when the leader takes a worker for dead, and gives its jobs to others.
//!
//! Processes that don't lead watch, too, so that they need not begin when the leader dies. A worker counts as silent when
//! two clocks agree: the server recorded no heartbeat for 30 s, and the leader itself has seen for 20 s that no new one came.
//! That is as long as a worker's lease, so the
//! worker runs none of its jobs any more, also in these cases:
//!
//! - **An outage of the server**, after which all workers look silent: the leader begins to watch when
//!   its own looks succeed again, so that the others can send a heartbeat first.
//! - **A failover to a standby that lagged behind**: the last heartbeats are lost, but the leases that they
//!   granted continue. Pools and poolers can hide a failover, so silence counts only within one history of the server
//!   ([`Silence::handle_history`]), and the rescue checks that history again ([`crate::ops::InHistory`]).
//! - **A server's clock that is set forwards.** If it is set back, heartbeats seem to lie ahead, and the
//!   leader's clock alone counts.
//! - **Another leader**, which leads within 10 s. If it has just been started, it begins to watch only then, and its predecessor's jobs
//!   take no longer. Those of a worker that had died before may; and if all processes die within 20 s of their start, again and again,
//!   nobody watches for long enough.
//!
//! A look reports a worker after 10 s of silence, and looks are up to 10 s apart. So a dead worker's jobs
//! are given to others after 30 to 41 s, or later if the server could not be reached meanwhile.
//!
//! All these times are longer for a worker that has declared a longer lease ([`Silence::handle_leases`]).
//!
//! The rescue then asks again, under the fences of the worker's claims, whether the last heartbeat is
//! still the one that was watched ([`crate::ops::RescueSilent`]).
//!
//! Claims have no index by worker, since every single job would pay for it. So they are searched only
//! for a worker that is silent, until none of its attempts is open; and once more before its row is
//! removed, in case one of its claims was committed very late.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::Tick;
use super::heartbeat::HeartbeatTimes;
use crate::ids::WorkerId;
use crate::time::Span;
use crate::visibility::HistoryId;
use crate::worker::SilentWorker;

/// A worker whose open attempts are to be ended.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Sweep {
    /// The worker, with the heartbeat that was watched.
    pub worker: SilentWorker,
    /// Whether its row is removed if it has no open attempt.
    pub removes: bool,
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Watched {
    found: SilentWorker,
    /// When a look first found this heartbeat to be the last.
    since: Tick,
    silent_at: Tick,
    removed_at: Tick,
    /// Whether a search found no open attempt.
    is_clear: bool,
    /// The earliest next search.
    search_from: Tick,
}

/// Workers that may be dead, as the leader's looks found them.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct Silence {
    times: HeartbeatTimes,
    watched: BTreeMap<WorkerId, Watched>,
    history: Option<HistoryId>,
    leases: BTreeMap<WorkerId, Span>,
}

impl Silence {
    /// Knows of no worker.
    #[must_use]
    pub const fn new(times: HeartbeatTimes) -> Self {
        Self { times, watched: BTreeMap::new(), history: None, leases: BTreeMap::new() }
    }

    /// The silence from which on looks must report a worker, so that it can be watched in time.
    #[must_use]
    pub const fn reported_after(&self) -> Span {
        self.times.reported_after
    }

    /// Records the identity of the server's history, before the look that it belongs to. If it has changed, every watch
    /// starts again.
    pub fn handle_history(&mut self, history: Option<HistoryId>) {
        if core::mem::replace(&mut self.history, history) != history {
            self.clear();
        }
    }

    /// The history in which the workers were watched.
    #[must_use]
    pub const fn history(&self) -> Option<HistoryId> {
        self.history
    }

    /// Records the declared leases, before the look that they belong to. They must have been read after it.
    pub fn handle_leases(&mut self, leases: Vec<(WorkerId, Span)>) {
        self.leases = leases.into_iter().collect();
    }

    /// Records a look: all workers that have been silent for [`Silence::reported_after`].
    pub fn handle_looked(&mut self, found: Vec<SilentWorker>, now: Tick) {
        let mut before = core::mem::take(&mut self.watched);
        for found in found {
            let same = before.remove(&found.worker).filter(|w| w.found.beat_at == found.beat_at);
            let (since, is_clear, search_from) =
                same.map_or((now, false, Tick(0)), |w| (w.since, w.is_clear, w.search_from));
            let silent_for = found.silent_for.max(now.since(since));
            let at = |limit: Span| now.after(rest(limit, silent_for));
            let worker = found.worker;
            let times = self.leases.get(&worker).map_or(self.times, |l| self.times.with_lease(*l));
            let silent_at = at(times.silent_after).max(since.after(times.watched_for));
            let removed_at = at(times.removed_after).max(silent_at);
            let watched = Watched { found, since, silent_at, removed_at, is_clear, search_from };
            self.watched.insert(worker, watched);
        }
    }

    /// Forgets all workers: the server could not be reached, or is another one.
    pub fn clear(&mut self) {
        self.watched.clear();
    }

    /// Workers whose open attempts are to be ended now.
    #[must_use]
    pub fn due(&self, now: Tick) -> Vec<Sweep> {
        let due = self.watched.values().filter(|watched| watched.due_at() <= now);
        let sweep = |w: &Watched| Sweep { worker: w.found.clone(), removes: w.removed_at <= now };
        due.map(sweep).collect()
    }

    /// The worker's attempts were ended as far as possible; if it `is_clear`, none is open. Otherwise
    /// something is in the way, and the next search waits for a while, because each reads all claims.
    pub fn handle_swept(&mut self, sweep: &Sweep, is_clear: bool, now: Tick) {
        let worker = sweep.worker.worker;
        if is_clear && sweep.removes {
            self.watched.remove(&worker);
        } else if let Some(watched) = self.watched.get_mut(&worker) {
            watched.is_clear = is_clear;
            if !is_clear {
                watched.search_from = now.after(self.times.beat_every);
            }
        }
    }

    /// Time until [`Silence::due`] gives the next worker.
    #[must_use]
    pub fn next_due(&self, now: Tick) -> Option<Span> {
        self.watched.values().map(|watched| watched.due_at().since(now)).min()
    }
}

impl Watched {
    fn due_at(&self) -> Tick {
        let due_at = if self.is_clear { self.removed_at } else { self.silent_at };
        due_at.max(self.search_from)
    }
}

/// The rest of `limit` after `spent`.
const fn rest(limit: Span, spent: Span) -> Span {
    Span::from_us((limit.us() as u64).saturating_sub(spent.us() as u64))
}

#[cfg(test)]
mod tests {
    use alloc::string::String;
    use alloc::vec;

    use super::*;
    use crate::runtime::heartbeat::{Heartbeat, HeartbeatAction};
    use crate::time::Instant;

    const START: Tick = Tick(1_000_000);

    fn later(s: u64) -> Tick {
        START.after(Span::from_secs(s))
    }

    fn silent(worker: i64, beat_at: i64, silent_s: u64) -> SilentWorker {
        let (worker, beat_at) = (WorkerId(worker), Instant::from_unix_us(beat_at));
        let (silent_for, host) = (Span::from_secs(silent_s), String::from("web-3"));
        SilentWorker { worker, beat_at, silent_for, host, process: 7 }
    }

    fn due(silence: &Silence, now: Tick) -> Vec<(i64, bool)> {
        silence.due(now).iter().map(|sweep| (sweep.worker.worker.0, sweep.removes)).collect()
    }

    /// A leader looks every 10 s. A worker counts as silent 30 to 40 s after its last heartbeat.
    #[test]
    fn a_dead_worker_is_silent_within_40_s() {
        for first in 10..20 {
            let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
            assert_eq!(silence.next_due(START), None);
            silence.handle_looked(vec![silent(1, 5, first)], later(first));
            assert_eq!(silence.next_due(later(first)), Some(Span::from_secs(20)));
            assert_eq!(due(&silence, later(first + 19)), []);
            assert_eq!(due(&silence, later(first + 20)), [(1, false)]);
        }
    }

    /// H17: the last heartbeats are lost in a failover, or the server's clock jumps: a worker looks silent
    /// for an hour that sent a heartbeat just before the leader's look.
    #[test]
    fn a_worker_is_never_silent_while_it_has_a_lease() {
        let times = HeartbeatTimes::DEFAULT;
        let mut heart = Heartbeat::new(times, 7);
        assert_eq!(heart.poll(START), Some(HeartbeatAction::Send));
        heart.handle_confirmed(None, START);
        let lease = heart.lease().expect("confirmed");
        let mut silence = Silence::new(times);
        silence.handle_looked(vec![silent(1, 5, 3600)], START);
        let silent_at = START.after(silence.next_due(START).expect("watched"));
        assert!(!lease.covers(START, silent_at), "{silent_at:?}");
    }

    /// The dead worker led. Another process leads 9.5 s later at most, and begins to watch.
    #[test]
    fn another_leader_takes_no_longer() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        silence.handle_looked(vec![silent(1, 5, 15)], later(15));
        assert_eq!(due(&silence, later(35)), [(1, false)]);
    }

    /// A worker dies, and 26 s later the leader. Another process leads 9.5 s after that, and has watched the first since it was reported.
    #[test]
    fn a_leader_that_dies_too_costs_no_time() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        for looked in [9, 18, 27, 36] {
            let found = if looked < 10 { vec![] } else { vec![silent(1, 5, looked)] };
            silence.handle_looked(found, later(looked));
        }
        assert_eq!(silence.next_due(later(36)), Some(Span::from_secs(2)));
        assert_eq!(due(&silence, later(38)), [(1, false)]);
    }

    /// After an outage of an hour all workers look silent. Those that are alive send a heartbeat
    /// before the leader takes anybody for dead.
    #[test]
    fn after_an_outage_everybody_can_send_a_heartbeat_first() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        silence.handle_looked(vec![silent(1, 5, 12), silent(2, 6, 11)], START);
        silence.clear();
        let back = later(3600);
        silence.handle_looked(vec![silent(1, 5, 3612), silent(2, 6, 3611)], back);
        assert_eq!(due(&silence, back.after(Span::from_secs(19))), []);
        let end = back.after(Span::from_secs(20));
        silence.handle_looked(vec![silent(2, 6, 3631)], end);
        assert_eq!(due(&silence, end), [(2, true)]);
    }

    /// A clock that was set forwards makes all workers look silent, too; one that was set back makes
    /// heartbeats lie ahead, and then the leader's clock counts.
    #[test]
    fn a_clock_that_jumps_ends_no_attempt_of_a_live_worker() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        silence.handle_looked(vec![silent(1, 5, 9999)], START);
        silence.handle_looked(vec![silent(1, 8, 9999)], later(10));
        assert_eq!(due(&silence, later(29)), [], "it has sent another heartbeat");

        silence.clear();
        silence.handle_looked(vec![silent(1, 8, 0)], START);
        silence.handle_looked(vec![silent(1, 8, 0)], later(20));
        assert_eq!(silence.next_due(later(20)), Some(Span::from_secs(10)));
        assert_eq!(due(&silence, later(30)), [(1, false)]);
    }

    /// Claims are searched until no attempt is open, and once more before the row is removed.
    #[test]
    fn a_silent_worker_is_searched_for_twice() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        silence.handle_looked(vec![silent(1, 5, 10)], later(10));
        let sweep = silence.due(later(30)).remove(0);
        silence.handle_looked(vec![silent(1, 5, 31)], later(31));
        assert_eq!(due(&silence, later(31)), [(1, false)], "there were more attempts");
        silence.handle_swept(&sweep, true, later(31));
        silence.handle_looked(vec![silent(1, 5, 40)], later(40));
        assert_eq!(silence.next_due(later(40)), Some(Span::from_secs(560)));
        let sweep = silence.due(later(600)).remove(0);
        assert!(sweep.removes);
        silence.handle_swept(&sweep, true, later(600));
        assert_eq!(silence.next_due(later(600)), None);
    }

    /// Another session holds the fence of an attempt. All claims are read again only after 5 s, and other
    /// workers don't wait for that.
    #[test]
    fn a_search_that_ended_nothing_is_not_repeated_at_once() {
        let mut silence = Silence::new(HeartbeatTimes::DEFAULT);
        silence.handle_looked(vec![silent(1, 5, 10), silent(2, 6, 10)], later(10));
        let stuck = silence.due(later(30)).remove(0);
        silence.handle_swept(&stuck, false, later(30));
        silence.handle_looked(vec![silent(1, 5, 31), silent(2, 6, 31)], later(31));
        assert_eq!(due(&silence, later(34)), [(2, false)]);
        assert_eq!(due(&silence, later(35)), [(1, false), (2, false)]);
    }
}
