//! Sets and inspects the limits of queues.

use std::collections::BTreeMap;
use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{
    CheckAttempts, CountGroups, ListJobs, LocateJob, PauseGroup, ReadCounts, ReadFlow, ReadGroups,
    ReadLimits, ReadParked, ResumeGroup, SetGroupLimit, SetLimits, WaitBriefly, Wake,
};
use awa_driver::core::flow::{
    FlowAttempt, GroupStatus, Limit, LimitedQueue, Limits, ParkedJob, WaitReason, check_group,
};
use awa_driver::core::ops::{Ask, DeclareLimits, LimitsDeclared};
use awa_driver::core::{
    Field, JobFilter, JobId, JobState, ListFilter, Location, QueueName, ReceiptId, UserError,
    in_range, limits, span_in_range,
};
use serde_json::Value;

use crate::Selection;
use crate::client::Client;
use crate::job::order::lacks_arg;

/// The jobs of each state in which [`Client::missing_limit_args`] looks.
const SAMPLED_JOBS: u16 = 10;

/// # Limits, groups and ordering
///
/// Limits are stored in the database, hold across all workers, and apply from the next claim to
/// jobs of any producer, including those that are already waiting. No change stops a running job.
impl Client {
    /// Declares a queue's limits. Call it at every start: it applies only the settings that have changed since the queue's
    /// previous declaration, so an operator's changes survive restarts.
    ///
    /// ```
    /// # use awa::{Limit, Limits, Rate};
    /// # async fn limit(client: awa::Client) -> Result<(), awa::Error> {
    /// let limits = Limits::new()
    ///     .running(200)
    ///     .rate(Rate::per_second(50).burst(10))
    ///     .group_by_arg("tenant")
    ///     .each_group(Limit::running(5))
    ///     .order_by_arg("endpoint");
    /// client.declare_limits("hooks", limits).await
    /// # }
    /// ```
    ///
    /// - The first declaration applies the settings that it names.
    /// - Limits that an operator has removed stay removed until the declaration changes. All of it then applies, as it does
    ///   if its changes cannot be combined with the operator's.
    /// - If processes declare different limits, the last call wins. A rollback therefore restores the earlier values.
    ///
    /// It logs a warning if the queue's limits differ from the declaration.
    ///
    /// # Errors
    /// Fails as [`Client::set_limits`] does, but does not check the args of waiting jobs. The declaration is then not stored, so the next call tries again.
    pub async fn declare_limits(&self, queue: &str, limits: Limits) -> Result<(), Error> {
        let name = QueueName::existing(queue)?;
        let declare = DeclareLimits::new(name.clone(), limits)?;
        self.lanes(&name).await?;
        let declared = self.run_settled(declare.clone()).await??;
        log_declaration(queue, declare.limits(), &declared);
        if declared.after != declared.before {
            self.send_wake(Wake::ALL).await;
        }
        Ok(())
    }

    /// Replaces a queue's limits. The overrides of groups stay, unless the argument to group by changes.
    ///
    /// At startup, call [`Client::declare_limits`] instead: this call would undo an operator's changes at each restart.
    ///
    /// # Errors
    /// Fails, and changes nothing, if:
    /// - the queue is not declared, or the limits are [invalid](Limits::check);
    /// - it would change the group or ordering argument of a queue that has ordered jobs
    ///   ([`UserError::HasOrderedJobs`]) or halted keys ([`UserError::HasHaltedKeys`]);
    /// - it would change the group argument while a group is paused ([`UserError::HasPausedGroups`]);
    /// - the oldest waiting job lacks a new ordering argument, and would fail ([`UserError::LacksOrderingArg`]).
    pub async fn set_limits(&self, queue: &str, limits: Limits) -> Result<(), Error> {
        limits.check()?;
        if let Some(job) = Box::pin(self.job_failed_by(queue, &limits)).await? {
            return Err(UserError::LacksOrderingArg { job }.into());
        }
        self.change_limits(queue, |queue| SetLimits { queue, limits: Some(limits) }).await.map(drop)
    }

    /// Removes a queue's limits, groups and ordering, with all overrides of groups. Returns whether it had any.
    ///
    /// Workers first run the jobs that the limits held back, and then treat the queue like any other.
    ///
    /// # Errors
    /// Fails if the queue is not declared, a group is paused ([`UserError::HasPausedGroups`]), or an ordering key is halted
    /// ([`UserError::HasHaltedKeys`]).
    pub async fn remove_limits(&self, queue: &str) -> Result<bool, Error> {
        self.change_limits(queue, |queue| SetLimits { queue, limits: None }).await
    }

    /// Overrides [`Limits::each_group`] for one group. A part that `limit` leaves out is inherited.
    ///
    /// # Errors
    /// Fails if the queue is not declared or has no groups ([`UserError::NotGrouped`]), or the limit or the name is invalid.
    pub async fn set_group_limit(
        &self,
        queue: &str,
        group: &str,
        limit: Limit,
    ) -> Result<(), Error> {
        if limit == Limit::default() {
            let why = "no concurrency or rate limit is given: set one, or remove the group's limit";
            return Err(UserError::Unsupported { why }.into());
        }
        limit.check().and(check_group(group))?;
        self.change_limits(queue, |queue| SetGroupLimit { queue, group: group.into(), limit })
            .await
            .map(drop)
    }

    /// Removes a group's override, and returns whether it had one.
    ///
    /// # Errors
    /// Fails if the queue is not declared or has no groups, or the name is invalid.
    pub async fn remove_group_limit(&self, queue: &str, group: &str) -> Result<bool, Error> {
        check_group(group)?;
        self.change_limits(queue, |queue| SetGroupLimit {
            queue,
            group: group.into(),
            limit: Limit::default(),
        })
        .await
    }

    /// Stops a group's jobs from starting for `duration`, or with `None` until [`Client::resume_group`]. If the group is
    /// already paused, the later end holds. A handler uses [`Failure::for_group`](crate::Failure::for_group) instead.
    ///
    /// # Errors
    /// Fails if the queue is not declared or has no groups, the name is invalid, or the duration is zero or over 100 years.
    pub async fn pause_group(
        &self,
        queue: &str,
        group: &str,
        duration: impl Into<Option<Duration>>,
    ) -> Result<(), Error> {
        check_group(group)?;
        let checked =
            |span| span_in_range(Field::Pause, span, Duration::from_micros(1), limits::DELAY_MAX);
        let span = duration.into().map(checked).transpose()?.map(Into::into);
        self.change_limits(queue, |queue| PauseGroup { queue, group: group.into(), span })
            .await
            .map(drop)
    }

    /// Ends a group's pause, whoever began it. Returns whether it was paused.
    ///
    /// # Errors
    /// Fails if the queue is not declared or has no groups, or the name is invalid.
    pub async fn resume_group(&self, queue: &str, group: &str) -> Result<bool, Error> {
        check_group(group)?;
        self.change_limits(queue, |queue| ResumeGroup { queue, group: group.into() }).await
    }

    pub(super) async fn change_limits<A>(
        &self,
        queue: &str,
        change: impl FnOnce(QueueName) -> A,
    ) -> Result<bool, Error>
    where
        A: Ask<Answer = Result<bool, UserError>> + Clone + Sync,
    {
        let queue = QueueName::existing(queue)?;
        self.lanes(&queue).await?;
        let changed = self.run_change((WaitBriefly, change(queue))).await?.1?;
        self.send_wake(Wake::ALL).await;
        Ok(changed)
    }

    /// Lists the queues that have limits, by name.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn limited_queues(&self) -> Result<Vec<LimitedQueue>, Error> {
        self.run_settled(ReadLimits).await
    }

    /// Lists up to `limit` groups of a queue: the paused ones, and then those with the most waiting jobs. This counts all of
    /// the queue's waiting jobs.
    ///
    /// # Errors
    /// Fails if the queue is not declared, or `limit` is outside 1 to 100,000.
    pub async fn list_groups(&self, queue: &str, limit: i64) -> Result<Vec<GroupStatus>, Error> {
        let (queue, limit) =
            (QueueName::existing(queue)?, in_range(Field::Limit, limit, 1, 100_000)?);
        self.lanes(&queue).await?;
        let count = CountGroups { queue: queue.clone(), limit };
        let reads = (ReadFlow { queue: queue.clone() }, count, all_attempts(&queue));
        let (read, mut groups, attempts) = self.run_settled(reads).await?;
        let running = running_by_group(&attempts);
        groups
            .iter_mut()
            .for_each(|group| group.running = running.get(&*group.name).copied().unwrap_or(0));
        if read.settings.and_then(|settings| settings.limits).is_some_and(|it| !it.has_keys()) {
            // The queue has one group, whose jobs wait in their lanes.
            let counts = self.run_settled(ReadCounts { queue }).await?;
            let waiting = counts.map_or(0, |counts| counts.available);
            if waiting > 0 && groups.is_empty() {
                groups.push(GroupStatus::new(String::new(), 0, 0, Limit::default(), None));
            }
            if let Some(group) = groups.first_mut().filter(|group| group.name.is_empty()) {
                group.waiting = waiting;
            }
        }
        groups.retain(|group| {
            group.waiting + group.running > 0
                || group.limit != Limit::default()
                || group.paused_until.is_some()
        });
        Ok(groups)
    }

    /// Says why an available job of a limited queue has not started. `None` for any other job, and for one that no worker has
    /// assigned to its group or ordering key yet.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn wait_reason(&self, job: JobId) -> Result<Option<WaitReason>, Error> {
        let parked = self.run_settled(ReadParked { job }).await?;
        let (queue, group) = match parked {
            Some(ParkedJob { halt: Some(halt), .. }) => {
                return Ok(Some(WaitReason::KeyHalted { halt }));
            }
            Some(ParkedJob { behind: Some(head), .. }) => {
                return Ok(Some(WaitReason::Behind { head }));
            }
            Some(ParkedJob { queue, group, .. }) => (queue, group),
            None => match self.unkeyed_queue_of(job).await? {
                Some(queue) => (queue, String::new()),
                None => return Ok(None),
            },
        };
        self.wait_reason_in(queue, group).await
    }

    /// The reason for an available job of `group` that is not behind another.
    pub(crate) async fn wait_reason_in(
        &self,
        queue: QueueName,
        group: String,
    ) -> Result<Option<WaitReason>, Error> {
        let group = ReadGroups::named(queue.clone(), vec![group]);
        let reads = (ReadFlow { queue: queue.clone() }, group, all_attempts(&queue));
        let (read, (now, mut groups), attempts) = self.run_settled(reads).await?;
        let Some((mut flow, mut group)) = read.flow.zip(groups.pop()) else { return Ok(None) };
        let running = running_by_group(&attempts);
        flow.running = running.values().sum();
        group.group.running = running.get(&*group.group.name).copied().unwrap_or(0);
        let limits = read.settings.and_then(|settings| settings.limits);
        let reason = WaitReason::of(limits.as_ref(), &flow, &group, now);
        // In a paused queue, it waits for more than its turn.
        Ok(Some(reason).filter(|reason| !read.paused || *reason != WaitReason::Turn))
    }

    /// The queue of a job that waits in its lane, if that has limits but neither groups nor ordering.
    async fn unkeyed_queue_of(&self, job: JobId) -> Result<Option<QueueName>, Error> {
        let mut queues = self.limited_queues().await?;
        queues.retain(|queue| queue.limits.as_ref().is_some_and(|limits| !limits.has_keys()));
        if queues.is_empty() {
            return Ok(None);
        }
        let Some(Location::Ready(at)) = self.run_settled(LocateJob { job }).await? else {
            return Ok(None);
        };
        for LimitedQueue { queue, .. } in queues {
            if self.find_lanes(&queue).await?.iter().any(|lane| lane.lane == at.lane) {
                return Ok(Some(queue));
            }
        }
        Ok(None)
    }

    /// Returns the paths of a queue's group and ordering arguments that none of its newest jobs has, which suggests a typo.
    /// It samples up to ten jobs in each state, and returns nothing for a queue without jobs.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    pub async fn missing_limit_args(&self, queue: &str) -> Result<Vec<Vec<String>>, Error> {
        let queue = QueueName::existing(queue)?;
        self.lanes(&queue).await?;
        let limits = self.limits_of(&queue).await?.unwrap_or_default();
        let mut paths = Vec::from_iter(limits.group_path().into_iter().chain(limits.order_path()));
        paths.dedup();
        let mut has_jobs = false;
        'states: for state in JobState::ALL {
            let jobs = JobFilter { queue: Some(queue.clone()), ..JobFilter::default() };
            let filter = ListFilter { jobs, ..ListFilter::newest(state, SAMPLED_JOBS) };
            if paths.is_empty() {
                break;
            }
            // A job that cannot be read says nothing about the arguments.
            for row in self.run_settled(ListJobs { filter }).await?.into_iter().flatten() {
                let args = self.load(row.job).await?.and_then(|row| row.args);
                let Some(Ok(args)) = args.as_deref().map(serde_json::from_str::<Value>) else {
                    continue;
                };
                has_jobs = true;
                paths.retain(|path| {
                    path.iter()
                        .try_fold(&args, |args, name| args.get(name))
                        .is_none_or(Value::is_null)
                });
                if paths.is_empty() {
                    break 'states;
                }
            }
        }
        let owned = |path: Vec<&str>| path.into_iter().map(String::from).collect();
        Ok(paths.into_iter().filter(|_| has_jobs).map(owned).collect())
    }

    /// Returns the queue's oldest waiting job if `limits` would newly make it fail, because it lacks the ordering argument.
    /// Such limits are rejected, because a misspelled argument would fail the whole backlog.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
    #[doc(hidden)]
    pub async fn job_failed_by(
        &self,
        queue: &str,
        limits: &Limits,
    ) -> Result<Option<JobId>, Error> {
        let name = QueueName::existing(queue)?;
        self.lanes(&name).await?;
        let Some(path) = limits.required_path() else { return Ok(None) };
        let stored = self.limits_of(&name).await?.unwrap_or_default();
        if stored.required_path().as_ref() == Some(&path) {
            return Ok(None);
        }
        let states = [JobState::Available, JobState::Scheduled, JobState::Retryable];
        let waiting = states.into_iter().fold(Selection::all().queue(queue), Selection::state);
        let oldest = self.jobs(waiting).list(1).oldest_first().await?;
        let Some(Ok(found)) = oldest.first() else { return Ok(None) };
        let args = self.load(found.row.job).await?.and_then(|row| row.args);
        Ok(args.is_some_and(|args| lacks_arg(&args, &path)).then_some(found.row.job))
    }

    pub(crate) async fn limits_of(&self, queue: &QueueName) -> Result<Option<Limits>, Error> {
        let read = self.run_settled(ReadFlow { queue: queue.clone() }).await?;
        Ok(read.settings.and_then(|settings| settings.limits))
    }
}

fn log_declaration(queue: &str, limits: &Limits, declared: &LimitsDeclared) {
    let shown = |limits: &Option<Limits>| limits.clone().unwrap_or_default().to_string();
    let before = shown(&declared.before);
    let now = shown(&declared.after);
    if declared.after != declared.before {
        if declared.before == declared.previous {
            tracing::info!(queue, before, now, "applied the declared limits");
        } else {
            tracing::warn!(
                queue,
                before,
                now,
                "a new declaration changed limits that were set elsewhere"
            );
        }
    }
    if declared.after.as_ref() != Some(limits) {
        tracing::warn!(
            queue,
            declared = limits.to_string(),
            now,
            "keeping limits that differ from the declaration; update the code, or undo the change with `awa limit set`"
        );
    }
}

fn all_attempts(queue: &QueueName) -> CheckAttempts {
    CheckAttempts { queue: queue.clone(), receipts: Vec::new(), from: Some(ReceiptId(0)) }
}

/// The stored counts include attempts that have ended, for as long as a pause or the lack of workers prevents claims.
fn running_by_group(attempts: &[(FlowAttempt, bool)]) -> BTreeMap<&str, i64> {
    let mut running = BTreeMap::new();
    for (attempt, _) in attempts.iter().filter(|(_, is_open)| *is_open) {
        *running.entry(&*attempt.group).or_default() += 1;
    }
    running
}
