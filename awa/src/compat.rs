//! Deprecated names of release v033. `docs/operations/upgrades.md` lists their replacements.
//!
//! Types that only moved are re-exported, not aliased: an alias can't be used as a constructor, and
//! it would be ambiguous in a module that also imports `awa::engine::*`.

use std::hash::{BuildHasher, RandomState};
use std::panic::{RefUnwindSafe, UnwindSafe};
use std::time::Duration;

use awa_driver::core::Span;
use awa_driver::core::runtime::leader::{ElectionConfig, Lease};
use awa_driver::leadership::Candidate;
use awa_driver::tokio_postgres::Transaction;
use awa_driver::tokio_postgres::error::SqlState;
use awa_driver::{Connector, Error, SchemaLock, Sql};
use tokio::sync::oneshot;

use crate::{Attempt, Client, Instant, Job, JobId, RunningWorker, SchemaName};

#[doc(hidden)]
pub use awa_driver::core::{
    self, Ring, RingView, Slot, SlotLoad, SlotState, json, limits,
    ops::{PruneOutcome, RollupOutcome, RotateOutcome},
    runtime::policy::RingReport,
};

#[doc(hidden)]
pub use crate::client::installations;

#[doc(hidden)]
#[deprecated(note = "use `RunningWorker`")]
pub type Working = RunningWorker;

#[doc(hidden)]
#[deprecated(note = "use `engine::ops::RebuildOutcome`")]
pub type Rebuilt = core::ops::RebuildOutcome;

// An attempt shares only `Sync` state, and the library recovers its own mutexes from poisoning.
impl UnwindSafe for Attempt {}
impl RefUnwindSafe for Attempt {}

#[doc(hidden)]
impl Client {
    #[deprecated(note = "use `enqueue_many(jobs).tx(transaction)`")]
    pub async fn enqueue_in(
        &self,
        transaction: &Transaction<'_>,
        jobs: Vec<Job>,
    ) -> Result<Vec<JobId>, Error> {
        self.enqueue_many(jobs).tx(transaction).await
    }

    #[deprecated(note = "use `notify_workers`")]
    pub async fn wake_queue(&self, queue: &str) -> Result<(), Error> {
        self.notify_workers(queue).await
    }

    #[deprecated(note = "use `flush_notifications`")]
    pub async fn wakes_sent(&self) {
        self.flush_notifications().await;
    }

    #[deprecated(note = "use `database_time`")]
    pub async fn clock(&self) -> Result<Instant, Error> {
        self.database_time().await
    }

    #[deprecated(note = "use `measure_ring`")]
    pub async fn measure(
        &self,
        ring: Ring,
        failed_retention: Duration,
    ) -> Result<(RingView, Vec<SlotLoad>), Error> {
        self.measure_ring(ring, failed_retention).await
    }
}

/// Locks a schema's name and keeps the maintenance lease, so that no worker does maintenance.
#[doc(hidden)]
#[deprecated(note = "use `engine::SchemaLock`")]
pub struct Hold {
    _name: SchemaLock,
    /// Dropping it releases the lease.
    _keep: oneshot::Sender<()>,
}

/// Takes a [`Hold`], or returns `None` if another session has one or is the maintenance leader.
///
/// The lease is a row of the installation. If the schema doesn't exist yet, the lease is taken
/// within 250 ms of its migration, unless a worker is faster. If this process dies, the
/// lease expires like that of any leader.
#[doc(hidden)]
#[deprecated(note = "use `engine::lock_schema_name`, which doesn't stop maintenance")]
#[allow(deprecated)]
pub async fn hold(url: &str, schema: &SchemaName) -> Result<Option<Hold>, Error> {
    let (connector, sql) = (Connector::from_text(url)?, Sql::new(schema.clone()));
    let Some(name) = SchemaLock::try_acquire(&connector, &sql).await? else { return Ok(None) };
    let holder = RandomState::new().hash_one(std::process::id());
    let mut candidate = Candidate::new(&connector, &sql, holder);
    let is_held = match candidate.ask(LEASE.lease, ANSWER_WITHIN).await {
        Ok(Lease::Granted) => true,
        Ok(Lease::HeldByOther { .. }) => return Ok(None),
        Err(error) if is_not_migrated(&error) => false,
        Err(error) => return Err(error),
    };
    let (keep, dropped) = oneshot::channel();
    tokio::spawn(keep_lease(candidate, is_held, dropped));
    Ok(Some(Hold { _name: name, _keep: keep }))
}

const LEASE: ElectionConfig = ElectionConfig::new(0);
const ANSWER_WITHIN: Duration = Duration::from_secs(3);
const RETRY_EVERY: Duration = Duration::from_millis(250);

fn is_not_migrated(error: &Error) -> bool {
    [Some(&SqlState::UNDEFINED_TABLE), Some(&SqlState::INVALID_SCHEMA_NAME)]
        .contains(&error.sqlstate())
}

/// Takes or renews the lease until the [`Hold`] is dropped, then releases it.
async fn keep_lease(
    mut candidate: Candidate,
    mut is_held: bool,
    mut dropped: oneshot::Receiver<()>,
) {
    let renew_every = Duration::from_micros(LEASE.renew_every.us().unsigned_abs());
    let mut ask = async |lease| match candidate.ask(lease, ANSWER_WITHIN).await {
        Ok(answer) => answer == Lease::Granted,
        Err(error) if is_not_migrated(&error) => false,
        Err(error) => {
            tracing::warn!(error = %format_args!("{error:#}"), "could not update the maintenance lease of a hold");
            false
        }
    };
    loop {
        let wait = if is_held { renew_every } else { RETRY_EVERY };
        if tokio::time::timeout(wait, &mut dropped).await.is_ok() {
            ask(Span::ZERO).await;
            return;
        }
        is_held = ask(LEASE.lease).await;
    }
}
