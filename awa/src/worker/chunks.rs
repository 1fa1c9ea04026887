//! Registers handlers that take several jobs in one call, and checks their settings.

use std::time::Duration;

use awa_driver::core::{Field, UserError, span_in_range};

use super::Worker;
use crate::handler::chunk::ChunkHandler;

/// Handle several jobs in one call.
impl Worker {
    /// Registers a handler that takes a *chunk* of up to `size` jobs of one type. The call begins when that many jobs are
    /// waiting in this worker, or when the first has waited for `delay`.
    ///
    /// ```
    /// # use std::time::Duration;
    /// # #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)] #[job(kind = "index")] struct Index { product: u64 }
    /// # async fn bulk_index(_: &[u64]) -> std::io::Result<Vec<Result<(), String>>> { unimplemented!() }
    /// use awa::{Attempt, Failure};
    ///
    /// async fn index(jobs: Vec<(Attempt, Index)>) -> Result<Vec<Result<(), Failure>>, Failure> {
    ///     let products: Vec<u64> = jobs.iter().map(|(_, job)| job.product).collect();
    ///     let responses = bulk_index(&products).await?; // this error applies to every job
    ///     Ok(responses.into_iter().map(|response| response.map_err(Failure::permanent)).collect())
    /// }
    /// # fn register(worker: awa::Worker) -> awa::Worker {
    /// worker.queue("default", 200).chunk_handler(100, Duration::from_millis(50), index)
    /// # }
    /// ```
    ///
    /// Each job keeps its own attempt, with its layers, deadline, outcome and retries. It counts as running while it waits,
    /// so **give its queue a concurrency of at least `size`**. Otherwise every call waits for the whole delay.
    ///
    /// - A job that is cancelled or stopped while it waits leaves the chunk. So that the call has time, no job waits
    ///   for more than half its deadline, or during a shutdown.
    /// - If one job's attempt is aborted during the call, the call is dropped, because it could overlap that job's next attempt.
    ///   The other jobs are retried, as with [`Failure::unknown`](crate::Failure::unknown), unless they are stopping too.
    /// - A panic, or a wrong number of outcomes, fails the attempts of all the jobs.
    /// - A job whose args do not deserialize joins no chunk, and is deferred as with [`Worker::handler`].
    /// - The call runs in a span named `chunk`, which follows from the spans of its attempts.
    /// - `testing::drain` runs jobs sequentially, so it passes one job to each call, without the delay.
    ///
    /// [`Worker::start`] rejects a size of zero or above the worker's concurrency, a delay that is not shorter than the kind's deadline, and whatever it rejects
    /// for [`Worker::handler`].
    #[must_use]
    pub fn chunk_handler<Form, H: ChunkHandler<Form>>(
        mut self,
        size: u32,
        delay: Duration,
        handler: H,
    ) -> Self {
        self.deadlines.add_type::<H::Args>();
        let taken = self.handlers.chunked(size, delay, handler);
        self.noting(taken)
    }

    pub(super) fn check_chunk_delays(&self) -> Result<(), UserError> {
        for gatherer in &self.handlers.gatherers {
            if let Some(deadline) = self.deadlines.of_kind(gatherer.kind()) {
                let max = deadline.saturating_sub(Duration::from_nanos(1));
                span_in_range(Field::ChunkDelay, gatherer.delay, Duration::ZERO, max)?;
            }
        }
        Ok(())
    }

    pub(super) fn check_chunk_sizes(&self) -> Result<(), UserError> {
        if self.handlers.gatherers.iter().any(|it| it.size > self.concurrency()) {
            let why = "a chunk's size exceeds the worker's concurrency, so it could never fill: raise the queue's concurrency, or lower the size";
            return Err(UserError::Unsupported { why });
        }
        Ok(())
    }
}
