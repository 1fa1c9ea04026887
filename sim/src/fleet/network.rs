//! The network between a process and the database: latency, lost messages and partitions.

mod late;
mod trap;

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::Error;
use awa::engine::{
    BoxFuture, ClientError, Connection, Driver, Era, Flush, Flushed, Need, Notification, Ring, Sql,
    Step, Subscription, TextRow,
};
use tokio::time::{Instant, sleep};
pub(super) use trap::{Effect, Loss, Trap};

use super::faults::Fault;
use super::locked;
use super::stage::Stage;

/// One flush in this many is lost, while [`Fault::LostMessage`] is injected.
const LOSS: u64 = 400;

/// One process's way to the database.
#[derive(Clone)]
pub(super) struct Network {
    stage: Arc<Stage>,
    state: Arc<Mutex<State>>,
}

struct State {
    cut_until: Instant,
    is_refusing: bool,
    /// Whether a listener misses notifications while it has stopped listening.
    misses_notifications: bool,
    trap: Option<Trap>,
    transactions: u64,
}

impl Network {
    pub(super) fn new(stage: &Arc<Stage>) -> Self {
        let state = State {
            cut_until: Instant::now(),
            is_refusing: false,
            misses_notifications: false,
            trap: None,
            transactions: 0,
        };
        Self { stage: Arc::clone(stage), state: Arc::new(Mutex::new(state)) }
    }

    /// Drops all messages for a while.
    pub(super) fn cut(&self, duration: Duration) {
        locked(&self.state).cut_until = Instant::now() + duration;
    }

    /// Resets connections and rejects new ones at once, as a stopped server does.
    pub(super) fn set_refusing(&self, is_refusing: bool) {
        locked(&self.state).is_refusing = is_refusing;
    }

    /// The in-memory database otherwise keeps notifying a worker that has stopped listening.
    pub(super) fn miss_notifications(&self) {
        locked(&self.state).misses_notifications = true;
    }

    pub(super) fn set_trap(&self, trap: Option<Trap>) {
        locked(&self.state).trap = trap;
    }

    pub(super) fn has_trap(&self) -> bool {
        locked(&self.state).trap.is_some()
    }

    /// The number of transactions that the process has begun.
    pub(super) fn transactions(&self) -> u64 {
        locked(&self.state).transactions
    }

    fn is_refusing(&self) -> bool {
        locked(&self.state).is_refusing
    }

    fn is_cut(&self) -> bool {
        Instant::now() < locked(&self.state).cut_until
    }

    async fn reach(&self) -> Result<(), Error> {
        if self.is_cut() {
            sleep(Duration::from_secs(1)).await;
        } else if !self.is_refusing() {
            return Ok(());
        }
        Err(Error::postgres("connect", reset()))
    }

    async fn open(&self) -> Result<Box<dyn Connection>, Error> {
        self.reach().await?;
        let server = self.stage.memory.connect(Duration::ZERO).await?;
        Ok(Box::new(Wire { network: self.clone(), server, is_lost: false, begun: 0 }))
    }
}

impl Driver for Network {
    fn acquire(&self, _: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Box::pin(async { Ok(self.open().await? as _) })
    }

    fn connect(&self, _: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(self.open())
    }

    fn listen<'a>(
        &'a self,
        sql: &'a Sql,
    ) -> BoxFuture<'a, Result<Option<Box<dyn Subscription>>, Error>> {
        Box::pin(async {
            if self.stage.fleet.is_pooled {
                return Ok(None);
            }
            self.reach().await?;
            let listener = self.stage.memory.listen(sql).await?;
            Ok(listener.map(|server| {
                Box::new(Listener { network: self.clone(), server, is_deaf: false }) as _
            }))
        })
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

pub(super) fn reset() -> ClientError {
    ClientError::of_client(true, "connection reset")
}

struct Wire {
    network: Network,
    server: Box<dyn Connection>,
    is_lost: bool,
    /// The tick at which the current transaction began.
    begun: usize,
}

impl Wire {
    async fn carry(&mut self, flush: Flush<'_>) -> Result<Flushed, Error> {
        let stage = Arc::clone(&self.network.stage);
        if self.is_lost {
            return Err(Error::postgres("send", reset()));
        }
        // One timer per flush, on the way there or back, keeps the simulation fast.
        let is_slow = stage.random.percent(2) && !stage.fleet.is_scripted();
        let latency = stage.random.millis(1..=if is_slow { 200 } else { 4 });
        let is_request_slow = stage.random.percent(50);
        if is_request_slow {
            sleep(latency).await;
        }
        let effect = trap::spring(&mut locked(&self.network.state).trap, flush.steps());
        self.pass(&flush, matches!(effect, Some(Effect::Lose(Loss::Request) | Effect::Block)))
            .await?;
        if late::holds_back(&stage, &flush) {
            self.is_lost = true;
            self.server.discard();
            return Err(flush.lost(reset()));
        }
        if flush.begins() && stage.fleet.is_pooled {
            self.server = stage.memory.connect(Duration::ZERO).await?;
        }
        if !stage.fleet.is_scripted()
            && flush.steps().iter().any(|step| {
                matches!(step, Step::Exclude { ring: Ring::Queue | Ring::DeadLetter, .. })
            })
        {
            // A prune is about to drop rows.
            stage.audit();
        }
        if let [Step::Beat { process }] = flush.steps() {
            stage.oracle.lock().workers.insert(process.process, process.worker);
        }
        if flush.begins() {
            locked(&self.network.state).transactions += 1;
            self.begun = stage.oracle.lock().trace.tick();
        }
        self.note_reading();
        let flushed = self.server.flush(flush).await;
        self.note_reading();
        if flush.steps().iter().any(moves_history) {
            stage.check_safety();
        }
        if !is_request_slow {
            sleep(latency).await;
        }
        if let Some(Effect::Delay(delay)) = effect {
            sleep(delay).await;
        }
        self.pass(&flush, effect == Some(Effect::Lose(Loss::Response))).await?;
        flushed
    }

    /// Lets the oracle tell from an attempt's start time when its claim began.
    fn note_reading(&self) {
        let stage = &self.network.stage;
        if stage.fleet.limited_queue.is_some() {
            let now = stage.memory.with_world(|world| world.now);
            stage.oracle.lock().limited.note_reading(now, self.begun);
        }
    }

    /// Lets one message through, unless it is lost. The client then sees a reset, or nothing at all.
    async fn pass(&mut self, flush: &Flush<'_>, is_trapped: bool) -> Result<(), Error> {
        let is_reset = is_trapped || self.network.is_refusing();
        let stage = &self.network.stage;
        let is_lost =
            stage.injects(Fault::LostMessage) && stage.random.next().is_multiple_of(2 * LOSS);
        if is_lost {
            stage.oracle.lock().count(Fault::LostMessage);
        } else if !is_reset && !self.network.is_cut() {
            return Ok(());
        }
        self.is_lost = true;
        if !is_reset && (!is_lost || stage.random.percent(25)) {
            std::future::pending::<()>().await;
        }
        self.server.discard();
        Err(flush.lost(reset()))
    }
}

/// Whether the step belongs to a prune, or to an operator's change of the history.
const fn moves_history(step: &Step) -> bool {
    matches!(
        step,
        Step::Truncate { .. }
            | Step::RetryTerminal { .. }
            | Step::RetryMixed { .. }
            | Step::DiscardTerminal { .. }
            | Step::MoveFailed { .. }
            | Step::MoveCompleted { .. }
    )
}

impl Connection for Wire {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        Box::pin(self.carry(flush))
    }

    fn query<'a>(
        &'a mut self,
        script: &'a str,
    ) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.server.query(script)
    }

    fn discard(&mut self) {
        self.server.discard();
    }

    fn era(&self) -> Option<Era> {
        self.server.era().filter(|_| !self.network.stage.fleet.is_pooled)
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

struct Listener {
    network: Network,
    server: Box<dyn Subscription>,
    is_deaf: bool,
}

impl Subscription for Listener {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(async {
            let mut received = self.server.receive().await;
            while self.is_deaf && received.is_ok() {
                received = self.server.receive().await;
            }
            let is_lost = self.network.is_cut() || self.network.is_refusing();
            if is_lost { Err(Error::postgres("listen", reset())) } else { received }
        })
    }

    fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>> {
        self.is_deaf = !listens && locked(&self.network.state).misses_notifications;
        self.server.set_listening(listens)
    }
}
