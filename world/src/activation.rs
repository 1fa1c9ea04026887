//! Activation. A test can declare that an older program leads, or that a session is an older worker.

use awa_core::{DeactivateOutcome, Reply};

use super::lock::{Key, Mode, SessionId};
use super::rows::{FlowRow, Installation};
use super::table::{SETTLED, View};
use super::{Done, Mutation, Raised, Stop, World};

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

    /// Declares which session is a worker of an older release. Its claims fail once the installation is
    /// activated, its outcomes don't find carried receipts, and its retries reopen no registrations.
    pub const fn set_older_worker(&mut self, session: Option<SessionId>) {
        self.older_worker = session;
    }

    pub(crate) fn is_older(&self, s: SessionId) -> bool {
        self.older_worker == Some(s)
    }

    /// Remembers what a check in a statement before the claim would find, for the mutant that relies on one.
    pub(crate) fn note_activation(&mut self, s: SessionId) {
        if self.is_older(s) {
            self.txn(s).was_activated = self.has(&self.view(s), Installation::Activated);
        }
    }

    /// Models the default of a claim's `protocol`. Returns whether an older worker claims.
    pub(crate) fn admit_older(&mut self, s: SessionId) -> Done<bool> {
        if !self.is_older(s) {
            return Ok(false);
        }
        let is_early = self.mutation == Mutation::MarkerReadBeforeClaim;
        if if is_early { self.txn(s).was_activated } else { self.is_activated(s)? } {
            return Err(Stop::Raised(Raised::OlderPrograms("this worker".to_owned())));
        }
        Ok(true)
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
            let view = self.view(s);
            self.tables.flows.take(&view, by, |(_, row)| matches!(row, FlowRow::Declared(_)));
        }
        Ok(outcome)
    }

    /// The same list as in the SQL function `activation_blockers`.
    fn activation_blockers(&mut self, s: SessionId) -> Done<Vec<(String, i64)>> {
        self.read(s, super::attempt::CLAIMS)?;
        let (t, view) = (&self.tables, self.view(s));
        let registered = self.places_of(&view, &|job| self.promise(&view, job, "").is_some());
        let has_limits =
            |(_, row): &&(_, FlowRow)| matches!(row, FlowRow::Settings(it) if it.limits.is_some());
        let mut all = [
            ("carried attempts", self.open_claims(&view, |c| c.carried.is_some()).len()),
            ("extended attempts", t.leases.seen(&view).count()),
            ("workers with a longer heartbeat timeout", self.declared_leases(&view).len()),
            ("queues with limits", t.flows.seen(&view).filter(has_limits).count()),
            (
                "jobs held back by limits",
                t.deferred.seen(&view).filter(|d| d.parked.is_some()).count(),
            ),
            (
                "schedules that skip overlapping runs",
                t.schedules.seen(&view).filter(|of| of.skip_overlap).count(),
            ),
            ("schedules with failure hooks", self.schedules_with_hooks(s)),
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
