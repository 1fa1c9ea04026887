//! Decides which enqueues of a process share a transaction.
//!
//! Most of what a single enqueue costs the server is per transaction and per statement, not per job. A
//! call that finds few others under way begins at once, by itself. Otherwise it waits, and all calls that wait
//! by the end of a transaction share the next one. While several wait each time, one shared
//! transaction follows another, and every call joins the next. So a lone producer is never held up, no
//! call waits for a timer, and groups grow with the load.

use alloc::collections::VecDeque;
use alloc::vec::Vec;

use super::Tick;
use crate::job::NewJob;
use crate::time::Span;

/// Calls that run by themselves before others wait.
const ALONE_MAX: usize = 2;
/// How long calls wait while no transaction before them ends: those may hang on connections that are lost, while
/// other connections work.
pub const PATIENCE: Span = Span::from_secs(1);
/// Jobs of one call that may share a transaction. Larger calls gain little by it.
const CALL_JOBS_MAX: usize = 16;
/// Bytes of one call's jobs that may share a transaction.
const CALL_BYTES_MAX: usize = 16 << 10;
/// Jobs of one shared transaction.
const GROUP_JOBS_MAX: usize = 512;
/// Bytes of the jobs of one shared transaction.
const GROUP_BYTES_MAX: usize = 256 << 10;

/// The size of a call that may share a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct CallSize {
    jobs: usize,
    bytes: usize,
}

impl CallSize {
    /// The size of a call that enqueues `jobs`. `None`: it must go by itself, because it has no jobs or too
    /// many, or because they are large.
    #[must_use]
    pub fn shared(jobs: &[NewJob]) -> Option<Self> {
        if jobs.is_empty() || jobs.len() > CALL_JOBS_MAX {
            return None;
        }
        let bytes = |job: &NewJob| job.args.len() + job.payload.as_ref().map_or(0, |p| p.len());
        let size = Self { jobs: jobs.len(), bytes: jobs.iter().map(bytes).sum() };
        (size.bytes <= CALL_BYTES_MAX).then_some(size)
    }
}

/// The right to run a transaction that others may wait for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct GroupPermit {
    epoch: u64,
}

/// The number of a call that waits.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Ticket(u64);

/// When a call begins.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
#[must_use = "others wait for a call that has a permit"]
pub enum Turn<C> {
    /// At once, by itself. [`EnqueueGroups::handle_ended`] must follow.
    Now(C, GroupPermit),
    /// When [`EnqueueGroups::poll`] gives it.
    Wait(Ticket),
}

/// The next calls that waited.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub enum Next<C> {
    /// These calls share a transaction, in the order in which they came. The task polls again after it.
    Group(Vec<C>),
    /// No other call waited. This one runs by itself, with the task's permit, and the task ends.
    Alone(C),
}

#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Waiting<C> {
    ticket: Ticket,
    size: CallSize,
    call: C,
}

/// The small enqueues of one process. `C` is a call as the host keeps it.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct EnqueueGroups<C> {
    waiting: VecDeque<Waiting<C>>,
    /// Calls that run by themselves.
    alone: usize,
    /// Whether a task runs one group after another.
    has_task: bool,
    /// Permits of earlier epochs count no more: their transactions hang.
    epoch: u64,
    /// When a transaction last began or ended.
    moved_at: Tick,
    next_ticket: u64,
}

impl<C> Default for EnqueueGroups<C> {
    fn default() -> Self {
        Self {
            waiting: VecDeque::new(),
            alone: 0,
            has_task: false,
            epoch: 0,
            moved_at: Tick::default(),
            next_ticket: 0,
        }
    }
}

impl<C> EnqueueGroups<C> {
    /// A call begins or waits.
    pub fn handle_call(&mut self, size: CallSize, call: C, now: Tick) -> Turn<C> {
        if self.is_blocked() && self.has_stopped(now) {
            // This call begins, and its end leads to those that wait.
            self.begin_epoch();
        }
        if !self.is_blocked() {
            self.alone += 1;
            self.moved_at = now;
            return Turn::Now(call, GroupPermit { epoch: self.epoch });
        }
        let ticket = Ticket(self.next_ticket);
        self.next_ticket += 1;
        self.waiting.push_back(Waiting { ticket, size, call });
        Turn::Wait(ticket)
    }

    fn is_blocked(&self) -> bool {
        self.has_task || self.alone >= ALONE_MAX
    }

    /// Whether no transaction has begun or ended for long.
    fn has_stopped(&self, now: Tick) -> bool {
        self.moved_at.after(PATIENCE) <= now
    }

    /// Forgets the transactions that are under way. Nobody waits for them any more.
    fn begin_epoch(&mut self) {
        self.epoch += 1;
        (self.alone, self.has_task) = (0, false);
    }

    /// A call that ran by itself has ended. `true`: others wait, and a task must begin that polls with this
    /// permit.
    #[must_use = "others would wait for a task that doesn't exist"]
    pub fn handle_ended(&mut self, permit: GroupPermit, now: Tick) -> bool {
        if permit.epoch != self.epoch {
            return false;
        }
        self.moved_at = now;
        self.alone -= 1;
        let begins = !self.has_task && !self.waiting.is_empty();
        self.has_task |= begins;
        begins
    }

    /// The next calls for the task that has this permit. `None`: the task ends.
    pub fn poll(&mut self, permit: GroupPermit, now: Tick) -> Option<Next<C>> {
        if permit.epoch != self.epoch {
            return None;
        }
        self.moved_at = now;
        if self.waiting.len() < 2 {
            self.has_task = false;
            let last = self.waiting.pop_front()?;
            self.alone += 1;
            return Some(Next::Alone(last.call));
        }
        let (mut jobs, mut bytes) = (0, 0);
        let fits = |waiting: &&Waiting<C>| {
            jobs += waiting.size.jobs;
            bytes += waiting.size.bytes;
            jobs <= GROUP_JOBS_MAX && bytes <= GROUP_BYTES_MAX
        };
        let count = self.waiting.iter().take_while(fits).count();
        Some(Next::Group(self.waiting.drain(..count).map(|waiting| waiting.call).collect()))
    }

    /// The task that had this permit is gone, with its runtime. The next call that ends begins another.
    pub fn handle_lost_task(&mut self, permit: GroupPermit) {
        if permit.epoch == self.epoch {
            self.has_task = false;
        }
    }

    /// A call has waited for [`PATIENCE`]. If the transactions before it hang, it is given back, to run by itself. `None`:
    /// they go on, or its own transaction has begun.
    pub fn handle_impatient(&mut self, ticket: Ticket, now: Tick) -> Option<(C, GroupPermit)> {
        if !self.has_stopped(now) {
            return None;
        }
        let call = self.handle_withdrawn(ticket)?;
        self.begin_epoch();
        (self.alone, self.moved_at) = (1, now);
        Some((call, GroupPermit { epoch: self.epoch }))
    }

    /// The caller no longer waits. Its call is given back, unless its transaction has begun.
    pub fn handle_withdrawn(&mut self, ticket: Ticket) -> Option<C> {
        // Tickets ascend.
        let at = self.waiting.binary_search_by_key(&ticket.0, |waiting| waiting.ticket.0).ok()?;
        self.waiting.remove(at).map(|waiting| waiting.call)
    }
}

#[cfg(test)]
mod tests {
    use core::mem;

    use super::*;
    use crate::LaneId;
    use crate::names::Kind;
    use crate::runtime::scrambled;

    const SMALL: CallSize = CallSize { jobs: 1, bytes: 30 };

    /// The host of a history, which does what it is told to.
    #[derive(Default)]
    struct Host {
        groups: EnqueueGroups<u64>,
        calls: u64,
        /// Calls that run by themselves.
        alone: Vec<GroupPermit>,
        tasks: Vec<GroupPermit>,
        waiting: Vec<(Ticket, u64)>,
        now: Tick,
        begun: Vec<u64>,
        shared: usize,
    }

    impl Host {
        fn call(&mut self, size: CallSize) {
            self.calls += 1;
            match self.groups.handle_call(size, self.calls, self.now) {
                Turn::Now(call, permit) => {
                    self.begun.push(call);
                    self.alone.push(permit);
                }
                Turn::Wait(ticket) => self.waiting.push((ticket, self.calls)),
            }
        }

        fn end(&mut self, nth: usize) {
            let permit = self.alone.swap_remove(nth);
            if self.groups.handle_ended(permit, self.now) {
                self.tasks.push(permit);
            }
        }

        fn poll(&mut self, nth: usize) {
            let permit = self.tasks[nth];
            let next = self.groups.poll(permit, self.now);
            let calls = match next {
                Some(Next::Group(calls)) => {
                    assert!(calls.len() > 1 && calls.is_sorted(), "{calls:?}");
                    self.shared += calls.len();
                    calls
                }
                Some(Next::Alone(call)) => {
                    self.alone.push(self.tasks.swap_remove(nth));
                    [call].into()
                }
                None => {
                    self.tasks.swap_remove(nth);
                    return;
                }
            };
            self.waiting.retain(|(_, call)| !calls.contains(call));
            self.begun.extend(calls);
        }

        fn lose_patience(&mut self, nth: usize) {
            let (ticket, call) = self.waiting.remove(nth);
            assert_eq!(self.groups.handle_impatient(ticket, self.now), None, "they go on");
            self.now = self.now.after(PATIENCE);
            let (back, permit) = self.groups.handle_impatient(ticket, self.now).unwrap();
            assert_eq!(back, call);
            assert_eq!(self.groups.handle_withdrawn(ticket), None, "given back once");
            self.begun.push(call);
            self.alone.push(permit);
        }

        /// Each call that waits has a permit before it whose end leads to it.
        fn check(&self) {
            let mut permits = self.alone.iter().chain(&self.tasks);
            let is_seen_to = permits.any(|permit| permit.epoch == self.groups.epoch);
            assert!(self.waiting.is_empty() || is_seen_to, "{:?}", self.groups);
        }
    }

    /// In whatever order calls come, end, hang and lose patience, each begins once, and none is forgotten.
    #[test]
    fn each_call_begins_once() {
        let mut shared = 0;
        for seed in 0..2_000 {
            let mut host = Host::default();
            for step in 0..300 {
                let draw = scrambled(seed * 1_000 + step) as usize;
                let (act, nth) = (draw % 100, draw / 100);
                if act < 45 {
                    host.call(SMALL);
                } else if act < 75 && !host.alone.is_empty() {
                    host.end(nth % host.alone.len());
                } else if act < 99 && !host.tasks.is_empty() {
                    host.poll(nth % host.tasks.len());
                } else if act == 99 && !host.waiting.is_empty() {
                    host.lose_patience(nth % host.waiting.len());
                }
                host.check();
            }
            while !(host.alone.is_empty() && host.tasks.is_empty()) {
                if host.alone.is_empty() {
                    host.poll(0)
                } else {
                    host.end(0)
                }
                host.check();
            }
            host.begun.sort_unstable();
            assert!(host.begun.iter().copied().eq(1..=host.calls), "seed {seed}");
            shared += host.shared;
        }
        assert!(shared > 10_000, "{shared}");
    }

    /// Producers that enqueue again and again settle into one transaction for all of them; the last one
    /// that stays is by itself again.
    #[test]
    fn producers_that_return_share_all_transactions() {
        let mut host = Host::default();
        for _ in 0..8 {
            host.call(SMALL);
        }
        assert_eq!((host.alone.len(), host.waiting.len()), (ALONE_MAX, 8 - ALONE_MAX));
        while !host.alone.is_empty() {
            host.end(0);
            host.call(SMALL);
        }
        for _ in 0..5 {
            assert_eq!((host.waiting.len(), host.tasks.len()), (8, 1));
            host.poll(0);
            assert_eq!(host.waiting, []);
            for _ in 0..8 {
                host.call(SMALL);
            }
        }
        host.poll(0);
        for _ in 0..3 {
            host.call(SMALL);
            if !host.tasks.is_empty() {
                host.poll(0);
            }
            assert_eq!((host.tasks.len(), host.alone.len(), host.waiting.len()), (0, 1, 0));
            host.end(0);
        }
    }

    /// Callers with less patience wait, and leave, one after another. Once no transaction has ended for long, the next
    /// call begins at once, and those that still wait follow it.
    #[test]
    fn a_call_passes_those_that_hang() {
        let mut host = Host::default();
        for _ in 0..ALONE_MAX + 3 {
            host.call(SMALL);
        }
        let (gone, call) = host.waiting.remove(0);
        assert_eq!(host.groups.handle_withdrawn(gone), Some(call));
        assert_eq!(host.groups.handle_withdrawn(gone), None);
        host.now = host.now.after(PATIENCE);
        host.call(SMALL);
        assert_eq!((host.alone.len(), host.waiting.len()), (ALONE_MAX + 1, 2));
        host.end(ALONE_MAX);
        host.poll(0);
        assert_eq!((host.shared, host.waiting.len()), (2, 0));
        host.end(0);
        host.check();
    }

    /// A task that ends with its runtime leaves calls behind. The next call that ends takes care of them.
    #[test]
    fn a_lost_task_is_replaced() {
        let mut host = Host::default();
        for _ in 0..ALONE_MAX + 3 {
            host.call(SMALL);
        }
        mem::take(&mut host.alone).into_iter().for_each(|permit| {
            if host.groups.handle_ended(permit, host.now) {
                host.tasks.push(permit);
            }
        });
        host.groups.handle_lost_task(host.tasks.remove(0));
        host.call(SMALL);
        host.end(0);
        host.poll(0);
        assert_eq!((host.waiting.len(), host.shared), (0, 3));
    }

    /// A group has a bounded size, and large calls are in none.
    #[test]
    fn groups_are_bounded() {
        let job = |bytes: usize| {
            let args = alloc::format!("\"{}\"", "x".repeat(bytes - 2));
            NewJob::new(LaneId(1), Kind::new("k").unwrap(), args, 1, None).unwrap()
        };
        let size = |jobs: usize, bytes| CallSize::shared(&alloc::vec![job(bytes); jobs]);
        assert_eq!(size(1, 10), Some(CallSize { jobs: 1, bytes: 10 }));
        assert!(size(CALL_JOBS_MAX, CALL_BYTES_MAX / CALL_JOBS_MAX).is_some());
        assert_eq!(
            [size(0, 10), size(CALL_JOBS_MAX + 1, 10), size(1, CALL_BYTES_MAX + 1)],
            [None; 3]
        );
        for (call, most) in [
            (CallSize { jobs: 1, bytes: 10 }, GROUP_JOBS_MAX),
            (CallSize { jobs: 1, bytes: CALL_BYTES_MAX }, GROUP_BYTES_MAX / CALL_BYTES_MAX),
        ] {
            let mut host = Host::default();
            for _ in 0..ALONE_MAX + most + 2 {
                host.call(call);
            }
            host.end(0);
            host.poll(0);
            assert_eq!((host.shared, host.waiting.len()), (most, 2), "{call:?}");
        }
    }
}
