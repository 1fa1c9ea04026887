//! The promotion round: promotes due jobs, and finds callers' requests, wake-ups that no worker heard of, and expired promises.

use awa_driver::Error;
use awa_driver::core::ask::CheckDue;
use awa_driver::core::ops::{DueCursor, DueWork, Promote, SweepPromises};
use awa_driver::core::runtime::maintenance_schedule::DutyReport;
use awa_driver::core::{Instant, limits};

use super::Shared;
use super::shortcut::Shortcut;
use crate::workflow::wake_ups::{self, Left};

/// What one round remembers for the next.
#[derive(Default)]
pub(super) struct Promotions {
    cursor: DueCursor,
    shortcut: Shortcut,
    /// The run time of a due job that another session had locked. Only an audit looks for a backlog behind it.
    locked: Option<Instant>,
}

impl Shared {
    pub(super) async fn promote(&self) -> Result<DutyReport, Error> {
        let mut state = self.promotions.lock().await;
        let recent = self.promote_recent(&mut state).await?;
        let (done, mut work) = match recent {
            Some(promoted) => promoted,
            None => {
                let (done, left) = self.promote_any().await?;
                state.locked = if done == 0 && left.has_due_job() { left.due } else { None };
                (done, left)
            }
        };
        self.stats.send_if_modified(|s| {
            s.promoted += done;
            done > 0
        });
        let ran = if work.requests { self.run_requests().await } else { 0 };
        work.wake_ups |= ran > 0;
        let (tended, left) = self.tend_promises(work).await;
        if left != Left::Nothing {
            state.cursor.expect_promises(self.clock.now());
        }
        let next_due = if recent.is_some() {
            Some(state.cursor.idle_for(self.clock.now()))
        } else {
            work.due.map(|due| due.since(work.now))
        };
        let more = done == limits::MOVE_ROWS_MAX.unsigned_abs() || left == Left::More;
        Ok(DutyReport { done: done + ran + tended, more, next_due })
    }

    /// Promotes from the cursor on. Returns the number of jobs and what is left, or `None` if that is not possible, as in a backlog.
    async fn promote_recent(
        &self,
        state: &mut Promotions,
    ) -> Result<Option<(u64, DueWork)>, Error> {
        let Promotions { cursor, shortcut, locked } = state;
        let mut checked = None;
        if let Some(check) = cursor.check(self.clock.now()) {
            let Some(work) = shortcut.run(&self.client.led_by(None), check.clone()).await? else {
                return Ok(None);
            };
            cursor.handle_checked(&check, work, self.clock.now());
            if !work.has_due_job() {
                return Ok(Some((0, work)));
            }
            if check.from == Instant::FIRST {
                *locked = None;
            }
            checked = Some(work);
        }
        let Some((jobs, left)) = shortcut.run(&self.client, cursor.promotion()).await? else {
            return Ok(None);
        };
        if jobs.is_empty() && left.has_due_job() && left.due != *locked {
            return Ok(None);
        }
        cursor.advance(left, self.clock.now());
        self.client.wake(jobs.iter().map(|(_, lane)| *lane).collect());
        let DueWork { wake_ups, reviews, .. } = checked.unwrap_or(left);
        let wake_ups = wake_ups || left.wake_ups;
        Ok(Some((jobs.len() as u64, DueWork { wake_ups, reviews, ..left })))
    }

    /// Promotes without a cursor. Returns the number of jobs and what is left.
    async fn promote_any(&self) -> Result<(u64, DueWork), Error> {
        if let Some((now, due, has_work)) = self.check(CheckDue).await? {
            let work = DueWork::undivided(now, due, has_work);
            if !work.has_due_job() {
                return Ok((0, work));
            }
        }
        let promoted = self.client.promote_piece(Promote::new(limits::MOVE_ROWS_MAX)?).await?;
        let left = DueWork::undivided(promoted.now, promoted.due, promoted.requests);
        Ok((promoted.jobs.len() as u64, left))
    }

    /// Returns how much was done, and what is left. A failure does not stop promotion.
    async fn tend_promises(&self, work: DueWork) -> (u64, Left) {
        let tended = async {
            let mut cancelled = Vec::new();
            let (resumed, left) = if work.wake_ups {
                wake_ups::serve(&self.client, &mut cancelled).await?
            } else {
                (0, Left::Nothing)
            };
            let served = resumed + cancelled.len() as u64;
            if !work.reviews {
                return Ok((served, left));
            }
            let swept = self.client.run(SweepPromises::default()).await?;
            let has_reviews = swept.unwrap_or_else(|refusal| {
                tracing::debug!(%refusal, "the sweep of promises is postponed");
                false
            });
            // A full page counts as progress, or the next one would wait for the next tick.
            Ok::<_, Error>(if has_reviews { (served + 1, Left::More) } else { (served, left) })
        };
        tended.await.unwrap_or_else(|error| {
            if !error.is_not_leading() {
                self.client.log_failed("resuming suspended jobs and expiring promises", &error);
            }
            (0, Left::Nothing)
        })
    }
}
