//! Copies of an installation don't run the jobs that they were copied with (H72).

use std::time::Duration;

use awa_driver::core::ask::{AcceptCopy, PrepareRepair, ReadHome, RealignSequences};
use awa_driver::core::ops::CompareSequences;
use awa_driver::core::{Home, HomeAction};
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Error, Inspection};

use super::Client;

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
                self.accept().await?;
                tracing::info!("this database is a copy that was accepted in advance");
            }
            HomeAction::Hold => return Ok(true),
        }
        Ok(false)
    }

    pub(super) async fn is_incomplete(&self) -> Result<bool, Error> {
        Ok(!self.checkout().await?.inspect(Inspection::IncompleteCopy).await?.is_empty())
    }

    pub(super) async fn accept(&self) -> Result<(), Error> {
        if self.driver().is_postgres() && self.is_incomplete().await? {
            tracing::error!(
                "this database was restored from a dump that was taken while Awa was pruning, so jobs may be missing. Restore another backup if you can; otherwise run `awa rebuild-counts`"
            );
        }
        // Workers of v058 and earlier depend on aligned sequences, and claim as soon as the copy is accepted.
        self.realign().await?;
        self.run_settled(AcceptCopy).await
    }

    /// Removes a margin that the role which accepted the copy could not remove. The copy stays accepted, so errors are only logged.
    pub(super) async fn realign_accepted(&self) {
        let realign = async {
            // Clients notice sequences that are behind by their misalignment, so that must remain until they are advanced.
            if self.has_margin().await
                && self.run_settled(CompareSequences).await?.is_empty()
                && self.realign().await?
            {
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
            }
            realigned => return realigned.map(|_| true),
        }
        // A rotation looks like a margin until it commits.
        if self.has_margin().await {
            tokio::time::sleep(Duration::from_secs(1)).await;
            if self.has_margin().await {
                tracing::warn!(
                    "this role cannot realign the sequences. Before you start any worker of v058 or earlier, run awa accept-copy as the schema's owner"
                );
            }
        }
        Ok(false)
    }

    /// Whether [`Self::realign`] is known to have anything to do.
    async fn has_margin(&self) -> bool {
        if !self.driver().is_postgres() {
            return false;
        }
        let margins = async { self.checkout().await?.inspect(Inspection::Margin(0)).await };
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
