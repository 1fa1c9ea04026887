//! Sets and inspects the limits of queues.

use std::time::Duration;

use awa_driver::Error;
use awa_driver::core::ask::{
    CountGroups, PauseGroup, ReadFlow, ReadGroups, ReadLimits, ReadParked, ResumeGroup,
    SetGroupLimit, SetLimits, WaitBriefly, Wake,
};
use awa_driver::core::flow::{GroupStatus, Limit, LimitedQueue, Limits, WaitReason, check_group};
use awa_driver::core::ops::Ask;
use awa_driver::core::{Field, JobId, QueueName, UserError, in_range, limits, span_in_range};

use crate::client::Client;

/// # Limits, groups and ordering
///
/// Limits are stored in the database, hold across all workers, and apply from the next claim to
/// jobs of any producer, including those that are already waiting. No change stops a running job.
impl Client {
    /// Replaces a queue's limits, and [activates](Client::is_activated) the installation. Overrides and pauses of groups stay,
    /// unless the argument to group by changes.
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
    /// client.set_limits("hooks", limits).await
    /// # }
    /// ```
    ///
    /// # Errors
    /// Fails, and changes nothing, if:
    /// - the queue is not declared, or the limits are [invalid](Limits::check);
    /// - it would change the group or ordering argument of a queue that has ordered jobs
    ///   ([`UserError::HasOrderedJobs`]);
    /// - a worker of an older release is running ([`UserError::OlderPrograms`]).
    pub async fn set_limits(&self, queue: &str, limits: Limits) -> Result<(), Error> {
        limits.check()?;
        self.change_limits(queue, |queue| SetLimits { queue, limits: Some(limits) }).await.map(drop)
    }

    /// Removes a queue's limits, groups and ordering, with all overrides and pauses of groups. Returns whether it had any.
    ///
    /// Workers first run the jobs that the limits held back, and then treat the queue like any other.
    ///
    /// # Errors
    /// Fails if the queue is not declared.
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

    async fn change_limits<A>(
        &self,
        queue: &str,
        change: impl FnOnce(QueueName) -> A,
    ) -> Result<bool, Error>
    where
        A: Ask<Answer = Result<bool, UserError>> + Clone + Sync,
    {
        let queue = QueueName::existing(queue)?;
        self.lanes(&queue).await?;
        let changed = self.run_settled((WaitBriefly, change(queue))).await?.1?;
        self.send(Wake::ALL).await;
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
        self.run_settled(CountGroups { queue, limit }).await
    }

    /// Says why an available job of a limited queue has not started. `None` for any other job, and for one that no worker has
    /// assigned to its group yet.
    ///
    /// # Errors
    /// Fails on a database error.
    pub async fn wait_reason(&self, job: JobId) -> Result<Option<WaitReason>, Error> {
        let Some(parked) = self.run_settled(ReadParked { job }).await? else { return Ok(None) };
        if let Some(head) = parked.behind {
            return Ok(Some(WaitReason::Behind { head }));
        }
        let (queue, names) = (parked.queue, vec![parked.group]);
        let group = ReadGroups { queue: queue.clone(), names, due: (0, 0), listed: 0 };
        let (read, (now, groups)) = self.run_settled((ReadFlow { queue }, group)).await?;
        let limits = read.settings.and_then(|settings| settings.limits);
        Ok(read
            .flow
            .zip(groups.first())
            .map(|(flow, group)| WaitReason::of(limits.as_ref(), &flow, group, now)))
    }
}
