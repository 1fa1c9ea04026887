//! Ends attempts of workers that fell silent, so that their jobs run again. `awa_core::runtime::silence` decides when.

use std::collections::BTreeSet;
use std::sync::{Arc, MutexGuard, PoisonError};

use awa_driver::Error;
use awa_driver::core::ask::{
    FindDueCancels, FindSilent, ReadDeclaredLeases, ReadHistory, WaitBriefly,
};
use awa_driver::core::ops::{FindSilentAttempts, InHistory, RescueOne, RescueSilent, Rescued};
use awa_driver::core::runtime::maintenance_schedule::DutyReport;
use awa_driver::core::runtime::silence::{Silence, Sweep};
use awa_driver::core::{HistoryId, Refusal, SilentWorker, WorkerId, limits};

use super::Shared;
use crate::client::Client;

impl Shared {
    pub(super) fn silence(&self) -> MutexGuard<'_, Silence> {
        self.silence.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Looks for workers that may be dead while another process leads. If that one dies, too, this one has watched them already.
    pub(super) async fn watch_silent(self: Arc<Self>) {
        if let Err(error) = self.look_for_silent_by(&self.client.led_by(None)).await {
            tracing::debug!(error = %format_args!("{error:#}"), "checking for unresponsive workers failed");
        }
    }

    /// Looks for workers that may be dead. Returns whether cancellations may be due: checking that in the same
    /// transaction saves an idle leader one.
    pub(super) async fn look_for_silent(&self) -> Result<bool, Error> {
        let silent = FindSilent { after: self.silence().reported_after() };
        match self.client.run((WaitBriefly, silent, FindDueCancels { limit: 1 })).await {
            Ok(Ok(((), found, due))) => {
                self.note_silent(&self.client, Ok(Ok(found))).await.map(|()| !due.is_empty())
            }
            Err(error) if error.is_connection() || error.is_not_leading() => {
                self.note_silent(&self.client, Err(error)).await.map(|()| true)
            }
            // A lock or an error in the table of cancellations must not stop rescues.
            Ok(Err(_)) | Err(_) => self.look_for_silent_by(&self.client).await.map(|()| true),
        }
    }

    async fn look_for_silent_by(&self, client: &Client) -> Result<(), Error> {
        let after = self.silence().reported_after();
        let found = client.run((WaitBriefly, FindSilent { after })).await;
        self.note_silent(client, found.map(|found| found.map(|((), found)| found))).await
    }

    async fn note_silent(
        &self,
        client: &Client,
        found: Result<Result<Vec<SilentWorker>, Refusal>, Error>,
    ) -> Result<(), Error> {
        let looked = match found {
            Ok(Ok(found)) if found.is_empty() => Ok(Ok((found, None, Vec::new()))),
            Ok(Ok(found)) => {
                let steps = (WaitBriefly, ReadHistory { creates: true }, ReadDeclaredLeases);
                let read = client.run(steps).await;
                read.map(|read| read.map(|((), history, leases)| (found, history, leases)))
            }
            Ok(Err(refusal)) => Ok(Err(refusal)),
            Err(error) => Err(error),
        };
        let now = self.clock.now();
        match looked {
            Ok(Ok((found, history, leases))) => {
                let mut silence = self.silence();
                silence.handle_history(history);
                silence.handle_leases(leases);
                silence.handle_looked(found, now);
            }
            // While their table is locked, no worker can send a heartbeat.
            Ok(Err(refusal)) => {
                tracing::debug!(%refusal, "check for unresponsive workers deferred");
                self.silence().clear();
            }
            // After an outage all workers look silent.
            Err(error) => {
                self.silence().clear();
                return Err(error);
            }
        }
        Ok(())
    }

    /// Workers whose heartbeat is late. A live worker stores outcomes at the deadline, so one that
    /// also has overdue attempts has most likely died. None are known while their table is locked.
    pub(super) async fn late_workers(&self) -> Result<BTreeSet<WorkerId>, Error> {
        let after = self.client.heartbeats().beat_every;
        match self.client.run((WaitBriefly, FindSilent { after })).await? {
            Ok(((), late)) => Ok(late.iter().map(|late| late.worker).collect()),
            Err(refusal) => {
                tracing::debug!(%refusal, "cannot read heartbeats, so all overdue attempts count");
                Ok(BTreeSet::new())
            }
        }
    }

    /// Ends the open attempts of workers that count as silent. A failure with one worker does not stop the others.
    pub(super) async fn rescue_silent(&self) -> Result<DutyReport, Error> {
        let (mut done, mut failed) = (0, None);
        let (due, history) = {
            let silence = self.silence();
            (silence.due(self.clock.now()), silence.history())
        };
        for sweep in due {
            let swept = self.sweep_all(&sweep, history).await;
            let is_clear = matches!(swept, Ok((_, true)));
            self.silence().handle_swept(&sweep, is_clear, self.clock.now());
            match swept {
                Ok((closed, _)) => done += closed,
                Err(error) => {
                    let worker = sweep.worker.worker;
                    tracing::debug!(%worker, error = %format_args!("{error:#}"), "the rescue of an unresponsive worker's jobs failed");
                    failed = failed.or(Some(error));
                }
            }
        }
        let next_due = self.silence().next_due(self.clock.now());
        failed.map_or(Ok(DutyReport { done, more: false, next_due }), Err)
    }

    /// Ends a worker's attempts as far as they can be ended now. Returns their number, and whether none is open.
    async fn sweep_all(
        &self,
        sweep: &Sweep,
        history: Option<HistoryId>,
    ) -> Result<(u64, bool), Error> {
        let mut done = 0;
        while let Some(rescued) = self.sweep(sweep, history).await? {
            let closed = rescued.closed.len() as u64;
            done += closed;
            self.tell_silent(&sweep.worker, &rescued);
            self.warn_held(&rescued).await?;
            // Attempts that can't be ended now never make it spin.
            if closed == 0 {
                return Ok((done, rescued.is_clear()));
            }
        }
        Ok((done, false))
    }

    /// Ends some of a worker's attempts; `None` if a lock is in the way, or the server has left `history`.
    async fn sweep(
        &self,
        sweep: &Sweep,
        history: Option<HistoryId>,
    ) -> Result<Option<Rescued>, Error> {
        let (worker, limit) = (&sweep.worker, limits::RESCUE_ROWS_MAX);
        let rescue = RescueSilent::new(worker.clone(), limit)?;
        let rescue = if sweep.removes { rescue.and_remove() } else { rescue };
        match self.client.run(InHistory::new(history, rescue)).await {
            Ok(Ok(rescued)) => Ok(rescued),
            Ok(Err(refusal)) => {
                tracing::debug!(%refusal, "the rescue of an unresponsive worker's jobs is deferred");
                Ok(None)
            }
            Err(error) if error.is_invalid_data() => {
                let find = FindSilentAttempts { worker: worker.clone(), limit };
                let Some(found) = self.client.run_settled(InHistory::new(history, find)).await?
                else {
                    return Ok(None);
                };
                let error = worker.error();
                self.client.rescue_each(found, None, &error, RescueOne::after_death).await.map(Some)
            }
            Err(error) => Err(error),
        }
    }

    fn tell_silent(&self, worker: &SilentWorker, rescued: &Rescued) {
        let attempts = rescued.closed.len() as u64;
        if attempts == 0 {
            return;
        }
        tracing::warn!(
            attempts,
            host = worker.host,
            process = worker.process,
            "a worker is unresponsive: its running jobs will be retried, unless this was their last attempt"
        );
        for job in &rescued.failed {
            let error = "its worker became unresponsive during its last attempt";
            tracing::warn!(job = job.0, error, "a job failed permanently");
        }
        self.stats.send_modify(|s| s.rescued += attempts);
    }
}
