//! Job types: the args of a job that know their kind and settings.

use std::time::Duration;

use serde::Serialize;
use serde::de::DeserializeOwned;

use super::Job;

/// A type that holds the args and default settings for one kind of job. It is usually derived:
///
/// ```
/// # use std::time::Duration;
/// #[derive(serde::Serialize, serde::Deserialize, awa::JobArgs)]
/// #[job(kind = "charge_card", queue = "billing", max_attempts = 5, deadline = Duration::from_secs(30))]
/// #[job(key = "order-{order}")]
/// struct ChargeCard {
///     order: u64,
/// }
///
/// async fn charge(client: &awa::Client) -> Result<(), awa::Error> {
///     client.enqueue(ChargeCard { order: 17 }).await?;
///     client.enqueue(awa::Job::from(ChargeCard { order: 18 }).run_in(Duration::from_secs(60))).await?;
///     Ok(())
/// }
/// ```
///
/// `kind` is stored with each job, so you can rename the type safely. Any [`Job`] builder method
/// can be used as an attribute, and its expression is passed to that method. These attributes are
/// special:
///
/// | setting | meaning |
/// |---|---|
/// | `alias = "charge"` | a former kind whose jobs may still be queued; repeatable |
/// | `key = "order-{order}"` | the unique key, with fields interpolated as in `format!` |
/// | `deadline = Duration::from_secs(30)` | the time limit per attempt, which overrides [`Worker::deadline`](crate::Worker::deadline) even if longer |
/// | `output = Invoice` | the type of the job's [result](JobOutput); `()` by default |
/// | `backoff = \|failed\| Duration::from_secs(10) * failed` | the retry delay, given the number of failed attempts |
#[diagnostic::on_unimplemented(
    message = "`{Self}` does not implement `JobArgs`",
    note = "derive `awa::JobArgs` for it, or pass an `awa::Job`"
)]
pub trait JobArgs: Serialize + DeserializeOwned + Send + 'static {
    /// The job kind.
    const KIND: &'static str;
    /// Former kinds that the same handler also accepts.
    const ALIASES: &'static [&'static str] = &[];

    /// Builds a [`Job`] from these args.
    fn job(&self) -> Job {
        Job::new(Self::KIND, self)
    }

    /// The time limit per attempt. `None` uses the worker's limit.
    #[must_use]
    fn deadline() -> Option<Duration> {
        None
    }

    /// The retry delay, given the number of failed attempts (at least 1). `None` uses the default,
    /// which starts at one second and doubles, up to one day, plus 0 to 25% of jitter. A delay
    /// returned here is used exactly.
    ///
    /// [`Failure::retry_after`](crate::Failure::retry_after) takes precedence. This backoff does
    /// not apply to attempts whose worker died.
    #[must_use]
    fn backoff(_failed: u32) -> Option<Duration> {
        None
    }
}

/// A job type with the type of its result, which a [workflow](crate::Worker::workflow) returns and a
/// [child](crate::Attempt::spawn) delivers. Deriving [`JobArgs`] implements it, from `#[job(output = ..)]`.
pub trait JobOutput: JobArgs {
    /// The result.
    type Output: Serialize + DeserializeOwned + Send + 'static;
}

impl<A: JobArgs> From<A> for Job {
    fn from(args: A) -> Self {
        args.job()
    }
}
