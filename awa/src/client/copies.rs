//! Copies of an installation don't run the jobs that they were copied with (H72).

use awa_driver::core::ask::{AcceptCopy, ExpectCopies, ReadHome, Wake};
use awa_driver::core::{Home, HomeAction, Instant};
use awa_driver::{Error, Inspection};

use crate::client::Client;

/// Copies of a database. If production's data are restored elsewhere, its waiting jobs must not run there, too: mails would go out twice. So workers of a copy
/// claim nothing and its schedules enqueue nothing before somebody accepts it.
///
/// A dump that was restored and a database that logical replication has filled are copies. So is one made by `create database .. template`, or that was renamed:
/// if it has no unfinished jobs, it is accepted when a program connects. A copy of the server's files or disk can't be told from a failover, and runs all jobs.
impl Client {
    /// Allows a copied or restored database to run the jobs that it contains. Connected workers
    /// start immediately. Returns `false`, and changes nothing, if the database is not an
    /// unaccepted copy. Logs an error if the copy is [incomplete](Client::is_incomplete_copy).
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn accept_copy(&self) -> Result<bool, Error> {
        if !self.run_settled(ReadHome).await?.is_copy() {
            return Ok(false);
        }
        self.accept().await?;
        self.send(Wake::ALL).await;
        Ok(true)
    }

    /// Whether this is an unaccepted copy from a dump during which Awa pruned, so that jobs may be
    /// missing. Prunes by release `618e84e` are not detected.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn is_incomplete_copy(&self) -> Result<bool, Error> {
        self.is_incomplete().await
    }

    /// Pre-approves copies of this installation that are made from now on and first used within a
    /// day. Call it before moving the database to another server. The approval covers every such
    /// copy, including copies of copies.
    ///
    /// Returns when the approval expires, by the database clock, or `None` if this database is
    /// itself an unaccepted copy.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn accept_copies_in_advance(&self) -> Result<Option<Instant>, Error> {
        self.run_settled(ExpectCopies).await
    }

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

    async fn is_incomplete(&self) -> Result<bool, Error> {
        Ok(!self.checkout().await?.inspect(Inspection::IncompleteCopy).await?.is_empty())
    }

    async fn accept(&self) -> Result<(), Error> {
        if self.driver().is_postgres() && self.is_incomplete().await? {
            tracing::error!(
                "this copy was restored from a dump during which Awa pruned: jobs may be missing"
            );
        }
        self.run_settled(AcceptCopy).await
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
                "this database is a copy: jobs and schedules are on hold until you run `awa accept-copy`. Unless it replaces the original, cancel its jobs first"
            ),
            Err(error) => self.log_failed("counting the jobs of a copy, which don't run", &error),
        }
    }
}
