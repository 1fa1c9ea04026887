//! Times each flush of an operation, and how long its locks kept others waiting.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use anyhow::{Context, Result, anyhow};
use awa::Client;
use awa_core::ops::{End, Ended, Lost};
use awa_core::{Operation, Refusal, Reply, Step, Transaction};
use tokio::sync::oneshot;

use crate::calls::{self, Latency};
use crate::contender::SCHEMA;
use crate::lab::{Place, connect};

/// Pause between two reads of a watched table: the measured wait is too short by this much at most.
const PAUSE: Duration = Duration::from_millis(1);

/// Wraps an operation, times its flushes, and returns the times beside the outcome.
struct Timed<O> {
    operation: O,
    telling: Telling,
}

/// The step whose flush starts the reader, and the channel that tells the reader.
type Telling = Option<(&'static str, oneshot::Sender<()>)>;

/// One flush: preparing statements that are new to the connection, sending, and reading all answers.
struct Flush {
    steps: Vec<&'static str>,
    asked: Instant,
    answered: Instant,
}

/// The flushes of one operation, in order.
pub(crate) struct Times(Vec<Flush>);

/// The outcome of an operation, its times, and how long it kept a reader waiting.
pub(crate) struct Watched<O> {
    pub(crate) outcome: O,
    pub(crate) times: Times,
    /// Longest wait of a reader for the watched table; next to nothing if it was never locked.
    pub(crate) waited: Duration,
}

/// Runs an operation while another session reads `table` again and again, from the flush with `step` on. The
/// reader waits for as long as the table is held exclusively. That is less than until COMMIT is answered,
/// since PostgreSQL removes files after it has released the locks. The reads are among the transactions.
pub(crate) async fn watched<O: Operation>(
    place: &Place,
    client: &Client,
    operation: O,
    (step, table): (&'static str, &str),
) -> Result<Watched<O::Outcome>> {
    let reader = connect(&place.url).await?;
    let query = format!("select from {SCHEMA}.{table} limit 1");
    reader.batch_execute(&query).await.context("reading the table that is watched")?;
    let (tell, told) = oneshot::channel();
    let over = Arc::new(AtomicBool::new(false));
    let is_over = Arc::clone(&over);
    let reading = tokio::spawn(async move {
        let mut longest = Duration::ZERO;
        // The sender is dropped without sending if the operation never came to the step.
        let mut reads = told.await.is_ok();
        while reads {
            let asked = Instant::now();
            reader.batch_execute(&query).await?;
            longest = longest.max(asked.elapsed());
            reads = !is_over.load(Ordering::Relaxed);
            // Without a pause, reading would be most of what the server does.
            tokio::time::sleep(PAUSE).await;
        }
        anyhow::Ok(longest)
    });
    let ran = client.run(Timed { operation, telling: Some((step, tell)) }).await;
    over.store(true, Ordering::Relaxed);
    let waited = reading.await??;
    let (outcome, times) = ran?.map_err(|refusal: Refusal| anyhow!("refused: {refusal}"))?;
    Ok(Watched { outcome, times, waited })
}

impl<O: Operation> Operation for Timed<O> {
    type Outcome = (O::Outcome, Times);

    async fn run<T: Transaction>(self, tx: &mut T) -> Ended<Self::Outcome> {
        let mut timing = Timing { tx, flushes: Vec::new(), telling: self.telling };
        let ended = self.operation.run(&mut timing).await;
        let times = Times(timing.flushes);
        match ended {
            Ok(outcome) => Ok((outcome, times)),
            Err(End::With(outcome)) => Err(End::With((outcome, times))),
            Err(End::Stop(stop)) => Err(End::Stop(stop)),
        }
    }
}

struct Timing<'a, T> {
    tx: &'a mut T,
    flushes: Vec<Flush>,
    telling: Telling,
}

impl<T: Transaction> Transaction for Timing<'_, T> {
    async fn flush(&mut self, asked: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
        let steps: Vec<_> = asked.iter().map(Step::name).collect();
        if let Some((_, tell)) = self.telling.take_if(|(step, _)| steps.contains(step)) {
            // The reader waits until this is sent or the sender is dropped.
            let _ = tell.send(());
        }
        let begun = Instant::now();
        let replies = self.tx.flush(asked, commits).await?;
        self.flushes.push(Flush { steps, asked: begun, answered: Instant::now() });
        Ok(replies)
    }
}

impl Times {
    /// Time from the first question to the last answer; zero for an operation that asked nothing.
    pub(crate) fn total(&self) -> Duration {
        match (self.0.first(), self.0.last()) {
            (Some(first), Some(last)) => last.answered - first.asked,
            _ => Duration::ZERO,
        }
    }

    /// The operation's total time as the latency of one call.
    pub(crate) fn latency(&self) -> Option<Latency> {
        let call = calls::Times::new();
        call.record(self.total());
        call.latency()
    }

    /// Time of the flush with this step. `None`: the operation never came to it.
    pub(crate) fn of(&self, step: &str) -> Option<Duration> {
        let flush = self.0.iter().find(|flush| flush.steps.contains(&step))?;
        Some(flush.answered - flush.asked)
    }
}

/// Converts to milliseconds.
pub(crate) fn ms(time: Duration) -> f64 {
    time.as_secs_f64() * 1e3
}

#[cfg(test)]
mod tests {
    use super::*;
    use awa_core::Ring;
    use awa_core::ask::{FindDeltas, LockRing};

    /// Two flushes, the second with COMMIT.
    struct Two;

    impl Operation for Two {
        type Outcome = usize;

        async fn run<T: Transaction>(self, tx: &mut T) -> Ended<usize> {
            tx.ask(LockRing { ring: Ring::Queue }).await?;
            Ok(tx.last(FindDeltas).await?.len())
        }
    }

    /// Answers after 5 ms, and records what was asked.
    #[derive(Default)]
    struct Slow(Vec<(Vec<Step>, bool)>);

    impl Transaction for Slow {
        async fn flush(&mut self, steps: Vec<Step>, commits: bool) -> Result<Vec<Reply>, Lost> {
            std::thread::sleep(Duration::from_millis(5));
            self.0.push((steps, commits));
            Ok(vec![if commits { Reply::SlotsFound(Vec::new()) } else { Reply::Locked }])
        }
    }

    #[tokio::test]
    async fn each_flush_is_timed_and_nothing_is_changed() {
        let (tell, mut told) = oneshot::channel();
        let (mut timed, mut plain) = (Slow::default(), Slow::default());
        let telling = Some(("FindDeltas", tell));
        let ended = Timed { operation: Two, telling }.run(&mut timed).await;
        let Ok((outcome, times)) = ended else { panic!("it commits") };
        assert_eq!(Ok(outcome), Two.run(&mut plain).await);
        assert_eq!(timed.0, plain.0);
        assert!(told.try_recv().is_ok());
        let (first, last) = (times.of("LockRing").unwrap(), times.of("FindDeltas").unwrap());
        assert!(first >= Duration::from_millis(5));
        assert!(times.total() >= first + last);
        assert_eq!(times.of("Exclude"), None);
    }
}
