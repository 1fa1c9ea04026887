//! Sets, changes, overrides and removes a queue's limits, and pauses its groups.

use std::sync::Arc;
use std::time::Duration;

use awa::{Client, Error, Fairness, Limit, Limits, QueueName, Rate, UserError};
use awa_core::ask::CountGroups;
use tokio::time::{Instant, sleep};

use super::setting::Setting;
use super::{Limited, TENANTS};
use crate::fleet::faults::{Nemesis, is_transient};
use crate::fleet::stage::Stage;
use crate::fleet::trace::Subject;

/// How long workers have to release the capacity of finished jobs. Faults last up to a minute.
const RELEASE_WITHIN: Duration = Duration::from_secs(300);
/// A concurrency limit under which the backlog of any run finishes in time.
const GENEROUS: u32 = 12;

pub(in crate::fleet) struct Operator {
    pub(in crate::fleet) stage: Arc<Stage>,
    pub(in crate::fleet) client: Client,
    pub(in crate::fleet) queue: &'static str,
}

impl Operator {
    /// Makes one change after another until the faults stop.
    pub(in crate::fleet) async fn operate(self) {
        let random = &self.stage.random;
        // Whether the queue is grouped, and whether it is ordered.
        let draw_keys = || {
            let has_keys = random.percent(85);
            (has_keys && random.percent(85), has_keys && random.percent(80))
        };
        let (mut keys, mut is_limited) = (draw_keys(), false);
        while !self.stage.is_calm() {
            sleep(random.millis(0..=random.pick(&[50, 5_000, 15_000]))).await;
            let changed = match random.within(1..=20) {
                _ if !is_limited => self.set(self.draw(keys)).await.map(|()| is_limited = true),
                1 => {
                    let new = draw_keys();
                    let removed = self.remove().await;
                    // Only a change of a group can end the pause that has rejected it.
                    if !removed.as_ref().is_err_and(is_rejected) {
                        (keys, is_limited) = (new, false);
                    }
                    removed
                }
                2 => {
                    let new = draw_keys();
                    self.set(self.draw(new)).await.map(|()| keys = new)
                }
                3..=9 => self.set(self.draw(keys)).await,
                _ => self.change_group(random.within(0..=TENANTS as u64 - 1) as usize).await,
            };
            let is_expected = |e: &Error| is_transient(e) || is_rejected(e);
            if let Some(error) = changed.err().filter(|error| !is_expected(error)) {
                let what = format!("a change of limits failed: {error:#}");
                self.stage.oracle.lock().violate(&[Subject::Limits], what);
            }
        }
    }

    fn draw(&self, (is_grouped, is_ordered): (bool, bool)) -> Limits {
        let random = &self.stage.random;
        let limit = |running: &[u32]| {
            let rate = Rate::per_second(random.pick(&[2, 5, 50])).burst(random.pick(&[1, 4]));
            let running = random.percent(85).then(|| random.pick(running));
            Limit::new(running.or(Some(GENEROUS)), random.percent(25).then_some(rate))
        };
        let mut limits = Limits::new().total(limit(&[1, 2, 3, 5]));
        if is_grouped {
            let fairness = random.pick(&[Fairness::Turn, Fairness::Running]);
            limits = limits.group_by_arg("tenant").each_group(limit(&[1, 2, 3])).fair_by(fairness);
        }
        if is_ordered { limits.order_by_arg("topic").allow_unordered() } else { limits }
    }

    /// Makes a call that gives a setting a new value, and tells the oracle what became of it.
    async fn change<T, R>(
        &self,
        event: String,
        (setting, value): (impl Fn(&mut Limited) -> &mut Setting<T>, T),
        call: impl Future<Output = Result<R, Error>>,
    ) -> Result<(), Error> {
        let era = {
            let mut oracle = self.stage.oracle.lock();
            oracle.trace.note(&[Subject::Limits], format!("the operator {event}"));
            setting(&mut oracle.limited).propose(value);
            oracle.era()
        };
        let result = call.await;
        let mut oracle = self.stage.oracle.lock();
        let tick = oracle.mark();
        match &result {
            Ok(_) if oracle.era() == era => setting(&mut oracle.limited).confirm(tick),
            Err(error) if is_rejected(error) && oracle.era() == era => {
                setting(&mut oracle.limited).withdraw();
            }
            Ok(_) | Err(_) => {}
        }
        if let Err(error) = &result {
            oracle.trace.note(&[Subject::Limits], format!("that call fails: {error:#}"));
        }
        result.map(drop)
    }

    async fn set(&self, limits: Limits) -> Result<(), Error> {
        {
            let mut oracle = self.stage.oracle.lock();
            let tick = oracle.trace.tick();
            let limited = &mut oracle.limited;
            if limited.limits.since(tick).flatten().any(|old| old.group_arg() != limits.group_arg())
            {
                limited.propose_no_groups();
            }
        }
        let call = self.client.set_limits(self.queue, limits.clone());
        self.change(format!("sets {limits:?}"), (|l| &mut l.limits, Some(limits)), call).await
    }

    async fn remove(&self) -> Result<(), Error> {
        {
            let limited = &mut self.stage.oracle.lock().limited;
            limited.propose_no_groups();
            limited.cover("removals");
        }
        let call = self.client.remove_limits(self.queue);
        self.change("removes the limits".to_owned(), (|l| &mut l.limits, None), call).await
    }

    async fn change_group(&self, tenant: usize) -> Result<(), Error> {
        let Self { stage, client, queue } = self;
        let (random, group) = (&stage.random, &tenant.to_string());
        match random.within(1..=6) {
            1..=2 => {
                let jobs = random.pick(&[1, 2, 6]);
                let call = client.set_group_limit(queue, group, Limit::running(jobs));
                let event = format!("limits group {group} to {jobs}");
                self.change(event, (|l| &mut l.overrides[tenant], Some(jobs)), call).await
            }
            3 => {
                let call = client.remove_group_limit(queue, group);
                let event = format!("removes the limit of group {group}");
                self.change(event, (|l| &mut l.overrides[tenant], None), call).await
            }
            4 => client.pause_group(queue, group, random.millis(1..=5_000)).await,
            _ => {
                let call = client.pause_group(queue, group, None);
                let event = format!("pauses group {group}");
                self.change(event, (|l| &mut l.pauses[tenant], true), call).await?;
                stage.oracle.lock().limited.cover("pauses");
                sleep(random.millis(0..=6_000)).await;
                self.resume(tenant).await
            }
        }
    }

    async fn resume(&self, tenant: usize) -> Result<(), Error> {
        let group = tenant.to_string();
        let call = self.client.resume_group(self.queue, &group);
        self.change(format!("resumes group {group}"), (|l| &mut l.pauses[tenant], false), call)
            .await
    }

    /// Resumes the groups, and raises the queue's limit so that its backlog can finish.
    pub(in crate::fleet) async fn relax(&self) -> Result<(), Error> {
        let found = self.client.limited_queues().await?.pop();
        let Some(limits) = found.and_then(|queue| queue.limits) else { return Ok(()) };
        for tenant in (0..TENANTS).filter(|_| limits.group_arg().is_some()) {
            self.resume(tenant).await?;
        }
        self.set(limits.total(Limit::running(GENEROUS))).await
    }

    /// Checks, once all jobs have finished, that no capacity, ordering key or state is left.
    pub(in crate::fleet) async fn conclude(&self, nemesis: &mut Nemesis) -> Result<(), Error> {
        let give_up = Instant::now() + RELEASE_WITHIN;
        while let Some(left) = self.dismantle().await? {
            if Instant::now() >= give_up {
                let what = format!("all jobs have finished, but the queue still has {left}");
                self.stage.oracle.lock().violate(&[Subject::Limits], what);
                break;
            }
            nemesis.supervise();
            sleep(Duration::from_secs(2)).await;
        }
        Ok(())
    }

    /// Removes the limits if the queue is idle. Returns what is left.
    async fn dismantle(&self) -> Result<Option<String>, Error> {
        // Unlike `list_groups`, this also counts attempts that have ended and are not released.
        let count = CountGroups { queue: QueueName::new(self.queue)?, limit: 100 };
        let groups =
            self.client.run(count).await?.map_err(|why| Error::refused("count groups", why))?;
        if let Some(busy) = groups.iter().find(|group| group.running + group.waiting > 0) {
            return Ok(Some(format!("{busy:?}")));
        }
        let Some(found) = self.client.limited_queues().await?.pop() else { return Ok(None) };
        if found.limits.is_some() {
            // Ordering cannot be turned off while any key has a head, nor grouping during a pause.
            match self.set(Limits::new().running(GENEROUS)).await {
                Ok(()) => self.remove().await?,
                Err(error) if is_rejected(&error) => {
                    return Ok(Some("ordered jobs or paused groups".to_owned()));
                }
                Err(error) if error.as_refusal().is_some() => {}
                Err(error) => return Err(error),
            }
        }
        Ok(Some("its settings".to_owned()))
    }
}

/// Whether the change does not suit the queue's state, which the operator cannot know for certain.
fn is_rejected(error: &Error) -> bool {
    matches!(
        error.as_user_error(),
        Some(
            UserError::HasOrderedJobs { .. }
                | UserError::HasPausedGroups { .. }
                | UserError::NotGrouped { .. }
        )
    )
}
