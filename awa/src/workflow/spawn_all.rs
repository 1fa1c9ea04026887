//! A fan-out of children, with typed results.

use std::fmt;
use std::marker::PhantomData;

use awa_driver::BoxFuture;
use awa_driver::core::ask::ReadMembers;
use awa_driver::core::promise::{Handle, PromiseKind, PromiseOutcome};
use awa_driver::core::{JobId, doubt};
use serde::de::DeserializeOwned;

use super::children::has_completed;
use super::{Child, JobOutput, JobResult, StepError, Tried};
use crate::attempt::Attempt;

/// With results of 64 KiB, a page has 64 MiB.
const PAGE: usize = 1_000;

/// See [`doubt::verdicts`].
pub(super) type Verdict = (i64, bool, Option<String>, Option<String>);

impl Attempt {
    /// Enqueues a child for each item, exactly once, as a [batch](Attempt::spawn_batch) of up to 100,000 jobs.
    ///
    /// ```no_run
    /// #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
    /// #[job(kind = "print_label", output = String)]
    /// struct PrintLabel { parcel: u64 }
    ///
    /// async fn labels(attempt: awa::Attempt, parcels: Vec<u64>) -> Result<Vec<String>, awa::Failure> {
    ///     let jobs = parcels.into_iter().map(|parcel| PrintLabel { parcel });
    ///     Ok(attempt.spawn_all("labels", jobs).await?.results().await?)
    /// }
    /// ```
    ///
    /// All children run, whichever of them fail, within their queue's limits. This job resumes once, after the last.
    ///
    /// # Errors
    /// See [`Attempt::spawn`]. The children cannot have unique keys.
    pub fn spawn_all<A: JobOutput>(
        &self,
        name: &str,
        items: impl IntoIterator<Item = A>,
    ) -> BoxFuture<'_, Result<Children<A::Output>, StepError>> {
        let spawn = self.spawn_batch(name, items).in_order();
        Box::pin(async move { Ok(Children { batch: spawn.await?, results: PhantomData }) })
    }
}

/// The jobs of an [`Attempt::spawn_all`].
pub struct Children<T> {
    batch: Child<()>,
    results: PhantomData<fn() -> T>,
}

impl<T: DeserializeOwned> Children<T> {
    /// Identifies their batch.
    #[must_use]
    pub const fn handle(&self) -> Handle {
        self.batch.handle()
    }

    /// Suspends the job until all children have finished, and returns their results in the items' order.
    ///
    /// # Errors
    /// See [`Child::result`].
    pub async fn results(self) -> Result<Vec<T>, StepError> {
        let ended = self.batch.ended().await?;
        if has_completed(&ended) { self.values().await } else { Err(self.batch.failure(&ended)) }
    }

    /// Like [`Children::results`], but a failure is a value, as for [`Child::try_result`]. The other children may have succeeded, and
    /// [`Children::outcomes`] says which.
    ///
    /// # Errors
    /// See [`Child::try_result`].
    pub async fn try_results(self) -> Result<Tried<Vec<T>>, StepError> {
        let ended = self.batch.ended().await?;
        if has_completed(&ended) {
            self.values().await.map(Tried::Done)
        } else {
            self.batch.give_up(&ended).await
        }
    }

    /// Suspends the job until all children have finished, and returns the outcome of each in the items' order.
    ///
    /// The outcomes are stored, as for [`Child::try_result`]. The errors of the failed children share four million characters
    /// equally, and longer ones are truncated.
    ///
    /// # Errors
    /// See [`Child::try_result`].
    pub async fn outcomes(self) -> Result<Vec<Tried<T>>, StepError> {
        let ended = self.batch.ended().await?;
        let verdicts: Vec<Verdict> = if has_completed(&ended) {
            Vec::new()
        } else {
            self.batch.judge(doubt::verdicts).await?
        };
        let mut verdicts = verdicts.into_iter().peekable();
        self.members(|member| {
            let verdict = verdicts.next_if(|(id, ..)| *id == member.id().0);
            let Some((_, is_in_doubt, outcome, error)) = verdict else {
                return self.batch.read(member).map(Tried::Done);
            };
            let outcome = outcome.as_deref().and_then(PromiseOutcome::from_word);
            let error = self.batch.failure_of(PromiseKind::Job, member.id(), outcome, error);
            Ok(Tried::unsuccessful(error, is_in_doubt))
        })
        .await
    }

    async fn values(&self) -> Result<Vec<T>, StepError> {
        self.members(|member| self.batch.read(member)).await
    }

    async fn members<U>(
        &self,
        mut convert: impl FnMut(&JobResult) -> Result<U, StepError>,
    ) -> Result<Vec<U>, StepError> {
        let (attempt, batch) = (&self.batch.attempt, self.handle());
        let (mut values, mut after) = (Vec::new(), JobId(0));
        loop {
            let read = attempt.aside(|attempt| async move {
                attempt
                    .reconnecting(|| {
                        attempt.client().run_settled(ReadMembers {
                            batch,
                            after,
                            limit: PAGE as i64,
                        })
                    })
                    .await
            });
            let (_, page) = attempt.as_call(read).await?;
            let is_last = page.len() < PAGE;
            for member in page {
                after = member.job;
                values.push(convert(&JobResult::of(member))?);
            }
            if is_last {
                return Ok(values);
            }
        }
    }
}

impl<T> Clone for Children<T> {
    fn clone(&self) -> Self {
        Self { batch: self.batch.clone(), results: PhantomData }
    }
}

impl<T> fmt::Debug for Children<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_tuple("Children").field(&self.batch.handle()).finish()
    }
}
