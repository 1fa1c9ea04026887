//! The timers that a retry lists, and that a worker then restarts.

use std::collections::BTreeMap;

use awa_core::promise::{Promise, PromiseKind, PromiseOutcome, STALE_TIMERS};
use awa_core::{Instant, JobId, Reply};

use super::repair::{is_failure, last_step};
use crate::json::{Json, quoted, with_member};
use crate::lock::{Key, SessionId};
use crate::{Done, World};

fn has_no_event(wait: &Promise) -> bool {
    matches!(wait.outcome, None | Some(PromiseOutcome::TimedOut))
}

impl World {
    /// Lists the timers of the `retried` jobs, and of unfinished jobs that wait for the `reopened` jobs or batches.
    pub(super) fn list_timers(
        &mut self,
        s: SessionId,
        retried: &[JobId],
        reopened: &[JobId],
    ) -> Done<()> {
        let view = self.view(s);
        let mut was_stopped = BTreeMap::from_iter(retried.iter().map(|job| (*job, true)));
        for &target in reopened {
            let mut owners = self.owners(&view, target);
            owners.retain(|owner| owner.promise.outcome.is_none());
            for owner in owners {
                let entries = self.entries(&view, owner.promise.job);
                let waits = entries.iter().filter(|row| row.promise.kind == PromiseKind::Wait);
                for wait in waits.filter(|wait| wait.awaited == Some(target)) {
                    let has_seen_failure =
                        is_failure(wait.promise.outcome) && last_step(&entries) <= wait.settled_at;
                    if has_seen_failure || wait.promise.outcome.is_none() {
                        *was_stopped.entry(owner.promise.job).or_default() |= has_seen_failure;
                    }
                }
            }
        }
        for (job, was_stopped) in was_stopped {
            for timer in self.entries(&view, job).into_iter().map(|row| row.promise) {
                let Some(deadline) = timer.deadline else { continue };
                let is_overdue = timer.outcome.is_none() && deadline <= self.now;
                if !timer.name.contains('\u{1f}')
                    && (is_overdue || was_stopped && has_no_event(&timer))
                {
                    self.list_timer(s, job, &timer.name)?;
                }
            }
        }
        Ok(())
    }

    fn list_timer(&mut self, s: SessionId, job: JobId, name: &str) -> Done<()> {
        self.lock(s, Key::Promise(job, STALE_TIMERS.to_owned()))?;
        let mut list = self
            .promise(&self.view(s), job, STALE_TIMERS)
            .unwrap_or_else(|| self.new_promise(s, (job, STALE_TIMERS), PromiseKind::Sleep, false));
        list.promise.outcome = Some(PromiseOutcome::TimedOut);
        list.promise.value = Some(with_member(list.promise.value.as_deref(), name, "true"));
        list.promise.deadline = last_step(&self.entries(&self.view(s), job));
        list.settled_at.get_or_insert(Instant::from_unix_us(0));
        self.put_promise(s, list);
        Ok(())
    }

    pub(crate) fn restart_timer(&mut self, s: SessionId, job: JobId, name: &str) -> Done<Reply> {
        let view = self.view(s);
        let Some(mut list) = self.promise(&view, job, STALE_TIMERS) else {
            return Ok(Reply::Executed);
        };
        let Some(Json::Map(mut names)) = list.promise.value.as_deref().and_then(Json::parse) else {
            unreachable!("the list is an object")
        };
        if names.extract_if(.., |(listed, _)| *listed == quoted(name)).count() == 0 {
            return Ok(Reply::Executed);
        }
        let locked = self.lock(s, Key::Promise(job, STALE_TIMERS.to_owned()));
        self.bounded(s, locked)?;
        if let Some(mut timer) =
            self.promise(&view, job, name).filter(|row| has_no_event(&row.promise))
        {
            let locked = self.lock(s, Key::Promise(job, name.to_owned()));
            self.bounded(s, locked)?;
            timer.promise.deadline = None;
            timer.promise.outcome = None;
            timer.settled_at = None;
            self.put_promise(s, timer);
        }
        list.promise.value = Some(Json::Map(names).to_string());
        self.put_promise(s, list);
        Ok(Reply::Executed)
    }
}
