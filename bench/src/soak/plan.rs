//! Draws the faults of a run from its seed: when they begin and how long they last.

use std::fmt::{self, Display, Formatter};
use std::time::Duration;

use crate::chance::Chance;

/// Something that goes wrong around the queue.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// A worker gets SIGKILL.
    KillWorker,
    /// A worker gets SIGSTOP, and later SIGCONT.
    FreezeWorker,
    /// A worker gets SIGTERM, as in a deployment.
    StopWorker,
    /// Some sessions are ended on the server.
    EndSessions,
    /// All connections of workers and producers are reset.
    CutConnections,
    /// Nothing comes from the server any more, on open connections and new ones.
    SilenceServer,
    /// A foreign session holds the advisory locks of all lanes.
    LockLanes,
    /// A foreign session holds the advisory locks that ends of attempts need.
    LockFences,
    /// A foreign session holds a table exclusively.
    LockTable,
    /// All processes of the server end at once, and it starts again and recovers, as after `pg_ctl stop -m immediate`.
    CrashServer,
    /// A reader keeps an old snapshot.
    PinSnapshot,
    /// Statements and slow commits are cancelled, while the server logs slow statements.
    CancelStatements,
}

impl Fault {
    const EACH: [Self; 12] = [
        Self::KillWorker,
        Self::FreezeWorker,
        Self::StopWorker,
        Self::EndSessions,
        Self::CutConnections,
        Self::SilenceServer,
        Self::LockLanes,
        Self::LockFences,
        Self::LockTable,
        Self::CrashServer,
        Self::PinSnapshot,
        Self::CancelStatements,
    ];
}

/// A fault with its time.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Planned {
    /// Time since the run began.
    pub(crate) at: Duration,
    pub(crate) lasts: Duration,
    pub(crate) fault: Fault,
    /// Selects the worker, table or session.
    pub(crate) which: u64,
}

impl Display for Planned {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        let (at, lasts) = (self.at.as_secs_f64(), self.lasts.as_secs_f64());
        write!(f, "{at:6.1} s  {:?} #{}, {lasts:.1} s", self.fault, self.which)
    }
}

/// Draws faults about five seconds apart: each kind once in random order, then each again. Some overlap.
pub(crate) fn draw(seed: u64, lasts: Duration) -> Vec<Planned> {
    let mut chance = Chance::new(seed, 0);
    let mut plan = Vec::new();
    let mut at = chance.ms(1000, 3000);
    let mut round = Vec::new();
    while at < lasts {
        if round.is_empty() {
            round = Fault::EACH.to_vec();
        }
        let fault = round.swap_remove(chance.below(round.len() as u64) as usize);
        plan.push(Planned { at, lasts: chance.ms(1000, 8000), fault, which: chance.below(1000) });
        at += chance.ms(3000, 7000);
    }
    plan
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_seed_gives_one_plan_and_each_kind_of_fault_comes_up() {
        let minutes = |n: u64| Duration::from_secs(60 * n);
        let plan = draw(7, minutes(2));
        assert_eq!(plan, draw(7, minutes(2)));
        assert_eq!(plan[..], draw(7, minutes(10))[..plan.len()], "a longer run begins alike");
        assert_ne!(plan, draw(8, minutes(2)));
        let of_ci = draw(7, minutes(1));
        for fault in Fault::EACH {
            assert!(of_ci.iter().any(|planned| planned.fault == fault), "{fault:?}");
        }
        assert!(plan.iter().all(|planned| planned.at < minutes(2)));
    }
}
