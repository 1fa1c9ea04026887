//! Tracked jobs, signals, steps, dependencies, hooks and batches: their producer and their handler.
//!
//! Both insert what they observe into `soak.observed`, so [`audit`] reads it in commit order with
//! Awa's own changes.

pub(crate) mod audit;

use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Result;
use awa::{Attempt, Client, Failure, Handle, Job, PromiseKind, SignalOutcome};
use serde::{Deserialize, Serialize};
use tokio::sync::watch;
use tokio::time::sleep;

use crate::chance::Chance;
use crate::soak::clock::At;
use crate::soak::driver::Driver;
use crate::soak::limits;
use crate::soak::load::Told;
use crate::soak::worker::Notes;

pub(crate) const KIND: &str = "workflow";
const OBSERVE: &str = "insert into soak.observed values ($1, $2) returning job";
const SIGNAL: &str = "paid";

/// The args of these jobs: what the handler does.
#[derive(Clone, Debug, Hash, Serialize, Deserialize)]
pub(crate) enum Task {
    Succeed,
    Fail,
    /// Depends on these jobs and batches.
    After(Vec<i64>),
    /// Runs a step, sleeps, commits a step with a row, and waits up to `ms` for a signal.
    Order {
        ms: u64,
    },
    WaitFor(String),
    /// Adds two members to its batch.
    Split,
    FollowUp,
    Hook,
}

impl Task {
    fn job(&self) -> Job {
        let is_ordered = match self {
            // A suspended job holds up its key, so only short ones have one.
            Self::Order { ms } => *ms < 1_500 && ms % 2 == 1,
            Self::After(_) | Self::Split | Self::FollowUp => true,
            // It would deadlock if the other job were behind it in its key.
            Self::WaitFor(_) => false,
            Self::Succeed | Self::Fail | Self::Hook => false,
        };
        limits::job(KIND, self, is_ordered)
    }
}

/// What a handler or a sender observed about a job.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Observation {
    /// Its handler started, and needs this job or batch to have succeeded.
    Needs(i64),
    /// A handler that started at this time runs the step.
    Runs { step: String, started: At },
    /// The row that this step's transaction inserts.
    Effect(String),
    /// The value of a step or a signal; `None` for a timeout.
    Value { name: String, value: Option<i64> },
    /// It is the hook of this job.
    HookOf(i64),
}

pub(crate) async fn handle(attempt: &Attempt, task: Task, notes: &Notes) -> Result<(), Failure> {
    let handled = perform(attempt, task, notes).await;
    if !handled.as_ref().is_err_and(Failure::is_snooze) {
        notes.insist(attempt, handled.is_ok()).await;
    }
    handled
}

async fn perform(attempt: &Attempt, task: Task, notes: &Notes) -> Result<(), Failure> {
    let (job, started) = (attempt.job().0, At::now());
    let observe = async |observation| {
        notes.query(OBSERVE, &[&job, &serde_json::to_string(&observation)?]).await;
        Ok::<_, Failure>(())
    };
    let value = |name: &str, value| Observation::Value { name: name.to_owned(), value };
    let runs = |step: &str| Observation::Runs { step: step.to_owned(), started };
    // A hook is not tracked.
    if !matches!(task, Task::Hook) {
        attempt.set_result(&attempt.number())?;
    }
    match task {
        Task::Succeed => {}
        Task::Fail => return Err(Failure::permanent("never")),
        Task::After(parents) => {
            for parent in parents {
                observe(Observation::Needs(parent)).await?;
            }
        }
        Task::Order { ms } => {
            let signal = attempt.signal(SIGNAL).await?;
            let quote = async || observe(runs("quote")).await.map(|()| started.0);
            observe(value("quote", Some(attempt.step("quote", quote).await?))).await?;
            attempt.sleep("pause", Duration::from_millis(ms / 10)).await?;
            let booked = book(attempt, notes.url(), runs("book"), started.0).await?;
            observe(value("book", Some(booked))).await?;
            observe(value(SIGNAL, signal.wait(Duration::from_millis(ms)).await?)).await?;
        }
        Task::WaitFor(handle) => {
            // Without a timeout in reach, a lost wake-up keeps the queue from draining.
            let (other, day) = (handle.parse::<Handle>()?, Duration::from_secs(86_400));
            if attempt.wait_for("other", other, day).await?.is_some_and(|r| r.json().is_some()) {
                observe(Observation::Needs(other.id().0)).await?;
            }
        }
        Task::Split => {
            attempt.add_members("parts", [Task::Succeed.job(), Task::Fail.job()]).await?
        }
        Task::FollowUp => {
            let batch = attempt.batch().await?.ok_or_else(|| Failure::permanent("no batch"))?;
            observe(Observation::Needs(batch.handle().id().0)).await?;
        }
        Task::Hook => {
            let failed = attempt.failed_job().ok_or_else(|| Failure::permanent("not a hook"))?;
            observe(Observation::HookOf(failed.job.0)).await?;
        }
    }
    Ok(())
}

async fn book(attempt: &Attempt, url: &str, runs: Observation, value: i64) -> Result<i64, Failure> {
    let mut sql = awa::connect(url).await?;
    let step = match attempt.begin_step("book", &mut sql).await? {
        ControlFlow::Break(stored) => return Ok(stored),
        ControlFlow::Continue(step) => step,
    };
    for observation in [runs, Observation::Effect("book".to_owned())] {
        step.execute(OBSERVE, &[&attempt.job().0, &serde_json::to_string(&observation)?]).await?;
    }
    sleep(Duration::from_millis(50)).await;
    Ok(step.commit(value).await?)
}

/// Enqueues workflows, signals them and cancels some, until `stop` turns true.
pub(crate) async fn produce(
    url: String,
    driver: Driver,
    mut chance: Chance,
    told: Arc<Told>,
    stop: watch::Receiver<bool>,
) -> Result<()> {
    let mut handles = Vec::new();
    let mut orders = Vec::new();
    let Some(client) = &driver.keep_connecting(&url, &stop).await else { return Ok(()) };
    while !*stop.borrow() {
        sleep(chance.ms(1, 300)).await;
        let (action, other) = (chance.below(16), recent(&handles, &mut chance));
        let job = match (action, other, recent(&orders, &mut chance)) {
            (0..=5, _, Some(order)) => {
                // The server or the connection may be lost in the middle of the transaction.
                drop(signal(&url, client, &told, order, &mut chance).await);
                continue;
            }
            (6..=7, ..) => {
                let members = [Task::Succeed, Task::Split, Task::Fail, Task::Order { ms: 500 }];
                let members = members[..chance.below(5) as usize].iter().map(Task::job);
                let batch = told.hear(client.batch(members).then(Task::FollowUp.job()).await);
                handles.extend(batch.map(|batch| batch.handle()));
                continue;
            }
            (8, Some(other), _) if other.kind() == PromiseKind::Job => {
                told.hear(client.cancel(&[other.id()], chance.ms(0, 100)).await);
                continue;
            }
            (9..=11, Some(other), _) => {
                let parents = [other, recent(&handles, &mut chance).unwrap_or(other)];
                Task::After(parents.map(|parent| parent.id().0).to_vec()).job().after(parents)
            }
            (12, Some(other), _) => Task::WaitFor(other.to_string()).job(),
            (13, ..) => Task::Fail.job(),
            _ => Task::Order { ms: chance.below(5_000) }.job(),
        };
        let tracked = told.hear(client.track(job.on_failure_or_cancel(Task::Hook.job())).await);
        handles.extend(tracked.as_ref().map(awa::Tracked::handle));
        orders.extend(
            tracked.map(|tracked| tracked.handle()).filter(|_| !(9..=13).contains(&action)),
        );
    }
    Ok(())
}

fn recent(handles: &[Handle], chance: &mut Chance) -> Option<Handle> {
    (!handles.is_empty()).then(|| chance.of(&handles[handles.len().saturating_sub(5)..]))
}

/// Signals a job from Rust or SQL, in a transaction that also records the response.
async fn signal(
    url: &str,
    client: &Client,
    told: &Told,
    order: Handle,
    chance: &mut Chance,
) -> Result<()> {
    let workflow = told.hear(client.workflow(order.id()).await).unwrap_or_default();
    let Some(token) = workflow.steps.iter().find_map(|promise| promise.handle) else {
        return Ok(());
    };
    let (token, value) = (token.to_string(), chance.below(1 << 50) as i64);
    let mut sql = awa::connect(url).await?;
    let transaction = sql.transaction().await?;
    let outcome = if chance.once_in(2) {
        told.hear(client.signal(&token, &value).tx(&transaction).await)
    } else {
        let call = "select awa.signal($1, to_jsonb($2::bigint))";
        SignalOutcome::from_word(transaction.query_one(call, &[&token, &value]).await?.get(0))
    };
    let value = match outcome {
        Some(SignalOutcome::Accepted) => Some(value),
        Some(SignalOutcome::TimedOut) => None,
        Some(_) | None => return Ok(()),
    };
    let observation = Observation::Value { name: SIGNAL.to_owned(), value };
    transaction.execute(OBSERVE, &[&order.id().0, &serde_json::to_string(&observation)?]).await?;
    sleep(chance.ms(0, 300)).await;
    if !chance.once_in(5) {
        transaction.commit().await?;
    }
    Ok(())
}
