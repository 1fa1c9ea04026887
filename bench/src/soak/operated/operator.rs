//! The operator of the soak of limits, who acts every second.

use std::collections::BTreeMap;
use std::fs::File;
use std::time::Duration;

use anyhow::Result;
use awa::{Action, Client, Effect, JobId, JobState, Limit, Limits, Rate, Selection};
use tokio::time::{Instant, MissedTickBehavior, interval};

use super::{Between, Bounds, Line, QUEUE, TENANTS};
use crate::chance::Chance;
use crate::soak::clock::At;

/// The limits under which the queue drains.
const GENEROUS: Bounds = Bounds { running: 24, rate: 1_000, burst: 100 };

pub(super) struct Operator<'a> {
    client: &'a Client,
    log: &'a File,
    chance: Chance,
    /// Since when each tenant, or with `None` the queue, has been paused.
    paused: BTreeMap<Option<u64>, At>,
}

fn limit(Bounds { running, rate, burst }: Bounds) -> Limit {
    Limit::running(running).and_rate(Rate::per_second(rate).burst(burst))
}

impl<'a> Operator<'a> {
    /// Sets the first limits.
    pub(super) async fn new(client: &'a Client, log: &'a File, chance: Chance) -> Result<Self> {
        let operator = Self { client, log, chance, paused: BTreeMap::new() };
        operator.set_limits(GENEROUS, Bounds { running: 3, ..GENEROUS }).await?;
        Ok(operator)
    }

    /// Acts until `end`, and then lets the queue drain. Returns the number of actions.
    pub(super) async fn act_until(&mut self, end: Instant) -> Result<u64> {
        let (mut seconds, mut actions) = (interval(Duration::from_secs(1)), 0);
        seconds.set_missed_tick_behavior(MissedTickBehavior::Delay);
        while seconds.tick().await < end {
            self.act().await?;
            actions += 1;
        }
        while self.resume().await? {}
        self.set_limits(GENEROUS, GENEROUS).await?;
        Ok(actions)
    }

    async fn act(&mut self) -> Result<()> {
        let tenant = self.chance.below(TENANTS);
        let scope = (!self.chance.once_in(4)).then_some(tenant);
        if self.chance.once_in(2) && self.resume().await? {
            return Ok(());
        }
        match self.chance.below(8) {
            0 | 1 => self.cancel(scope).await,
            2 | 3 => self.retry(scope).await,
            4 | 5 => self.pause(scope).await,
            _ => {
                let queue = self.bounds(&[3, 8, 24], &[2, 60, 1_000, 1_000, 1_000]);
                let each_tenant = self.bounds(&[1, 2, 6], &[5, 30, 1_000, 1_000]);
                self.set_limits(queue, each_tenant).await
            }
        }
    }

    fn bounds(&mut self, running: &[u32], rates: &[u32]) -> Bounds {
        let rate = self.chance.of(rates);
        Bounds { running: self.chance.of(running), rate, burst: 1 + rate / 10 }
    }

    async fn set_limits(&self, queue: Bounds, each_tenant: Bounds) -> Result<()> {
        let limits = Limits::new().total(limit(queue)).order_by_arg("topic");
        let limits = limits.group_by_arg("tenant").each_group(limit(each_tenant));
        let begun = At::now();
        self.client.set_limits(QUEUE, limits).await?;
        Line::Limited { queue, each_tenant, when: Between(begun, At::now()) }.write(self.log)
    }

    async fn pause(&mut self, tenant: Option<u64>) -> Result<()> {
        match tenant {
            Some(tenant) => self.client.pause_group(QUEUE, &tenant.to_string(), None).await?,
            None => drop(self.client.pause(Some(QUEUE), "soak", "a test", None).await?),
        }
        self.paused.entry(tenant).or_insert_with(At::now);
        Ok(())
    }

    /// Ends a pause, that of the queue first. Returns false if there was none.
    async fn resume(&mut self) -> Result<bool> {
        let Some((tenant, since)) = self.paused.pop_first() else { return Ok(false) };
        Line::Paused { tenant, when: Between(since, At::now()) }.write(self.log)?;
        match tenant {
            Some(tenant) => drop(self.client.resume_group(QUEUE, &tenant.to_string()).await?),
            None => drop(self.client.resume(Some(QUEUE)).await?),
        }
        Ok(true)
    }

    /// Selects the jobs that have been enqueued or have finished by now.
    async fn select(&self, tenant: Option<u64>) -> Result<Selection> {
        let jobs = Selection::all().queue(QUEUE).until(self.client.database_time().await?);
        Ok(match tenant {
            Some(tenant) => jobs.group(&tenant.to_string()),
            None => jobs,
        })
    }

    /// Cancels only waiting jobs, since it would take many seconds to cancel those of a killed worker.
    async fn cancel(&mut self, tenant: Option<u64>) -> Result<()> {
        let state =
            self.chance.of(&[JobState::Available, JobState::Available, JobState::Retryable]);
        let jobs = self.select(tenant).await?.state(state);
        let limit: u64 = self.chance.of(&[1, 10, 300]);
        let begun = At::now();
        let cancelled =
            changed_by(self.client.jobs(jobs).cancel(Duration::ZERO).limit(limit)).await?;
        let when = Between(begun, At::now());
        cancelled.iter().try_for_each(|job| Line::Cancelled { job: job.0, when }.write(self.log))
    }

    async fn retry(&mut self, tenant: Option<u64>) -> Result<()> {
        let state = self.chance.of(&[JobState::Failed, JobState::Cancelled]);
        let jobs = self.select(tenant).await?.state(state);
        let begun = At::now();
        let retried = changed_by(self.client.jobs(jobs).retry().limit(50)).await?;
        let when = Between(begun, At::now());
        retried.iter().try_for_each(|job| Line::Arrived { job: job.0, when }.write(self.log))
    }
}

/// Runs an action, and returns all the jobs that it has changed or revived.
async fn changed_by(action: Action<'_>) -> Result<Vec<JobId>> {
    let mut notes = Vec::new();
    action.on_note(|note| notes.push((note.effect, note.job))).await?;
    notes.retain(|(effect, _)| matches!(effect, Effect::Changed | Effect::Revived));
    Ok(notes.into_iter().map(|(_, job)| job).collect())
}
