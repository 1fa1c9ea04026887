//! An action on selected jobs, which can be previewed or run.

use std::fmt;
use std::future::IntoFuture;
use std::sync::Arc;

use awa_driver::core::action::{
    Coverage, Forget, IdSet, Note, RerunToken, RetryOptions, Revives, Tree, Verb,
};
use awa_driver::core::{Field, Instant, JobId, UserError, check_name, json, limits};
use awa_driver::{BoxFuture, Error};
use serde::Serialize;

use super::execute::{perform, preview};
use super::scope::PAGE;
use super::{ActionReport, Jobs};
use crate::client::Client;
use crate::job::digest::token_digest;

/// A change of selected [`Jobs`]. Await it to run it, or call [`Action::plan`] to see what it would do.
///
/// It leaves out jobs that fail or are enqueued after its cutoff, which is its start or an earlier
/// [`Selection::until`](super::Selection::until). It holds the ids of its jobs in memory, and of their dependencies if they have
/// any.
///
/// It spans many transactions. If it fails or is dropped, the jobs already processed stay changed; run it again for the rest.
/// Repeat a [rerun](Jobs::rerun) only with the same plan or token.
/// An option that does not apply to the action makes it fail before it changes anything.
#[must_use = "nothing is changed until this is awaited"]
pub struct Action<'a> {
    pub(super) jobs: Jobs<'a>,
    pub(super) verb: Result<Verb, UserError>,
    pub(super) limit: Option<u64>,
    pub(super) among: Option<Arc<IdSet>>,
    pub(super) confirms: Option<Previewed>,
    pub(super) period: Option<String>,
    pub(super) wants_advice: bool,
    pub(super) page_size: usize,
    pub(super) on_progress: Box<dyn FnMut(u64, Option<u64>) + Send + 'a>,
    pub(super) on_note: Box<dyn FnMut(&Note) + Send + 'a>,
}

/// The jobs of a plan.
#[derive(Clone, Debug, Default)]
pub(super) struct Previewed {
    pub(super) matched: Arc<IdSet>,
    pub(super) changed: Arc<IdSet>,
    pub(super) digest: i64,
    /// When the plan began. A named job that has ended again since may have stored other steps.
    pub(super) at: Option<Instant>,
    pub(super) losing_order: Arc<IdSet>,
    pub(super) withdrawn: Arc<IdSet>,
    pub(super) coverage: Coverage,
}

impl Client {
    /// Repeats a [planned](Action::plan) action with the same options. It changes only jobs that the plan would change, and only
    /// if they still match the selection and have not failed again. The plan's other jobs are reported as skipped.
    ///
    /// A cancellation still spreads to dependants and attached children that were added after the plan.
    ///
    /// Confirming the plan of a [rerun](Jobs::rerun) again enqueues only the jobs that are missing. Such a plan expires after 12 hours.
    pub fn confirm(&self, plan: &ActionReport) -> Action<'_> {
        let action = Action::new(&self.jobs(plan.selection.clone()), Ok(plan.verb.clone()));
        Action { confirms: Some(plan.previewed.clone()), ..action }
    }
}

impl<'a> Action<'a> {
    pub(super) fn new(jobs: &Jobs<'a>, verb: Result<Verb, UserError>) -> Self {
        Self {
            jobs: jobs.clone(),
            verb,
            limit: None,
            among: None,
            confirms: None,
            period: None,
            wants_advice: true,
            page_size: PAGE,
            on_progress: Box::new(|_, _| ()),
            on_note: Box::new(|_| ()),
        }
    }

    /// Takes at most `limit` of the selected jobs, lowest ids first. A cancellation takes available jobs first, and then
    /// scheduled, retryable, running and suspended jobs.
    pub fn limit(self, limit: impl Into<Option<u64>>) -> Self {
        Self { limit: limit.into(), ..self }
    }

    /// Takes only these of the selected jobs, such as the rows that a user has ticked in a list.
    pub fn among(self, jobs: impl IntoIterator<Item = JobId>) -> Self {
        Self { among: Some(Arc::new(jobs.into_iter().collect())), ..self }
    }

    /// Sets whether a retry includes children that their workflows have [abandoned](Client::abandoned). By default, it does
    /// only if they are selected by id. Such a child can repeat an effect, or ship an order that has been refunded.
    pub fn include_abandoned(self, includes: bool) -> Self {
        self.with_retry(|options| options.includes_abandoned = includes)
    }

    /// Makes a retry leave alone the jobs that the failures of the selected jobs have stopped. It reports them as
    /// [stranded](crate::Effect::Stranded). A job that [forgets](Action::forget_failures) a child's failure still takes that child back.
    pub fn only_selected(self) -> Self {
        self.with_retry(|options| {
            options.revives = Revives::Nothing;
            options.starts_anywhere = false;
        })
    }

    /// Lets a retry start from jobs in any state, as [`Jobs::retry_downstream`] does. Intended for `awa-page`.
    #[doc(hidden)]
    pub fn start_anywhere(self) -> Self {
        self.with_retry(|options| options.starts_anywhere = true)
    }

    /// Makes a retry forget the [stored failures](Client::stored_failures) of the selected jobs, as
    /// [`Client::retry_forgetting_failures`] does. This does not undo a compensation.
    pub fn forget_failures(self) -> Self {
        self.forget(Forget::Failures(None))
    }

    /// The same for only these steps or waits. If a single id is selected, the job must have stored a failure for each.
    pub fn forget_failures_of(self, steps: impl IntoIterator<Item: Into<String>>) -> Self {
        self.forget(Forget::Failures(Some(steps.into_iter().map(Into::into).collect())))
    }

    /// Makes the retry of a single id start from this step, as [`Client::retry_from_step`] does.
    pub fn from_step(self, step: &str) -> Self {
        self.forget(Forget::From(Some(step.into())))
    }

    /// Makes the retry of a single id forget all steps, waits and signals.
    pub fn fresh(self) -> Self {
        self.forget(Forget::From(None))
    }

    /// Makes the retry of a single id replace the job's args.
    pub fn args<A: Serialize + ?Sized>(self, args: &A) -> Self {
        self.with_args(args_text(args))
    }

    /// Makes the [cancellation of trees](Jobs::cancel_tree) include [detached](crate::workflow::Spawn::detached) children.
    pub fn include_detached(mut self) -> Self {
        if let Ok(Verb::Cancel { tree: Some(tree), .. }) = &mut self.verb {
            *tree = Tree::WithDetached;
            return self;
        }
        self.rejected(UserError::Unsupported {
            why: "only the cancellation of a tree can include detached children",
        })
    }

    /// Makes a [rerun](Jobs::rerun) idempotent across processes. For 24 hours, a rerun with the same token
    /// [skips](crate::Effect::AlreadyRerun) the jobs that this one reruns or enqueues.
    pub fn rerun_token(mut self, token: &str) -> Self {
        if let Err(error) = check_name(token, Field::Token, limits::KEY_BYTES_MAX) {
            return self.rejected(error);
        }
        if let (Ok(Verb::Rerun(own)), None) = (&mut self.verb, &self.confirms) {
            *own = Some(rerun_token(token));
            return self;
        }
        let why = "only a rerun takes a token, and a confirmation has that of its plan";
        self.rejected(UserError::Unsupported { why })
    }

    /// Calls `listener` after each page: first with the number of jobs found so far and `None`, and then with the number
    /// processed and the total. Those include the jobs that a downstream retry or a tree reaches.
    pub fn on_progress(self, listener: impl FnMut(u64, Option<u64>) + Send + 'a) -> Self {
        Self { on_progress: Box::new(listener), ..self }
    }

    /// Calls `listener` with every note, of which the report keeps only a sample.
    pub fn on_note(self, listener: impl FnMut(&Note) + Send + 'a) -> Self {
        Self { on_note: Box::new(listener), ..self }
    }

    /// Makes a tree's strict batches end as cancelled instead of failed. Intended for `awa-page`.
    #[doc(hidden)]
    pub fn close_strict_batches(mut self) -> Self {
        if let Ok(Verb::Cancel { closes_strict_batches, .. }) = &mut self.verb {
            *closes_strict_batches = true;
        }
        self
    }

    /// Names the selection's period for a caller that has replaced ages with times, which differ when it repeats the action.
    #[doc(hidden)]
    pub fn period_named(self, period: String) -> Self {
        Self { period: Some(period), ..self }
    }

    /// Whether a move takes jobs out of an ordering key that cannot move whole. Only a selection of ids does by default.
    #[doc(hidden)]
    pub fn split_keys(mut self, splits: bool) -> Self {
        if let Ok(Verb::Move { splits_keys, .. }) = &mut self.verb {
            *splits_keys = splits;
        }
        self
    }

    /// Lets a test span several pages with a few jobs.
    #[doc(hidden)]
    pub fn page_size(self, page_size: usize) -> Self {
        Self { page_size, ..self }
    }

    /// Reports what the action would do now, and changes nothing. Pass the plan to [`Client::confirm`] to run it.
    ///
    /// This needs only `reader` privileges.
    ///
    /// # Errors
    /// Fails if the selection has free text or a state to which the action does not apply. See also [`Jobs`].
    pub async fn plan(self) -> Result<ActionReport, Error> {
        preview(self).await
    }

    pub(crate) fn forget(self, forget: Forget) -> Self {
        self.with_retry(|options| options.forget = Some(forget))
    }

    pub(crate) fn with_args(self, args: Result<String, UserError>) -> Self {
        match args {
            Ok(args) => self.with_retry(|options| options.args = Some(args)),
            Err(error) => self.rejected(error),
        }
    }

    fn with_retry(mut self, change: impl FnOnce(&mut RetryOptions)) -> Self {
        if let Ok(Verb::Retry(options)) = &mut self.verb {
            change(options);
            return self;
        }
        let why = "only a retry can leave out related jobs, include abandoned children, forget steps or replace args";
        self.rejected(UserError::Unsupported { why })
    }

    fn rejected(self, error: UserError) -> Self {
        Self { verb: self.verb.and(Err(error)), ..self }
    }
}

pub(super) fn rerun_token(text: &str) -> RerunToken {
    let digest = token_digest(text);
    RerunToken(std::array::from_fn(|at| digest.0[at]))
}

pub(crate) fn args_text<A: Serialize + ?Sized>(args: &A) -> Result<String, UserError> {
    let text = serde_json::to_string(args)
        .map_err(|error| UserError::NotJson { field: Field::Args, why: error.to_string() })?;
    json::check(&text)?;
    Ok(text)
}

impl<'a> IntoFuture for Action<'a> {
    type Output = Result<ActionReport, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    #[inline]
    fn into_future(self) -> Self::IntoFuture {
        perform(self)
    }
}

impl fmt::Debug for Action<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Action")
            .field("verb", &self.verb)
            .field("limit", &self.limit)
            .finish_non_exhaustive()
    }
}
