//! Copies of an installation don't run the jobs that they were copied with (H72).

use awa_driver::core::ask::{AcceptCopy, PrepareRepair, ReadHome, RealignSequences, Wake};
use awa_driver::core::ops::CompareSequences;
use awa_driver::core::{Home, HomeAction, UserError};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Error, Inspection};

use super::Client;

/// What becomes of a copy from which jobs may be missing.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Loss {
    Rejected,
    Accepted,
}

impl Client {
    /// Whether this is a copy whose jobs don't run, for a worker. Its first one records which database the installation belongs to.
    pub(crate) async fn is_copy(&self) -> Result<bool, Error> {
        match self.run_settled(ReadHome).await?.worker_action() {
            HomeAction::Run => {}
            HomeAction::Record => {
                if let Err(error) = self.run_settled(AcceptCopy).await {
                    self.log_failed("recording which database the installation belongs to", &error);
                }
            }
            HomeAction::Accept => {
                Box::pin(self.accept(Loss::Rejected)).await?;
                tracing::info!("this database is a copy that was accepted in advance");
            }
            HomeAction::Hold => return Ok(true),
        }
        Ok(false)
    }

    /// Fails on a copy whose jobs don't run, where a drain would otherwise seem to be done. Accepts a copy that was approved in advance.
    #[doc(hidden)]
    pub async fn require_accepted(&self) -> Result<(), Error> {
        match self.run_settled(ReadHome).await?.worker_action() {
            HomeAction::Run | HomeAction::Record => Ok(()),
            HomeAction::Accept => Box::pin(self.accept(Loss::Rejected)).await,
            HomeAction::Hold => Err(UserError::UnacceptedCopy.into()),
        }
    }

    pub(super) async fn is_incomplete(&self) -> Result<bool, Error> {
        Ok(!self.checkout().await?.inspect(Inspection::IncompleteCopy).await?.is_empty())
    }

    /// Accepts this database for an operator, and returns whether it was an unaccepted copy.
    pub(super) async fn accept_if_copy(&self, loss: Loss) -> Result<bool, Error> {
        if self.run_settled(ReadHome).await?.is_copy() {
            self.accept(loss).await?;
            self.send_wake(Wake::ALL).await;
            return Ok(true);
        }
        // A copy that was made before any worker had run is not recognised.
        if !self.run_settled(CompareSequences).await?.is_empty() {
            self.require_sequences().await?;
        }
        self.realign_accepted().await;
        self.await_standby().await?;
        Ok(false)
    }

    /// After an error the copy stays unaccepted, so that the next call completes the repair.
    async fn accept(&self, loss: Loss) -> Result<(), Error> {
        if loss == Loss::Rejected && self.driver().is_postgres() && self.is_incomplete().await? {
            return Err(UserError::IncompleteCopy.into());
        }
        self.require_sequences().await?;
        self.realign().await?;
        self.run_settled(AcceptCopy).await
    }

    /// Advances the sequences that are behind their rows, and fails if any remains behind.
    async fn require_sequences(&self) -> Result<(), Error> {
        match self.catch_up_sequences().await {
            Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
                tracing::debug!(%error, "this role can't repair sequences");
            }
            repaired => repaired?,
        }
        let behind = self.run_settled(CompareSequences).await?;
        if behind.is_empty() { Ok(()) } else { Err(UserError::SequencesBehind.into()) }
    }

    /// Removes a margin that the role which accepted the copy could not remove. The copy stays accepted, so errors are only logged.
    async fn realign_accepted(&self) {
        let realign = async {
            if self.has_margin().await && self.realign().await? {
                tracing::warn!("the sequences were misaligned, and have been realigned");
            }
            Ok::<_, Error>(())
        };
        if let Err(error) = realign.await {
            self.log_repeated("realigning the sequences", "failed", &error);
        }
    }

    /// Removes any margin from the sequences. Returns `false` if this role may not do that.
    async fn realign(&self) -> Result<bool, Error> {
        match self.run_settled((PrepareRepair, RealignSequences)).await {
            Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
                tracing::debug!(%error, "this role can't realign the sequences, so the leader will");
                Ok(false)
            }
            realigned => realigned.map(|_| true),
        }
    }

    /// Whether [`Self::realign`] is known to have anything to do.
    async fn has_margin(&self) -> bool {
        if !self.driver().is_postgres() {
            return false;
        }
        let margins = async { self.checkout().await?.inspect(Inspection::Margin).await };
        match margins.await {
            Ok(margins) => return !margins.is_empty(),
            Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => {
                tracing::debug!(%error, "this role can't check the alignment of the sequences");
            }
            Err(error) => {
                self.log_repeated("checking the alignment of the sequences", "failed", &error)
            }
        }
        false
    }

    /// Accepts a copy if the server made it and it has no unfinished jobs, such as a database for a test. Not a replica: its jobs may still come.
    pub(super) async fn accept_for_test(&self, home: Result<Home, Error>) {
        let accept = async {
            if home?.is_accepted_when_empty() && self.unfinished().await? == 0 {
                self.run_settled(AcceptCopy).await?;
            }
            Ok::<_, Error>(())
        };
        if let Err(error) = accept.await {
            tracing::debug!(error = %format_args!("{error:#}"), "a copy without unfinished jobs can't be accepted");
        }
    }

    /// Counts the jobs that wait or run.
    async fn unfinished(&self) -> Result<i64, Error> {
        let unfinished = |queue: crate::QueueStatus| match queue.counts {
            Ok(n) => n.available + n.scheduled + n.retryable + n.running + n.waiting_external,
            // Counters that somebody has changed say nothing of these: better one too many.
            Err(_) => 1,
        };
        Ok(self.queues().await?.into_iter().map(unfinished).sum())
    }

    /// Logs that this is a copy, and which command lets it run its jobs.
    pub(crate) async fn log_copy(&self) {
        let schema = self.sql().schema();
        match self.unfinished().await {
            Ok(jobs) => tracing::error!(
                %schema, jobs,
                "this database is a copy: jobs and schedules are on hold until you run `awa accept-copy`. For a test copy, first run `awa cancel --all` twice (cancelling can enqueue failure hooks) and pause the schedules"
            ),
            Err(error) => self.log_failed("counting the jobs on hold in a database copy", &error),
        }
    }
}
