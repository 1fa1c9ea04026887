//! Holds pruning while a backup runs.

use std::fmt;
use std::pin::pin;
use std::time::Duration;

use awa_driver::hold::{Hold, has_replayed};
use awa_driver::{Connector, Error};
use tokio::sync::{oneshot, watch};
use tokio::time::{sleep, timeout};

use super::Client;

const RENEW_EVERY: Duration = Duration::from_secs(5);
const REPLAY_POLL: Duration = Duration::from_millis(50);

/// A hold on pruning, from [`Client::hold_pruning`]. A background task renews it until it is
/// released or dropped, or reaches its time limit.
pub struct PruningHold {
    pub(super) client: Client,
    /// Dropping it releases the hold.
    pub(super) held: oneshot::Sender<()>,
    pub(super) ended: watch::Receiver<Option<Result<(), HoldLost>>>,
}

/// Why a [`PruningHold`] ended early. A dump that was running under it may be incomplete.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub enum HoldLost {
    /// It reached this time limit.
    Expired(Duration),
    /// Its session ended, for example in a failover or because this process was frozen for a minute.
    Interrupted(Error),
    /// It gave way to a session that was waiting for an exclusive lock, as `VACUUM FULL` does.
    /// Workers and the dump itself would have queued behind that session.
    Displaced {
        /// The process id of that session.
        pid: i64,
    },
}

impl fmt::Display for HoldLost {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Expired(limit) => write!(f, "the hold on pruning expired after {limit:?}"),
            Self::Interrupted(error) => write!(f, "the hold on pruning was lost: {error:#}"),
            Self::Displaced { pid } => {
                write!(
                    f,
                    "the hold on pruning was released because process {pid} needs an exclusive lock"
                )
            }
        }
    }
}

impl std::error::Error for HoldLost {}

pub(super) async fn keep(
    mut hold: Hold,
    limit: Duration,
    mut released: oneshot::Receiver<()>,
) -> Result<(), HoldLost> {
    let mut expired = pin!(sleep(limit));
    loop {
        tokio::select! {
            biased;
            _ = &mut released => return hold.release().await.map_err(HoldLost::Interrupted),
            () = &mut expired => {
                hold.release().await.map_err(HoldLost::Interrupted)?;
                return Err(HoldLost::Expired(limit));
            }
            () = sleep(RENEW_EVERY) => {
                if let Some(pid) = hold.renew().await.map_err(HoldLost::Interrupted)? {
                    hold.release().await.map_err(HoldLost::Interrupted)?;
                    return Err(HoldLost::Displaced { pid });
                }
            }
        }
    }
}

impl PruningHold {
    /// Waits until a physical standby has replayed every truncation from before the hold. No
    /// prune can damage or cancel a dump that starts there afterwards, even without
    /// `hot_standby_feedback`.
    ///
    /// # Errors
    /// Fails on a database error, if the server is not a standby, or if it has not caught up
    /// `within` that time.
    pub async fn wait_for_standby(
        &self,
        standby: impl TryInto<Connector, Error: Into<Error>>,
        within: Duration,
    ) -> Result<(), Error> {
        let connector = super::connector(standby)?;
        let replayed = async {
            let barrier = self.client.checkout().await?.replay_barrier().await?;
            let standby = connector.connect().await?;
            while !has_replayed(&standby, barrier).await? {
                sleep(REPLAY_POLL).await;
            }
            Ok(())
        };
        let overdue = |_| Error::overdue("wait for the standby to catch up", within);
        timeout(within, replayed).await.map_err(overdue)?
    }

    /// Completes when the hold is found to be lost, which can take several seconds.
    pub async fn lost(&self) -> HoldLost {
        match ended(self.ended.clone()).await {
            Err(lost) => lost,
            Ok(()) => std::future::pending().await,
        }
    }

    /// Ends the hold.
    ///
    /// # Errors
    /// Fails unless the hold has lasted without interruption.
    pub async fn release(self) -> Result<(), HoldLost> {
        drop(self.held);
        ended(self.ended).await
    }
}

async fn ended(mut ended: watch::Receiver<Option<Result<(), HoldLost>>>) -> Result<(), HoldLost> {
    let result = ended.wait_for(Option::is_some).await.ok().and_then(|result| result.clone());
    let stopped = || Error::panicked("renew the hold", "its task was stopped");
    result.unwrap_or_else(|| Err(HoldLost::Interrupted(stopped())))
}

impl fmt::Debug for PruningHold {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("PruningHold").field("ended", &*self.ended.borrow()).finish_non_exhaustive()
    }
}
