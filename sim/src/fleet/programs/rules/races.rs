//! Which side of a race against a sleep may win.

use std::time::Duration;

use tokio::time::Instant;

use super::{Ruling, require};
use crate::fleet::oracle::Oracle;
use crate::fleet::programs::Ledger;
use crate::fleet::programs::syntax::Id;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Winner {
    Event,
    Sleep,
}

/// Bounds on the times of a race's two sides.
#[derive(Clone, Copy, Default)]
pub(crate) struct Race {
    pub(crate) sleep_began_after: Option<Instant>,
    pub(crate) sleep_began_before: Option<Instant>,
    pub(crate) event_after: Option<Instant>,
    pub(crate) event_before: Option<Instant>,
    /// Whether the failure of a child has ended the race, and with it the job.
    pub(crate) has_failed: bool,
    winner: Option<Winner>,
}

impl Ledger {
    pub(crate) fn race(&mut self, id: Id) -> &mut Race {
        self.seen.races.entry(id).or_default()
    }
}

impl Oracle {
    pub(crate) fn race_ends(&mut self, job: Id, id: Id, sleep: Duration, winner: Winner) -> Ruling {
        let race = *self.programs.race(id);
        if let Some(first) = self.programs.race(id).winner.replace(winner) {
            require!(first == winner, "sees another winner of the race {id} in a replay");
            return Ok(());
        }
        let found = self.programs.jobs.get(&job).copied();
        // A cancelled job rejects signals.
        if !self.keeps_time(job) || found.is_some_and(|found| found.was_cancelled) {
            return Ok(());
        }
        if let Some(failed_at) = found.and_then(|it| it.failed_at).filter(|_| race.has_failed) {
            self.workflows.cover("repaired races");
            let is_fresh = winner == Winner::Event || failed_at.elapsed() >= sleep;
            require!(is_fresh, "gets no fresh start in its repaired race {id}");
        }
        let earliest_end = race.sleep_began_after.map(|at| at + sleep);
        let may_restart = found.is_some_and(|found| found.was_unsuccessful);
        let latest_end = race.sleep_began_before.filter(|_| !may_restart).map(|at| at + sleep);
        let (loser_before, winner_after) = match winner {
            Winner::Event => (latest_end, race.event_after),
            Winner::Sleep => (race.event_before.or(Some(Instant::now())), earliest_end),
        };
        let is_wrong = loser_before.zip(winner_after).is_some_and(|(loser, winner)| loser < winner);
        require!(!is_wrong, "sees the later side win the race {id}: {winner:?}");
        Ok(())
    }
}
