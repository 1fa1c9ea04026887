//! Plays the rounds that serve wake-ups and promote jobs.

use std::collections::BTreeSet;

use awa_core::ask::{AppendWakeUp, CheckWatches, CheckWork, TakeWakeUpPage};
use awa_core::ops::{Promote, PromoteRecent, Promoted, ServeWakeUps, ServeWatches};
use awa_core::{Instant, Span};

use super::shown;
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage, Trouble};

impl<S: Storage> Player<S> {
    pub(super) fn wake(&mut self, acts: &mut Acts) -> Said {
        // A backend that dies should do so while it serves.
        if *acts != Acts::all() {
            return self.answer(ServeWakeUps::default(), acts);
        }
        let recent = self.memory.handles.iter().rev().take(3).map(|handle| handle.id());
        let on = Vec::from_iter(BTreeSet::from_iter(recent));
        let watched = heard!(self.ask(CheckWatches { on: on.clone() }, acts));
        let promises = self.ever.len().is_multiple_of(3);
        let check = CheckWork { from: Instant::FIRST, within: Span::ZERO, promises };
        let work = heard!(self.ask(check, acts));
        let work = (work.has_due_job(), work.requests, work.wake_ups, work.reviews);
        let mut direct = None;
        match self.ever.len() % 4 {
            0 => direct = Some(heard!(self.ask(ServeWatches { on }, acts))),
            // Takes the wake-ups, serves nothing, and appends them again.
            1 => {
                let (jobs, _) = heard!(self.ask(TakeWakeUpPage { limit: 256 }, acts));
                if !jobs.is_empty() {
                    heard!(self.ask(AppendWakeUp { jobs }, acts));
                }
            }
            _ => {}
        }
        let served = heard!(self.ask(ServeWakeUps::default(), acts));
        Ok(Ok(shown(&(watched, work, direct, served))))
    }

    /// Promotes as the leader does, from the first due job on, and runs `backlog` if there are more than `limit`.
    pub(in crate::history) fn promote_recent(
        &mut self,
        limit: i64,
        backlog: Promote,
        acts: &mut Acts,
    ) -> Result<Promoted, Trouble> {
        let check = CheckWork { from: Instant::FIRST, within: Span::ZERO, promises: false };
        let work = self.ask(check, acts)?;
        let recent = PromoteRecent { from: work.due.unwrap_or(work.now), limit };
        let (jobs, left) = self.ask(recent, acts)?;
        if jobs.is_empty() && left.has_due_job() {
            return self.ask(backlog, acts);
        }
        Ok(Promoted { jobs, now: left.now, due: left.due, requests: left.requests })
    }
}
