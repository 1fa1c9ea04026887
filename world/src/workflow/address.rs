//! The addresses of signals and mailboxes. An address's lock stands for the unique index.

use awa_core::limits::PROMISES_KEPT_FOR;
use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::{Instant, JobId, JobState, Reply, Span};

use crate::admin::erased_address;
use crate::job::PLACES;
use crate::lock::{Key, SessionId};
use crate::rows::PromiseRow;
use crate::{Done, Mutation, World};

impl World {
    /// Locks an address, and the promise that has it.
    fn addressed(&mut self, s: SessionId, address: &str) -> Done<Option<PromiseRow>> {
        if self.mutation != Mutation::AddressUnlocked {
            self.lock(s, Key::Promise(JobId(0), address.to_owned()))?;
        }
        let row =
            self.tables.promises.one(&self.view(s), |row| row.address.as_deref() == Some(address));
        if let Some(PromiseRow { promise, .. }) = &row {
            self.lock(s, Key::Promise(promise.job, promise.name.clone()))?;
        }
        Ok(row)
    }

    /// The time of a value that arrives before its signal. A real clock advances between two of them.
    pub(super) fn sending_time(&self, s: SessionId) -> Instant {
        let view = self.view(s);
        let early = self.tables.promises.seen(&view).filter(|row| row.promise.job.0 < 0);
        early
            .filter_map(|row| Some(row.settled_at?.after(Span::from_us(1))))
            .fold(self.now, Instant::max)
    }

    /// Locks the signal or mailbox that holds an address. If no job does, it is a registration of its own, which may not be stored yet.
    pub(super) fn lock_address(
        &mut self,
        s: SessionId,
        address: &str,
        is_for_message: bool,
    ) -> Done<PromiseRow> {
        let held = match self.addressed(s, address)? {
            None => self.addressed(s, &erased_address(address))?,
            held => held,
        };
        let id = JobId(-self.draw_position().0);
        if let Some(held) = held {
            return Ok(held);
        }
        let mut early = self.new_promise(s, (id, ""), PromiseKind::Signal, false);
        early.promise.outcome = Some(PromiseOutcome::Completed);
        early.address = Some(address.into());
        early.check_at = Some(self.now.after(PROMISES_KEPT_FOR));
        early.inbox.last_read = is_for_message.then_some(0);
        Ok(early)
    }

    pub(crate) fn hold_address(
        &mut self,
        s: SessionId,
        job: JobId,
        signal: &str,
        address: &str,
    ) -> Done<Reply> {
        let needs_it = |own: &PromiseRow| {
            own.promise.outcome.is_none() && own.address.as_deref() != Some(address)
        };
        let Some(mut own) = self.promise(&self.view(s), job, signal).filter(needs_it) else {
            return Ok(Reply::JobsFound(Vec::new()));
        };
        let locked = self.lock(s, Key::Promise(job, signal.to_owned()));
        let locked = locked.and_then(|()| self.addressed(s, address).map(drop));
        let erased = erased_address(address);
        let locked = locked.and_then(|()| self.addressed(s, &erased).map(drop));
        self.bounded(s, locked)?;
        match self.addressed(s, address)? {
            None => {
                if let Some(discarded) = self.addressed(s, &erased)? {
                    self.put_promise(s, PromiseRow { address: None, ..discarded });
                }
            }
            Some(early) if early.promise.name.is_empty() => {
                let (by, view) = (self.xid(s), self.view(s));
                self.tables.promises.take(&view, by, |row| *row == early);
                self.take_early_values(s, &mut own, &early);
            }
            Some(other) => {
                self.read(s, PLACES)?;
                let holder = other.promise.job;
                let place = self.places_of(&self.view(s), &|job| job == holder).pop();
                let ends = [JobState::Completed, JobState::Failed, JobState::Cancelled];
                if place.is_some_and(|place| !ends.contains(&place.state)) {
                    return Ok(Reply::JobsFound(vec![holder]));
                }
                self.put_promise(s, PromiseRow { address: None, ..other });
            }
        }
        self.put_promise(s, PromiseRow { address: Some(address.into()), ..own });
        Ok(Reply::JobsFound(Vec::new()))
    }
}
