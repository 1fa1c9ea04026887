//! Failures of attempts, and whether the job is tried again.

pub(crate) mod classify;
mod wrapped;

use std::error::Error;
use std::fmt::{self, Arguments, Display};
use std::iter::successors;
use std::ops::Deref;
use std::time::Duration;

use awa_driver::core::attempt::{Again, By, HandlerError, detail_in_context};
use awa_driver::core::rules::snooze_delay;
use awa_driver::core::{Field, json, limits, span_in_range};

/// A handler error that determines what happens to the job next.
///
/// Using `?` on any [`std::error::Error`] retries the job. Other error types, such as
/// `anyhow::Error` and `Box<dyn Error>`, need `.map_err(Failure::from_error)?`. Constructors accept an
/// error or a string, and record the error's chain of causes ([`Reason`]).
///
/// An error that is only passed on, such as a timeout, may follow an effect. A step or a child that has returned one is therefore
/// [`Tried::Unknown`](crate::workflow::Tried::Unknown) unless it succeeds later. [`Failure::retry`], [`Failure::retry_after`] and
/// [`Failure::permanent`] report that there was no effect.
///
/// A [`Handler`](crate::Handler) can also return other error types, which cause a retry unless they
/// wrap a failure. A failure keeps its meaning in an `anyhow::Error` or a `Box<dyn Error>`, also
/// with added context or behind `#[error(transparent)]`:
///
/// ```
/// fn check(address: &str) -> anyhow::Result<()> {
///     if !address.contains('@') {
///         anyhow::bail!(awa::Failure::permanent("no address"));
///     }
///     Ok(())
/// }
/// assert!(awa::Failure::from_error(check("x").unwrap_err()).is_permanent());
/// ```
///
/// A failure displays as its [message](Failure::message). It is not itself a
/// [`std::error::Error`], because that would conflict with the conversion that `?` uses.
#[derive(Clone, Eq)]
pub struct Failure {
    pub(crate) error: String,
    /// What operators see instead of `error`: the same text with the steps that it came from. Programs can neither print nor compare it.
    pub(crate) detail: Option<Box<str>>,
    pub(crate) how: Again,
    pub(crate) by: By,
    pub(crate) is_unknown: bool,
    /// Whether it was converted from an error without a chosen outcome. Unlike `is_unknown`, no constructor inherits this.
    pub(crate) is_unclassified: bool,
    pub(crate) is_cancellation: bool,
    pub(crate) pauses_group: bool,
    pub(crate) pauses_queue: bool,
}

impl Failure {
    /// Retries the job after a backoff, if it has attempts left. The default backoff starts at one
    /// second and doubles, up to one day, plus 0 to 25% of jitter.
    pub fn retry<Form>(error: impl Reason<Form>) -> Self {
        Self::of(error, Again::Backoff)
    }

    /// Retries the job after `delay`, if it has attempts left.
    ///
    /// The delay has microsecond precision and can be from zero to 100 years
    /// ([`limits::DELAY_MAX`]). If it is out of range, the normal backoff applies and the stored
    /// error notes the invalid delay.
    pub fn retry_after<Form>(error: impl Reason<Form>, delay: Duration) -> Self {
        Self::retry(error).or_after(Some(delay))
    }

    /// Fails the job permanently, even if it has attempts left. An operator can still retry it
    /// during `failed_retention`.
    pub fn permanent<Form>(error: impl Reason<Form>) -> Self {
        Self::of(error, Again::Never)
    }

    /// Like [`Failure::retry`], for an effect that may have happened. An error that is returned with `?` has the same meaning.
    ///
    /// Unless a later try or attempt succeeds, the step or child then ends as [`Tried::Unknown`](crate::workflow::Tried::Unknown).
    /// A wrapped failure keeps its meaning, so a snooze stays a snooze.
    /// The other constructors keep the doubt of a failure that they wrap. For a call that must not be repeated:
    ///
    /// ```
    /// use awa::Failure;
    ///
    /// let failure = Failure::permanent(Failure::unknown("no response").into_error());
    /// assert!(failure.is_permanent() && failure.is_unknown());
    /// ```
    pub fn unknown<Form>(error: impl Reason<Form>) -> Self {
        Self { is_unknown: true, ..Self::keeping(inside(&error), error) }
    }

    /// Reports that the handler stopped because the job was cancelled
    /// ([`Attempt::cancelled`](crate::Attempt::cancelled)). The job is not retried. If the job was
    /// not actually cancelled, this behaves like [`Failure::retry`].
    #[must_use]
    pub fn cancelled() -> Self {
        Self {
            is_cancellation: true,
            ..Self::retry("its handler stopped because the job was cancelled")
        }
    }

    /// Reports that the handler left its work unfinished because the attempt is
    /// [stopping](crate::Attempt::stopping).
    ///
    /// The attempt ends as if the handler had been aborted. After a shutdown or a lost lease, the
    /// job is released and the attempt is not counted, but a job with only one attempt fails; after a cancellation, the job is cancelled;
    /// and at the deadline, the attempt fails. If the attempt is not stopping and has not
    /// [learned of a shutdown](crate::Attempt::shutting_down), this behaves like
    /// [`Failure::retry`].
    #[must_use]
    pub fn stopped() -> Self {
        Self::retry("the handler stopped before finishing").by(By::Stop)
    }

    /// A missed deadline, for a handler that knows where its work was at that time.
    #[doc(hidden)]
    #[must_use]
    pub fn overdue(error: &str) -> Self {
        Self::because(error, Again::Backoff).by(By::Deadline)
    }

    /// Snoozes the job for at least `delay` and at least one second, without counting the attempt or
    /// recording an error.
    ///
    /// Use this when a job is not ready to run, such as one that polls for a file. A job can be
    /// snoozed any number of times. If the delay exceeds 100 years ([`limits::DELAY_MAX`]), the
    /// attempt fails with an error that explains why.
    #[must_use]
    pub fn snooze(delay: Duration) -> Self {
        match span_in_range(Field::RunIn, delay, Duration::ZERO, limits::DELAY_MAX) {
            Ok(delay) => {
                Self::because("put off by its handler", Again::Snooze(snooze_delay(delay).into()))
            }
            Err(refused) => Self::retry(refused),
        }
    }

    /// Reports that this process cannot run the job but another might, for example during a rolling
    /// deploy or because a command is missing.
    ///
    /// The job is deferred without counting the attempt: first for a minute, then doubling up to an
    /// hour. After [`Worker::unsupported_limit`](crate::Worker::unsupported_limit), it fails
    /// permanently with this reason.
    pub fn unsupported<Form>(reason: impl Reason<Form>) -> Self {
        Self::of(reason, Again::Elsewhere)
    }

    /// Also pauses the job's [group](crate::Limits::group_by_arg) for the delay of this retry or snooze, for example after
    /// an HTTP 429. The pause commits with the outcome, so the capacity that this attempt frees starts no other job of the
    /// group. It has no effect on a queue without groups, or if there is no delay, as for a permanent failure.
    #[must_use]
    pub fn for_group(self) -> Self {
        Self { pauses_group: true, ..self }
    }

    /// Also [pauses](crate::Client::pause) the job's queue for the delay of this retry or snooze, for example after an HTTP
    /// 429. The pause commits with the outcome. Until then this worker claims nothing from the queue, and it releases the
    /// jobs that it has prefetched; other workers still start the jobs that they have claimed.
    ///
    /// A pause that is already in force keeps its author and reason, and lasts until the later of the two ends.
    /// [`Client::resume`](crate::Client::resume) ends it. There is no pause without a delay, as for a permanent failure.
    #[must_use]
    pub fn for_queue(self) -> Self {
        Self { pauses_queue: true, ..self }
    }

    /// Converts an error as if a handler had returned it. Unlike [`Failure::retry`], this keeps the
    /// meaning of a failure inside the error, and lets layers [classify](crate::worker::Next::classify) it.
    /// An error that remains unclassified leaves its effect in doubt.
    pub fn from_error<Form>(error: impl Reason<Form>) -> Self {
        match (inside(&error), error.as_reason_error()) {
            (None, Some(error)) => classify::apply(error, Self::unclassified(&with_causes(error))),
            (None, None) => Self::unclassified(&error.text()),
            (inner, _) => Self::keeping(inner, error),
        }
    }

    fn unclassified(error: &str) -> Self {
        Self { is_unclassified: true, ..Self::because(error, Again::Backoff) }
    }

    /// For an error that hides no effect, or whose doubt is recorded elsewhere.
    pub(crate) fn accounted_for(self) -> Self {
        Self { is_unclassified: false, ..self }
    }

    /// Converts the failure into a standard error with the same meaning, for functions that require
    /// [`std::error::Error`]:
    ///
    /// ```
    /// use anyhow::Context;
    /// use awa::Failure;
    ///
    /// fn welcome(sent: Result<(), Failure>) -> anyhow::Result<()> {
    ///     sent.map_err(Failure::into_error).context("send the welcome mail")
    /// }
    /// ```
    #[must_use]
    pub fn into_error(self) -> impl Error + Send + Sync + 'static {
        FailureError(self)
    }

    /// Replaces the usual backoff.
    pub(crate) fn or_after(self, delay: Option<Duration>) -> Self {
        match (self.how, delay) {
            (Again::Backoff, Some(delay)) => {
                match span_in_range(Field::RetryAfter, delay, Duration::ZERO, limits::DELAY_MAX) {
                    Ok(delay) => Self { how: Again::After(delay), ..self },
                    Err(refused) => {
                        self.prefixed(&format!("({refused}; the backoff is used instead) "))
                    }
                }
            }
            (
                Again::Backoff
                | Again::After(_)
                | Again::Snooze(_)
                | Again::Elsewhere
                | Again::Never,
                _,
            ) => self,
        }
    }

    /// Sets the text that operators see instead of the message.
    #[doc(hidden)]
    #[must_use]
    pub fn with_detail(self, detail: Option<String>) -> Self {
        Self { detail: detail.map(String::into_boxed_str), ..self }
    }

    /// Puts `prefix` before the message, and before the detail.
    pub(crate) fn prefixed(self, prefix: &str) -> Self {
        let error = json::keep_error_text(format!("{prefix}{}", self.error).as_bytes());
        let detail = self.detail.as_ref().map(|detail| format!("{prefix}{detail}"));
        Self { error, ..self }.with_detail(detail)
    }

    /// Gives `inner` the context that `reason` has added to it. The default is a retry.
    fn keeping<Form>(inner: Option<Self>, reason: impl Reason<Form>) -> Self {
        let outer = Self::retry(reason);
        match inner {
            Some(inner) => Self { error: outer.error, detail: outer.detail, ..inner },
            None => outer,
        }
    }

    /// Keeps the detail and the doubt of a failure that `reason` wraps.
    fn of<Form>(reason: impl Reason<Form>, how: Again) -> Self {
        let inner = inside(&reason);
        let is_unknown = inner.as_ref().is_some_and(Self::is_unknown);
        let is_cancellation =
            how == Again::Backoff && inner.as_ref().is_some_and(|it| it.is_cancellation);
        let text = reason.text();
        let detail = inner.and_then(|it| Some(detail_in_context(&text, &it.error, &it.detail?)));
        Self { is_unknown, is_cancellation, ..Self::because(&text, how) }.with_detail(detail)
    }

    /// Accepts any text and truncates a long one, so that a failure can always be stored.
    fn because(error: &str, how: Again) -> Self {
        Self {
            error: json::keep_error_text(error.as_bytes()),
            detail: None,
            how,
            by: By::Handler,
            is_unknown: false,
            is_unclassified: false,
            is_cancellation: false,
            pauses_group: false,
            pauses_queue: false,
        }
    }

    /// Marks the failure as reported by the worker.
    pub(crate) fn by_worker(self) -> Self {
        self.by(By::Worker)
    }

    pub(crate) fn by(self, by: By) -> Self {
        Self { by, ..self }
    }

    pub(crate) fn into_handler_error(self) -> HandlerError {
        let Self { error, detail, how, by, is_unknown, pauses_group, pauses_queue, .. } = self;
        let detail = detail.map(|text| json::keep_error_text(text.as_bytes()).into());
        HandlerError { error, detail, how, by, is_unknown, pauses_group, pauses_queue }
    }
}

/// Inspect a failure, for example in a [layer](crate::Worker::layer).
impl Failure {
    /// The error message, including its chain of causes.
    #[must_use]
    pub fn message(&self) -> &str {
        &self.error
    }

    /// Whether this is a [`Failure::permanent`]. A retryable failure also fails the job on its last
    /// attempt.
    #[must_use]
    pub const fn is_permanent(&self) -> bool {
        matches!(self.how, Again::Never)
    }

    /// Whether this is a [`Failure::unknown`]. An unclassified error or an earlier attempt leaves doubt too, so compensate only on
    /// [`Tried::Failed`](crate::workflow::Tried::Failed).
    #[must_use]
    pub const fn is_unknown(&self) -> bool {
        self.is_unknown
    }

    /// Whether this is a [`Failure::snooze`].
    #[must_use]
    pub const fn is_snooze(&self) -> bool {
        matches!(self.how, Again::Snooze(_))
    }

    /// Whether this is a [`Failure::unsupported`].
    #[must_use]
    pub const fn is_unsupported(&self) -> bool {
        matches!(self.how, Again::Elsewhere)
    }

    /// The delay of a snooze, or of a retry that does not use the default backoff.
    #[must_use]
    pub const fn delay(&self) -> Option<Duration> {
        self.how.delay()
    }
}

impl PartialEq for Failure {
    fn eq(&self, other: &Self) -> bool {
        let Self { error, detail: _, how, by, is_unknown, pauses_group, pauses_queue, .. } = self;
        (error, how, by, pauses_group, pauses_queue)
            == (&other.error, &other.how, &other.by, &other.pauses_group, &other.pauses_queue)
            && *is_unknown == other.is_unknown
    }
}

impl fmt::Debug for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { error, detail: _, how, by, is_unknown, pauses_group, pauses_queue, .. } = self;
        let mut fields = f.debug_struct("Failure");
        fields
            .field("error", error)
            .field("how", how)
            .field("by", by)
            .field("pauses_group", pauses_group)
            .field("pauses_queue", pauses_queue);
        if *is_unknown {
            fields.field("is_unknown", is_unknown);
        }
        fields.finish()
    }
}

impl Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        wrapped::reveal(self);
        f.write_str(&self.error)
    }
}

impl<E: Error + 'static> From<E> for Failure {
    fn from(error: E) -> Self {
        error.into_failure()
    }
}

/// The result can be downcast to a [`Failure`].
impl From<Failure> for anyhow::Error {
    fn from(failure: Failure) -> Self {
        Self::msg(failure)
    }
}

impl From<Failure> for Box<dyn Error + Send + Sync> {
    fn from(failure: Failure) -> Self {
        Box::new(failure.into_error())
    }
}

impl From<Failure> for Box<dyn Error> {
    fn from(failure: Failure) -> Self {
        Box::new(failure.into_error())
    }
}

/// A [`Failure`] on its way through functions that return any error.
#[derive(Debug)]
pub(crate) struct FailureError(pub(crate) Failure);

impl Display for FailureError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(f)
    }
}

impl Error for FailureError {}

/// An error and its causes.
fn chain<'a>(error: &'a (dyn Error + 'static)) -> impl Iterator<Item = &'a (dyn Error + 'static)> {
    successors(Some(error), |&error| error.source())
}

/// The failure that `reason` wraps or stands for. The caller supplies the message.
fn inside<Form>(reason: &impl Reason<Form>) -> Option<Failure> {
    reason.as_reason_error().and_then(wrapped::find).or_else(|| reason.failure().cloned())
}

/// The failure that `error` or one of its causes stands for, judging by their types.
fn found<'a>(error: &'a (dyn Error + 'static)) -> Option<&'a Failure> {
    chain(error).find_map(|cause| cause.downcast_ref::<FailureError>().map(|found| &found.0))
}

/// An error type that a [`Handler`](crate::Handler) can return: a [`Failure`], or any other error,
/// which causes a retry.
///
/// `Form` is an inferred marker that keeps the blanket implementations from overlapping.
pub trait IntoFailure<Form> {
    /// Converts the error into a [`Failure`].
    fn into_failure(self) -> Failure;
}

/// Marker for a [`Failure`] itself.
#[derive(Debug)]
pub enum OfFailure {}

impl IntoFailure<OfFailure> for Failure {
    fn into_failure(self) -> Failure {
        self
    }
}

impl<Form, R: Reason<Form>> IntoFailure<(Form,)> for R {
    fn into_failure(self) -> Failure {
        Failure::from_error(self)
    }
}

/// An error or string that explains why an attempt failed.
///
/// An error is stored with its whole chain of causes, such as
/// `send mail: db error: no such column`. This works for any [`std::error::Error`], for
/// `Box<dyn Error>` with or without `Send` and `Sync`, and for `anyhow::Error` and similar types.
///
/// `Form` is an inferred marker that keeps the blanket implementations from overlapping.
#[diagnostic::on_unimplemented(
    message = "`{Self}` is neither an error nor a string",
    note = "implement `std::error::Error` for it, or convert it with `.to_string()`; convert a `Failure` with `.into_error()`"
)]
pub trait Reason<Form> {
    /// Returns the message to store.
    fn text(self) -> String;

    /// Returns the [`Failure`] that this error wraps, if any.
    #[doc(hidden)]
    fn failure(&self) -> Option<&Failure> {
        self.as_reason_error().and_then(found)
    }

    /// Returns the error, unless this is a string.
    #[doc(hidden)]
    fn as_reason_error(&self) -> Option<&(dyn Error + 'static)> {
        None
    }
}

/// Marker for a [`Reason`] that is a [`std::error::Error`].
#[derive(Debug)]
pub enum OfError {}
/// Marker for a [`Reason`] that wraps a thread-safe error.
#[derive(Debug)]
pub enum OfReport {}
/// Marker for a [`Reason`] that is a boxed error without `Send`.
#[derive(Debug)]
pub enum OfBox {}
/// Marker for a [`Reason`] that is a string.
#[derive(Debug)]
pub enum OfText {}

impl<E: Error + 'static> Reason<OfError> for E {
    fn text(self) -> String {
        with_causes(&self)
    }

    fn as_reason_error(&self) -> Option<&(dyn Error + 'static)> {
        Some(self)
    }
}

/// `anyhow::Error`, `eyre::Report` and `Box<dyn Error + Send + Sync>`.
impl<R: Deref<Target = dyn Error + Send + Sync>> Reason<OfReport> for R {
    fn text(self) -> String {
        with_causes(&*self)
    }

    fn as_reason_error(&self) -> Option<&(dyn Error + 'static)> {
        Some(self.deref())
    }
}

impl Reason<OfBox> for Box<dyn Error> {
    fn text(self) -> String {
        with_causes(&*self)
    }

    fn as_reason_error(&self) -> Option<&(dyn Error + 'static)> {
        Some(&**self)
    }
}

impl Reason<OfText> for String {
    fn text(self) -> String {
        self
    }
}

impl Reason<OfText> for &str {
    fn text(self) -> String {
        self.to_owned()
    }
}

impl Reason<OfText> for &String {
    fn text(self) -> String {
        self.clone()
    }
}

impl Reason<OfText> for Arguments<'_> {
    fn text(self) -> String {
        self.to_string()
    }
}

fn with_causes(error: &(dyn Error + 'static)) -> String {
    let mut told = error.to_string();
    for inner in chain(error).skip(1) {
        let said = inner.to_string();
        // Some errors include their causes in their own text.
        if !told.contains(&said) {
            told.push_str(": ");
            told.push_str(&said);
        }
    }
    told
}

#[cfg(test)]
mod tests {
    use super::*;

    #[derive(Debug)]
    struct Caused(&'static str, Option<Box<Caused>>);

    impl std::fmt::Display for Caused {
        fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
            f.write_str(self.0)
        }
    }

    impl Error for Caused {
        fn source(&self) -> Option<&(dyn Error + 'static)> {
            self.1.as_deref().map(|cause| cause as _)
        }
    }

    fn chain() -> Caused {
        let root = Caused("no such column", None);
        Caused("send mail", Some(Box::new(Caused("db error", Some(Box::new(root))))))
    }

    /// An error that names only its kind (tokio-postgres's "db error") doesn't help an operator:
    /// its causes are kept, for each type of error and each constructor.
    #[test]
    fn a_failure_says_what_caused_it() {
        let second = Duration::from_secs(1);
        let whole = "send mail: db error: no such column";
        let local = || -> Box<dyn Error> { Box::new(chain()) };
        let shared = || -> Box<dyn Error + Send + Sync> { Box::new(chain()) };
        let report = || anyhow::Error::new(chain());
        let failures = [
            Failure::from(chain()),
            Failure::retry(chain()),
            Failure::retry_after(chain(), second),
            Failure::permanent(chain()),
            Failure::retry(local()),
            Failure::retry_after(local(), second),
            Failure::permanent(local()),
            Failure::retry(shared()),
            Failure::retry_after(shared(), second),
            Failure::permanent(shared()),
            Failure::retry(report()),
            Failure::retry_after(report(), second),
            Failure::permanent(report()),
            Failure::permanent(report().context("send mail")),
            Failure::retry(whole),
            Failure::permanent(whole.to_owned()),
            Failure::permanent(format_args!("send mail: {}", "db error: no such column")),
        ];
        for failure in failures {
            assert_eq!(failure.error, whole);
        }
        let fails = || -> Result<(), Box<dyn Error>> { Err(local()) };
        let mapped: Result<(), Failure> = fails().map_err(Failure::permanent);
        assert_eq!(mapped.unwrap_err().error, whole);
        let twice = Caused("query: no such column", Some(Box::new(Caused("no such column", None))));
        assert_eq!(Failure::from(twice).error, "query: no such column");
        let refused = awa_driver::Connector::from_text("prot=1").err().unwrap();
        let whole = "the connection settings can't be used: there is no parameter `prot`";
        assert_eq!(Failure::permanent(refused).error, whole);
    }

    #[test]
    fn a_delay_beyond_the_bound_is_told_and_not_shortened() {
        let after = |delay| Failure::retry_after("busy", delay);
        for delay in [Duration::ZERO, limits::DELAY_MAX] {
            let Failure { error, how, .. } = after(delay);
            assert_eq!((error.as_str(), how), ("busy", Again::After(delay)));
        }
        let Failure { error, how, .. } = after(Duration::MAX);
        let told = "(retry_after is 18446744073709551615.999999999s; it must lie between 0ns and \
                    3155760000s; the backoff is used instead) busy";
        assert_eq!((error.as_str(), how), (told, Again::Backoff));
    }
}
