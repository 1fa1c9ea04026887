//! The client: enqueues jobs, reads them and operates on them.

// Each of these has one group of public methods. Rustdoc shows the groups in this order.
mod drivers;

mod inspect;

mod operate;

mod queues;

mod limits;

mod halts;

mod rates;

mod schedules;

mod storage;

mod cancel;
pub(crate) mod coalesce;
mod commits;
mod copies;
mod hold;
mod installation;
mod overflow;
mod pause;
mod requests;
mod run;
mod seen;
mod sequences;
mod standby;
mod supply;
mod traces;
mod wake;
mod warnings;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use awa_driver::core::ask::{FindLanes, PollHandles};
use awa_driver::core::ops::Seen;
use awa_driver::core::promise::{Handle, Promise};
use awa_driver::core::runtime::heartbeat::HeartbeatTimes;
use awa_driver::core::{Lane, QueueName, UserError};
use awa_driver::leadership::Leader;
use awa_driver::{ANSWER_WITHIN, Connector, Driver, Embedded, Error, Repeats, Sql};

use crate::process::Process;
use crate::workflow::polls::Polls;

pub(crate) use cancel::JOBS_AT_ONCE;
pub(crate) use drivers::Dedicated;
pub use hold::{HoldLost, PruningHold};
pub use installation::{
    connect, drop_installation, installations, lock_schema_name, migrate, migrate_on,
};
pub use pause::OnQueue;
pub use queues::QueueStatus;
pub use requests::OnJobs;
pub use storage::PruneRetention;
pub(crate) use supply::Supply;

/// Tries of an operation that PostgreSQL rolls back to resolve a conflict.
pub(crate) const TRIES: usize = 5;
/// Time that work which is not urgent waits for a connection. Making one and planning its statements takes as long while many
/// workers start.
const PATIENCE: Duration = Duration::from_millis(100);
/// Default number of a client's connections.
const CONNECTIONS: usize = 8;

/// The transaction type of a call that is given none.
pub(crate) type OwnTransaction = &'static awa_driver::tokio_postgres::Client;

/// Connection options for a [`Client`].
#[derive(Clone, Copy, Debug)]
pub struct ClientOptions {
    /// The connection pool size, from 1 to 262,143 ([`crate::engine::limits::CONNECTIONS_MAX`]).
    /// Default: 8.
    ///
    /// A [`crate::Worker`] shares this pool and opens three more connections, for notifications,
    /// leadership and heartbeats. If the server allows fewer, calls share those that it does.
    pub connections: usize,
    /// Set this when connecting through a transaction pooler. Poolers are detected automatically,
    /// so this only skips the detection.
    pub behind_pooler: bool,
    /// How long to wait for a response before using another connection to check whether the server
    /// is still working on the query. Default: 5 s.
    ///
    /// A lost connection is abandoned within four times this duration, and a response lost by a
    /// pooler within six times.
    pub answer_within: Duration,
}

impl Default for ClientOptions {
    fn default() -> Self {
        Self { connections: CONNECTIONS, behind_pooler: false, answer_within: ANSWER_WITHIN }
    }
}

/// A handle to an Awa installation. Cloning is cheap, and clones share a connection pool.
#[derive(Clone, Debug)]
pub struct Client {
    shared: Arc<Shared>,
    process: Arc<Process>,
    /// Set for scheduled maintenance: operations do nothing once another process leads.
    leader: Option<Leader>,
    /// Whether operations run in READ ONLY transactions.
    only_reads: bool,
    /// Whether even reads fail on a read-only server, as those of workers and maintenance do.
    needs_writable: bool,
    /// The state that must still be stored when this client changes it.
    seen: Option<Arc<Seen>>,
    heartbeats: HeartbeatTimes,
    /// How long an operation waits for a connection that is in use, before it makes another one.
    patience: Duration,
    traces: traces::Traces,
    caller: overflow::Caller,
}

struct Shared {
    driver: Arc<dyn Driver>,
    shortcuts: Arc<awa_driver::Shortcuts>,
    sql: Sql,
    embedded: Embedded,
    lanes: Mutex<BTreeMap<QueueName, Arc<[Lane]>>>,
    options: ClientOptions,
    wakes: wake::Wakes,
    commits: commits::Commits,
    groups: coalesce::Groups,
    polls: Polls,
    failures: Repeats,
    large_counts: queues::LargeCounts,
    overflow: overflow::Overflow,
    supply: Arc<Supply>,
    standby: standby::Standby,
    found_read_only: tokio::sync::Notify,
    /// The warning about the stored retention that has been logged, while it applies.
    short_retention: Mutex<Option<awa_driver::core::ShortRetention>>,
    #[allow(dead_code, reason = "only some features read it")]
    schedule_offset: Mutex<Duration>,
    schedule_changes: tokio::sync::watch::Sender<()>,
}

impl fmt::Debug for Shared {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { sql, options, .. } = self;
        f.debug_struct("Shared").field("schema", sql.schema()).field("options", options).finish()
    }
}

/// Makes a [`Connector`] of a connection string, or takes the caller's.
fn connector(place: impl TryInto<Connector, Error: Into<Error>>) -> Result<Connector, Error> {
    place.try_into().map_err(Into::into)
}

impl Client {
    fn new(driver: Arc<dyn Driver>, sql: Sql, options: ClientOptions) -> Self {
        let shared = Shared {
            embedded: Embedded::of(&*driver, sql.clone()),
            driver,
            shortcuts: Arc::default(),
            sql,
            lanes: Mutex::default(),
            options,
            wakes: wake::Wakes::default(),
            commits: commits::Commits::default(),
            groups: coalesce::Groups::default(),
            polls: Polls::default(),
            failures: Repeats::default(),
            large_counts: queues::LargeCounts::default(),
            overflow: overflow::Overflow::default(),
            supply: Arc::default(),
            standby: standby::Standby::default(),
            found_read_only: tokio::sync::Notify::new(),
            short_retention: Mutex::default(),
            schedule_offset: Mutex::default(),
            schedule_changes: tokio::sync::watch::Sender::new(()),
        };
        Self {
            shared: Arc::new(shared),
            process: Process::real(),
            leader: None,
            only_reads: false,
            needs_writable: false,
            seen: None,
            heartbeats: HeartbeatTimes::DEFAULT,
            patience: Duration::ZERO,
            traces: traces::Traces::default(),
            caller: overflow::Caller::Application,
        }
    }

    /// The same client with operations that only run while `leader` leads; `None`: always.
    pub(crate) fn led_by(&self, leader: Option<Leader>) -> Self {
        Self { leader, ..self.clone() }
    }

    /// The same client for work that is not urgent: it waits for a connection that is in use, before it makes another one.
    pub(crate) fn patient(&self) -> Self {
        Self { patience: PATIENCE, ..self.clone() }
    }

    /// Returns a client that uses `READ ONLY` transactions, so the server rejects writes whatever
    /// the role's privileges. Intended for `awa-page`. Do not enqueue with it: enqueues share
    /// transactions with the client's clones.
    #[doc(hidden)]
    #[must_use]
    pub fn read_only(&self) -> Self {
        Self { only_reads: true, ..self.clone() }
    }

    /// Returns a client whose reads fail on a read-only server, which may be stale. Intended for `awa work`.
    #[doc(hidden)]
    #[must_use]
    pub fn requiring_writable(&self) -> Self {
        Self { needs_writable: true, ..self.clone() }
    }

    /// Returns a client whose workers send a heartbeat every `interval`, with all dependent
    /// timeouts scaled to match. Intended for tests that wait for a worker to be declared dead.
    /// Every process in the installation must use the same interval.
    #[doc(hidden)]
    #[must_use]
    pub fn with_heartbeats_every(self, interval: Duration) -> Self {
        Self { heartbeats: HeartbeatTimes::every(interval.into()), ..self }
    }

    pub(crate) fn heartbeats(&self) -> HeartbeatTimes {
        self.heartbeats
    }

    pub(crate) fn sql(&self) -> &Sql {
        &self.shared.sql
    }

    pub(crate) fn process(&self) -> &Arc<Process> {
        &self.process
    }

    /// Runs operations in callers' transactions. Intended for the `awa` command.
    #[doc(hidden)]
    #[must_use]
    pub fn embedded(&self) -> &Embedded {
        &self.shared.embedded
    }

    /// How far ahead of the database's clock schedules run. Only tests change it.
    #[cfg(any(feature = "cron", feature = "testing"))]
    pub(crate) fn schedule_offset(&self) -> std::sync::MutexGuard<'_, Duration> {
        self.shared.schedule_offset.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn wakes(&self) -> &wake::Wakes {
        &self.shared.wakes
    }

    /// Polls for a promise together with this client's other waiters. See [`Polls::wait`].
    pub(crate) async fn await_promise(
        &self,
        handle: Handle,
        timeout: Duration,
    ) -> Result<Promise, Error> {
        let client = self.clone();
        let wait = async move {
            let read = |handles| async { Ok(client.run_settled(PollHandles { handles }).await?.1) };
            client.shared.polls.wait(read, handle, timeout).await
        };
        self.process.aside(Box::pin(wait)).await
    }

    /// Notified when a background task fails because its server is read-only.
    pub(crate) fn found_read_only(&self) -> &tokio::sync::Notify {
        &self.shared.found_read_only
    }

    fn commits(&self) -> &commits::Commits {
        &self.shared.commits
    }

    /// A seed of this process's own, to spread the retries of many processes.
    pub(crate) fn seed(&self) -> u64 {
        self.process.random()
    }

    pub(crate) fn options(&self) -> &ClientOptions {
        &self.shared.options
    }

    pub(crate) fn remember(&self, queue: QueueName, lanes: Vec<Lane>) -> Arc<[Lane]> {
        let lanes: Arc<[Lane]> = lanes.into();
        if !lanes.is_empty() {
            let mut known = self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner);
            known.insert(queue, Arc::clone(&lanes));
        }
        lanes
    }

    pub(crate) fn known_lanes(&self, queue: &QueueName) -> Option<Arc<[Lane]>> {
        let known = self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner);
        known.get(queue).cloned()
    }

    /// Looks up all known queues again, because the tables were truncated and queues declared anew.
    pub(crate) async fn renew_lanes(&self) -> Result<(), Error> {
        let known = self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner).clone();
        for queue in known.into_keys() {
            let found = self.run_settled(FindLanes { queue: queue.clone() }).await?;
            if found.is_empty() {
                self.shared.lanes.lock().unwrap_or_else(PoisonError::into_inner).remove(&queue);
            }
            self.remember(queue, found);
        }
        Ok(())
    }

    /// The lanes of a declared queue.
    pub(crate) async fn lanes(&self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        match self.known_lanes(queue) {
            Some(lanes) => Ok(lanes),
            None => self.find_lanes(queue).await,
        }
    }

    /// Like [`Client::lanes`], but always asks the server: another process may have added shards.
    pub(crate) async fn find_lanes(&self, queue: &QueueName) -> Result<Arc<[Lane]>, Error> {
        let found = self.run_settled(FindLanes { queue: queue.clone() }).await?;
        if found.is_empty() {
            return Err(UserError::UnknownQueue { queue: queue.as_str().to_owned() }.into());
        }
        Ok(self.remember(queue.clone(), found))
    }
}
