//! The network between a process and the database: latency, lost messages and partitions.

use std::sync::{Arc, Mutex};
use std::time::Duration;

use awa::Error;
use awa::engine::{
    BoxFuture, ClientError, Connection, Driver, Era, Flush, Flushed, Need, Notification, Ring, Sql,
    Step, Subscription, TextRow,
};
use tokio::time::{Instant, sleep};

use super::faults::Fault;
use super::locked;
use super::stage::Stage;

/// One flush in this many is lost, while [`Fault::LostMessage`] is injected.
const LOSS: u64 = 400;

/// One process's way to the database.
#[derive(Clone)]
pub(super) struct Network {
    stage: Arc<Stage>,
    cut_until: Arc<Mutex<Instant>>,
}

impl Network {
    pub(super) fn new(stage: &Arc<Stage>) -> Self {
        Self { stage: Arc::clone(stage), cut_until: Arc::new(Mutex::new(Instant::now())) }
    }

    /// Drops all messages for a while.
    pub(super) fn cut(&self, duration: Duration) {
        *locked(&self.cut_until) = Instant::now() + duration;
    }

    fn is_cut(&self) -> bool {
        Instant::now() < *locked(&self.cut_until)
    }

    async fn reach(&self) -> Result<(), Error> {
        if self.is_cut() {
            sleep(Duration::from_secs(1)).await;
            return Err(Error::postgres("connect", reset()));
        }
        Ok(())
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
            Ok(listener.map(|server| Box::new(Listener { network: self.clone(), server }) as _))
        })
    }

    fn is_postgres(&self) -> bool {
        false
    }
}

fn reset() -> ClientError {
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
        let latency = stage.random.millis(1..=if stage.random.percent(2) { 200 } else { 4 });
        let is_request_slow = stage.random.percent(50);
        if is_request_slow {
            sleep(latency).await;
        }
        self.pass(&flush).await?;
        if flush.begins() && stage.fleet.is_pooled {
            self.server = stage.memory.connect(Duration::ZERO).await?;
        }
        if flush
            .steps()
            .iter()
            .any(|step| matches!(step, Step::Exclude { ring: Ring::Queue | Ring::DeadLetter, .. }))
        {
            // A prune is about to drop rows.
            stage.audit();
        }
        if let [Step::Beat { process }] = flush.steps() {
            stage.oracle.lock().workers.insert(process.process, process.worker);
        }
        if flush.begins() {
            self.begun = stage.oracle.lock().trace.tick();
        }
        self.note_reading();
        let flushed = self.server.flush(flush).await;
        self.note_reading();
        if !is_request_slow {
            sleep(latency).await;
        }
        self.pass(&flush).await?;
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
    async fn pass(&mut self, flush: &Flush<'_>) -> Result<(), Error> {
        let stage = &self.network.stage;
        let is_lost =
            stage.injects(Fault::LostMessage) && stage.random.next().is_multiple_of(2 * LOSS);
        if is_lost {
            stage.oracle.lock().count(Fault::LostMessage);
        } else if !self.network.is_cut() {
            return Ok(());
        }
        self.is_lost = true;
        if !is_lost || stage.random.percent(25) {
            std::future::pending::<()>().await;
        }
        self.server.discard();
        Err(flush.lost(reset()))
    }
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
}

impl Subscription for Listener {
    fn receive(&mut self) -> BoxFuture<'_, Result<Notification, Error>> {
        Box::pin(async {
            let received = self.server.receive().await;
            if self.network.is_cut() { Err(Error::postgres("listen", reset())) } else { received }
        })
    }

    fn set_listening(&mut self, listens: bool) -> BoxFuture<'_, Result<(), Error>> {
        self.server.set_listening(listens)
    }
}
