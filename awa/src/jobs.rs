//! Selects jobs, and counts, lists, finds or changes them.

mod action;
mod cause;
mod cursor;
mod execute;
mod find;
mod free_key;
mod list;
mod of_key;
mod outcomes;
mod paused_groups;
mod readings;
mod reads;
mod report;
mod request;
mod scope;
mod selection;
mod send;
mod settings;
mod terms;
mod verbs;

use std::time::{Duration, SystemTime};

use awa_driver::Error;
use awa_driver::core::action::{IdSet, RetryOptions, Revives, Tree, Verb};
use awa_driver::core::flow::WaitReason;
use awa_driver::core::{JobRow, JobState};

pub use self::action::Action;
pub(crate) use self::action::args_text;
pub use self::find::{JobMatch, JobSearch};
pub(crate) use self::list::only;
pub use self::list::{ContentSearch, Listing};
pub(crate) use self::outcomes::Outcomes;
pub(crate) use self::reads::Reads;
pub use self::report::ActionReport;
use self::scope::Scope;
pub use self::selection::Selection;
pub use self::verbs::VerbWording;
use crate::client::Client;
use crate::job::time::instant;

/// The jobs of a [`Selection`], from [`Client::jobs`]. Reading them needs `reader` privileges.
///
/// Each action applies to certain states, and takes the jobs in those unless the selection names its own. Every call fails
/// if the selection's queue is not declared, if it has a group but that queue has none, or if a text is too long or contains NUL.
#[derive(Clone, Debug)]
pub struct Jobs<'a> {
    client: &'a Client,
    selection: Selection,
}

/// # Selecting jobs
impl Client {
    /// Selects jobs to count, list, find or change.
    ///
    /// ```no_run
    /// # async fn repair(client: awa::Client) -> Result<(), awa::Error> {
    /// let jobs = client.jobs("queue:mail state:failed order=17".parse()?);
    /// let plan = jobs.retry().plan().await?;
    /// println!("{plan}");
    /// let report = client.confirm(&plan).await?;
    /// println!("{report}");
    /// # Ok(())
    /// # }
    /// ```
    #[must_use]
    pub const fn jobs(&self, selection: Selection) -> Jobs<'_> {
        Jobs { client: self, selection }
    }
}

impl<'a> Jobs<'a> {
    /// Counts the stored jobs by reading them. [`Client::counts`] is much faster for a whole queue.
    ///
    /// # Errors
    /// See [`Jobs`].
    pub async fn count(&self) -> Result<u64, Error> {
        let scope = Scope::of(self.client, &self.selection).await?;
        // A job that succeeds meanwhile is found twice.
        let named = self.client.describe(scope.named.iter().copied()).await?;
        let mut jobs = IdSet::from_iter(named.into_keys());
        for mut cursor in scope.cursors(self.client, &[]).await? {
            while let Some(page) = cursor.next(self.client).await? {
                jobs.extend(page);
            }
        }
        Ok(jobs.len() as u64)
    }

    /// The oldest job that still waits for a retry, and a selection that [runs](Jobs::reschedule) all such jobs. Call it after
    /// resuming a queue or a group, because a handler that pauses one also delays its own job. If that was a snooze, it is
    /// returned alone, and only while it blocks the oldest available job.
    ///
    /// # Errors
    /// See [`Jobs`].
    pub async fn delayed(&self) -> Result<Option<(JobRow, Selection)>, Error> {
        let [retryable, available] = [JobState::Retryable, JobState::Available]
            .map(|state| self.selection.clone().in_any_state().state(state));
        if let Some(Ok(job)) =
            self.client.jobs(retryable.clone()).list(1).oldest_first().await?.pop()
        {
            return Ok(Some((job.row, retryable)));
        }
        let Some(Ok(next)) = self.client.jobs(available).list(1).oldest_first().await?.pop() else {
            return Ok(None);
        };
        let Some(WaitReason::Behind { head }) = self.client.wait_reason(next.row.job).await? else {
            return Ok(None);
        };
        let snoozed = self.client.load(head).await?.filter(|row| row.state == JobState::Scheduled);
        Ok(snoozed.map(|row| (row, Selection::ids([head]))))
    }

    /// Retries failed jobs, or cancelled ones if the selection names that state or their ids. Each gets all its attempts
    /// again. [Abandoned children](Action::include_abandoned) are skipped unless they are selected by id.
    /// The id of a batch stands for its failed members, which are reported as [revived](crate::Effect::Revived).
    ///
    /// Unless you ask for [only the selected jobs](Action::only_selected), it also retries what their failures have stopped:
    ///
    /// - their dependants, even if a prune has dropped those;
    /// - the jobs that waited for them and failed;
    /// - the children of every job that is retried.
    ///
    /// That ends at a job that [somebody cancelled](crate::Effect::KeptCancelled), at a job whose
    /// [failure hook has run](crate::Effect::HookHasRun), and at a child whose failure its parent has handled, for example by a refund.
    ///
    /// If it is interrupted, repeat it with the same selection. That finishes it, although the jobs that were already retried no
    /// longer match.
    pub fn retry(&self) -> Action<'a> {
        Action::new(self, Ok(Verb::Retry(self.retry_options())))
    }

    /// Like [`Jobs::retry`], but also revives the jobs that
    /// [ended before the upgrade](crate::Effect::EndedBeforeUpgrade) to schema v064.
    ///
    /// An id may be that of a job in any state. Jobs that are unfinished or have
    /// completed stay as they are, but what is downstream of them is retried.
    pub fn retry_downstream(&self) -> Action<'a> {
        let options = RetryOptions {
            revives: Revives::AlsoUnrecorded,
            starts_anywhere: true,
            ..self.retry_options()
        };
        Action::new(self, Ok(Verb::Retry(options)))
    }

    fn retry_options(&self) -> RetryOptions {
        RetryOptions {
            includes_abandoned: self.selection.ids.is_some(),
            requires_names: matches!(self.selection.named(), Some([_])),
            ..RetryOptions::default()
        }
    }

    /// Enqueues a new job from each completed job, which stays as it is. In the result, each
    /// [changed](crate::Effect::Changed) job's note has the new id as its [`cause`](crate::Note::cause).
    ///
    /// The new job has the same kind, args, queue, priority, attempt limit, tags, metadata, deadline and unique key. It has no steps,
    /// parents, batch or failure hook, so a workflow repeats every effect. A job is skipped if its key is held, and never
    /// replaces a waiting job. Of several selected jobs with one key, only the newest is rerun. Of a job and its earlier reruns,
    /// only the oldest is, unless a later one was retried with other args. The jobs of an ordering key are rerun in the order in
    /// which they first started.
    ///
    /// **Unlike other actions, a rerun is not idempotent by itself.** To be able to repeat it after an error,
    /// [confirm](Client::confirm) the same plan again, or give it a [token](Action::rerun_token).
    pub fn rerun(&self) -> Action<'a> {
        Action::new(self, Ok(Verb::Rerun(None)))
    }

    /// Discards the jobs that [`Jobs::retry`] would take, and removes them from the counts. That erases their args, errors, logs,
    /// steps and signals from all tables. A pruned job that was kept for a repair can be discarded by its id.
    pub fn discard(&self) -> Action<'a> {
        Action::new(self, Ok(Verb::Discard))
    }

    /// Erases jobs in any state, and their attached descendants. It [cancels](Jobs::cancel) the unfinished jobs without running
    /// their failure hooks, and then deletes all with their args, results, errors, logs, steps and signals. The id of a batch stands
    /// for its members. The action has no cutoff of its own.
    ///
    /// The report names [what it leaves](ActionReport::leaves_data). Terms don't search schedules, the settings of groups, or the
    /// results and steps of pruned jobs: select a pruned job by its id. Old bytes stay in WAL and backups.
    ///
    /// ```no_run
    /// # async fn forget(client: awa::Client) -> Result<(), awa::Error> {
    /// let report = client.jobs("user=42".parse()?).erase(std::time::Duration::from_secs(10)).await?;
    /// if report.leaves_data() {
    ///     eprintln!("{report}");
    /// }
    /// # Ok(())
    /// # }
    /// ```
    pub fn erase(&self, grace: Duration) -> Action<'a> {
        Action::new(self, Ok(Verb::Erase { grace }))
    }

    /// Moves failed jobs to the dead letters, whether or not their queue [keeps them](Client::keep_dead_letters).
    ///
    /// The jobs stay `failed` and the counts don't change. From now on, they are retained for
    /// [`Maintenance::dead_letter_retention`](crate::Maintenance::dead_letter_retention), counted from their failure.
    pub fn dead_letter(&self) -> Action<'a> {
        Action::new(self, Ok(Verb::DeadLetter))
    }

    /// Cancels unfinished jobs, as [`Client::cancel`] does. Workers keep claiming jobs meanwhile, so pause the queue first if
    /// no more may start. If you select only waiting states, a job that is claimed meanwhile is skipped.
    pub fn cancel(&self, grace: Duration) -> Action<'a> {
        Action::new(self, Ok(Verb::Cancel { grace, tree: None, closes_strict_batches: false }))
    }

    /// Like [`Jobs::cancel`], and also selects all unfinished descendants that are not [detached](Action::include_detached), even
    /// below a job that has finished. An id may name a batch. No batch of the tree starts its follow-up.
    pub fn cancel_tree(&self, grace: Duration) -> Action<'a> {
        Action::new(
            self,
            Ok(Verb::Cancel { grace, tree: Some(Tree::Attached), closes_strict_batches: false }),
        )
    }

    /// Runs scheduled and retryable jobs at `run_at` (see [`Job::run_at`](crate::Job::run_at)), or now if that is `None`.
    ///
    /// Their attempts and errors are unchanged. A [durable sleep](crate::Attempt::sleep) ends at the new time, but a job that waits
    /// for a signal or for other jobs is left alone. The action fails if `run_at` is after the year 9999.
    pub fn reschedule(&self, run_at: Option<SystemTime>) -> Action<'a> {
        Action::new(self, run_at.map(instant).transpose().map(Verb::Reschedule))
    }

    /// Moves waiting jobs to another queue or priority; `None` keeps the current value. The action fails if the queue is not
    /// declared or the priority is out of range.
    ///
    /// A job keeps its id, attempts, errors and run time. It goes to the back of its new lane, and keeps its shard number if the
    /// new queue has enough shards. Jobs usually move up to 10,000 per transaction.
    ///
    /// A new priority keeps a job's place in its [ordering key](crate::Limits::order_by_arg). If the new queue is ordered by the
    /// same argument, a key whose waiting jobs are all selected moves whole. If it cannot, it is
    /// [left behind](crate::Effect::LeftBehind), unless you name its jobs by id. Jobs that move without their key
    /// [lose its order](crate::Effect::LosesOrder). Moving the keys of a whole queue or group
    /// fails if [`Selection::until`] would leave out some of their jobs.
    pub fn move_to(&self, queue: Option<&str>, priority: Option<i64>) -> Action<'a> {
        let splits_keys = self.selection.ids.is_some();
        Action::new(self, Ok(Verb::Move { queue: queue.map(String::from), priority, splits_keys }))
    }
}
