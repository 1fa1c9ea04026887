//! Activation. The World runs no older programs; a test can only declare that some are running.

use awa_core::{DeactivateOutcome, Reply};

use super::lock::{Key, Mode, Rel, SessionId};
use super::rows::Installation;
use super::table::{SETTLED, View};
use super::{Done, Raised, Stop, World};

impl World {
    /// Declares whether a program of an older release leads, which prevents activation.
    pub fn set_older_leader(&mut self, leads: bool) {
        let rows = &mut self.tables.installation;
        rows.truncate(SETTLED, |row| *row == Installation::OlderLeader);
        rows.end(SETTLED, true, None);
        if leads {
            rows.insert(SETTLED, Installation::OlderLeader);
        }
    }

    /// Models the SQL function `activate`. It may wait, so a step must call it before its first write.
    pub(crate) fn activate(&mut self, s: SessionId) -> Done<()> {
        if self.is_activated(s)? {
            return Ok(());
        }
        if self.has(&self.view(s), Installation::OlderLeader) {
            return Err(Stop::Raised(Raised::OlderPrograms("the leader".to_owned())));
        }
        let by = self.xid(s);
        self.tables.installation.insert(by, Installation::Activated);
        Ok(())
    }

    pub(crate) fn is_activated(&mut self, s: SessionId) -> Done<bool> {
        self.locks.take(s, Key::Activation, Mode::AccessShare).map_err(Stop::Waits)?;
        Ok(self.has(&self.view(s), Installation::Activated))
    }

    pub(super) fn deactivate(&mut self, s: SessionId) -> Done<Reply> {
        match self.try_deactivate(s) {
            Ok(outcome) => Ok(Reply::Deactivated(outcome)),
            Err(stop) => self.bounded(s, Err(stop)),
        }
    }

    fn try_deactivate(&mut self, s: SessionId) -> Done<DeactivateOutcome> {
        let blockers = self.activation_blockers(s)?;
        if !blockers.is_empty() {
            return Ok(DeactivateOutcome::new(self.is_activated(s)?, blockers));
        }
        self.lock(s, Key::Activation)?;
        // PostgreSQL logs exclusive locks for standbys, which assigns a transaction id.
        let by = self.xid(s);
        let outcome = DeactivateOutcome::new(self.is_activated(s)?, self.activation_blockers(s)?);
        if outcome == DeactivateOutcome::Deactivated {
            self.tables.installation.truncate(by, |row| *row == Installation::Activated);
        }
        Ok(outcome)
    }

    /// The same list as in the SQL function `activation_blockers`.
    fn activation_blockers(&mut self, s: SessionId) -> Done<Vec<(String, i64)>> {
        self.read(s, &[Rel::Leases])?;
        let (t, view) = (&self.tables, self.view(s));
        let registered = self.places_of(&view, &|job| self.promise(&view, job, "").is_some());
        let mut all = [
            ("extended attempts", t.leases.seen(&view).count()),
            (
                "schedules that skip overlapping runs",
                t.schedules.seen(&view).filter(|of| of.skip_overlap).count(),
            ),
            (
                "tracked jobs or jobs with steps",
                registered.iter().filter(|job| !job.state.is_terminal()).count(),
            ),
        ];
        all.sort_unstable();
        let used = all.into_iter().filter(|(_, uses)| *uses > 0);
        Ok(used.map(|(feature, uses)| (feature.to_owned(), uses as i64)).collect())
    }

    fn has(&self, view: &View, row: Installation) -> bool {
        self.tables.installation.seen(view).any(|seen| *seen == row)
    }
}
