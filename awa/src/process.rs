//! What a client takes from its operating system process: tasks, randomness and process-wide limits.
//! A simulation replaces it, to run many processes deterministically on one thread.

use std::fmt;
use std::future::poll_fn;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, LazyLock, Mutex};
use std::task::{Context, Poll, Waker, ready};

use awa_driver::BoxFuture;
use tokio::runtime::Handle;
use tokio::sync::Semaphore;
use tokio::task::{AbortHandle, JoinError, JoinHandle, JoinSet};
use tokio::time::Instant;
use tracing::{Instrument as _, Span};

/// A simulated process. See [`Client::on_host`](crate::Client::on_host).
pub trait Host: Send + Sync {
    /// Returns a random number.
    fn random(&self) -> u64;

    /// The host name and process id that a worker reports.
    fn identity(&self) -> (String, u32);

    /// Returns the gate of a new task.
    fn gate(&self) -> Box<dyn TaskGate>;
}

/// Decides when a task of a simulated process runs.
pub trait TaskGate: Send {
    /// Waits for the task's turn, and returns the waker to poll it with. `None`: the process is dead.
    fn poll_turn(&mut self, context: &mut Context<'_>) -> Poll<Option<Waker>>;
}

/// Polls `task` only when `gate` allows it. If its process dies, the task is dropped and this never completes.
pub async fn gated<T>(mut gate: Box<dyn TaskGate>, mut task: BoxFuture<'_, T>) -> T {
    let output = poll_fn(move |context| match ready!(gate.poll_turn(context)) {
        Some(waker) => task.as_mut().poll(&mut Context::from_waker(&waker)).map(Some),
        None => Poll::Ready(None),
    });
    let output = output.await;
    match output {
        Some(output) => output,
        None => std::future::pending().await,
    }
}

/// The output of a task, as if its work had been awaited in place.
pub(crate) async fn joined<T>(ended: Result<T, JoinError>) -> T {
    match ended.map_err(JoinError::try_into_panic) {
        Ok(output) => output,
        Err(Ok(panic)) => std::panic::resume_unwind(panic),
        // The runtime is shutting down, and drops the caller too.
        Err(Err(_)) => std::future::pending().await,
    }
}

struct AbortOnDrop<T>(JoinHandle<T>);

impl<T> Drop for AbortOnDrop<T> {
    fn drop(&mut self) {
        self.0.abort();
    }
}

const LONG_WAITS: usize = 2;

pub(crate) struct Process {
    /// `None`: the real process.
    host: Option<Arc<dyn Host>>,
    /// The name of the installation whose tasks these are.
    installation: Option<Arc<str>>,
    /// The right to run a suspect job. All workers of a process die together, so they share it.
    pub(crate) suspect: Arc<Semaphore>,
    /// When the running suspect got that right.
    pub(crate) suspect_since: Arc<Mutex<Option<Instant>>>,
    /// Bounds the connections that wait long for producers of unique keys, so that a transaction with
    /// many keys does not hold up claims and outcomes.
    pub(crate) long_waits: Semaphore,
}

impl Process {
    pub(crate) fn real() -> Arc<Self> {
        static REAL: LazyLock<Arc<Process>> = LazyLock::new(|| Process::new(None));
        Arc::clone(&REAL)
    }

    pub(crate) fn new(host: Option<Arc<dyn Host>>) -> Arc<Self> {
        let (suspect, long_waits) = (Arc::new(Semaphore::new(1)), Semaphore::new(LONG_WAITS));
        Arc::new(Self {
            host,
            installation: None,
            suspect,
            suspect_since: Arc::default(),
            long_waits,
        })
    }

    /// The same process for one of several installations. Its server cannot use up the others' long waits.
    pub(crate) fn for_installation(&self, name: Arc<str>) -> Arc<Self> {
        Arc::new(Self {
            host: self.host.clone(),
            installation: Some(name),
            suspect: Arc::clone(&self.suspect),
            suspect_since: Arc::clone(&self.suspect_since),
            long_waits: Semaphore::new(LONG_WAITS),
        })
    }

    pub(crate) fn installation(&self) -> Option<&str> {
        self.installation.as_deref()
    }

    /// The span of a new task. Its level is `error`, so that the name appears at every log level.
    pub(crate) fn span(&self) -> Span {
        let named = |name| tracing::error_span!(parent: None, "installation", name);
        self.installation().map_or_else(Span::none, named)
    }

    /// Tasks are boxed so that tokio's code for a task is compiled once for each output type.
    fn wrapped<T: 'static + Send>(&self, task: BoxFuture<'static, T>) -> BoxFuture<'static, T> {
        if self.host.is_none() && self.installation.is_none() {
            return task;
        }
        let task = Box::pin(task.instrument(self.span()));
        match &self.host {
            Some(host) => Box::pin(gated(host.gate(), task)),
            None => task,
        }
    }

    pub(crate) fn random(&self) -> u64 {
        match &self.host {
            Some(host) => host.random(),
            None => RandomState::new().hash_one(std::process::id()),
        }
    }

    /// The host name and the process id.
    pub(crate) fn identity(&self) -> (String, u32) {
        match &self.host {
            Some(host) => host.identity(),
            None => (awa_driver::host_name(), std::process::id()),
        }
    }

    pub(crate) fn spawn<T: Send + 'static>(
        &self,
        task: impl Future<Output = T> + Send + 'static,
    ) -> JoinHandle<T> {
        tokio::spawn(self.wrapped(Box::pin(task)))
    }

    pub(crate) fn spawn_in<T: Send + 'static>(
        &self,
        set: &mut JoinSet<T>,
        task: impl Future<Output = T> + Send + 'static,
    ) -> AbortHandle {
        set.spawn(self.wrapped(Box::pin(task)))
    }

    /// Returns a set with this one task, which stops when the set is dropped.
    pub(crate) fn spawn_owned(
        &self,
        task: impl Future<Output = ()> + Send + 'static,
    ) -> JoinSet<()> {
        let mut set = JoinSet::new();
        self.spawn_in(&mut set, task);
        set
    }

    /// Runs `work` on a task of its own, so that it holds no connection or lock while its caller is not polled. Dropping the
    /// caller stops it.
    pub(crate) async fn aside<T: Send + 'static>(&self, work: BoxFuture<'static, T>) -> T {
        let mut task = AbortOnDrop(self.spawn(work.in_current_span()));
        joined((&mut task.0).await).await
    }

    /// Spawns `task`, or drops it outside a runtime. Returns whether it was spawned.
    pub(crate) fn try_spawn(&self, task: impl Future<Output = ()> + Send + 'static) -> bool {
        Handle::try_current().map(|_| self.spawn(task)).is_ok()
    }
}

impl fmt::Debug for Process {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Process").field("is_simulated", &self.host.is_some()).finish()
    }
}
