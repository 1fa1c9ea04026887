//! The handler of all jobs, and its log. The checks learn how jobs are related from here, not from Awa.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};
use std::time::Duration;

use awa::{Attempt, Failure, Job, JobId, StepPolicy, Tried};
use serde::{Deserialize, Serialize};

use super::case::{Body, Bond, Ending, Hook, QUEUES, Spec};

pub const HOUR: Duration = Duration::from_secs(3_600);
/// The length of schedules, sleeps and backoffs. No sum of a case's advances equals it, so real time decides nothing.
const DELAY: Duration = Duration::from_secs(9 * 3_600);

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Args {
    /// The same in every copy, unlike the id of a job that is created after the action.
    pub name: String,
    pub tenant: String,
    pub spec: Spec,
    pub spawner: Option<i64>,
    pub hook_of: Option<String>,
    pub batch: Option<String>,
    /// The names of the jobs and batches that it depends on.
    pub after: Vec<String>,
    pub is_unique: bool,
    pub is_corrected: bool,
}

impl Args {
    pub fn new(name: String, spec: &Spec) -> Self {
        Self { name, tenant: format!("t{}", spec.tenant), spec: spec.clone(), ..Self::default() }
    }

    pub fn kind(&self) -> &'static str {
        match self.spec.body {
            _ if self.hook_of.is_some() => "hook",
            Body::Plain => "plain",
            Body::Spawns(..) => "parent",
            Body::Sleeps | Body::AwaitsSignal | Body::Catches => "steps",
        }
    }

    pub fn job(&self) -> Job {
        let mut job = Job::new(self.kind(), self).queue(QUEUES[self.spec.queue]);
        if self.spec.is_urgent {
            job = job.priority(1);
        }
        if self.spec.is_scheduled && self.after.is_empty() {
            job = job.run_in(DELAY);
        }
        let hook = Self::new(format!("{}-hook", self.name), &Spec::default());
        let hook = Self { hook_of: Some(self.name.clone()), ..hook };
        match self.spec.hook {
            Some(Hook::OnFailure) => job.on_failure(hook.job()),
            Some(Hook::OnFailureOrCancel) => job.on_failure_or_cancel(hook.job()),
            None => job,
        }
    }

    pub fn depends_on(&self, other: &Self) -> bool {
        self.after.iter().any(|name| *name == other.name || Some(name) == other.batch.as_ref())
    }

    pub fn bond(&self) -> Option<Bond> {
        if let Body::Spawns(bond, _) = self.spec.body { Some(bond) } else { None }
    }
}

/// One call of the handler.
#[derive(Clone, Debug, PartialEq)]
pub struct Run {
    pub job: JobId,
    pub name: String,
    pub round: usize,
    pub is_corrected: bool,
    /// The steps that ran, rather than being replayed.
    pub steps: Vec<&'static str>,
}

#[derive(Clone, Default)]
pub struct Log {
    pub is_fixed: bool,
    pub round: usize,
    pub runs: Vec<Run>,
    /// Every job that has existed.
    pub jobs: BTreeMap<JobId, Args>,
    pub batches: BTreeMap<JobId, String>,
    /// The names of those that have a `then` follow-up.
    pub tolerant_batches: BTreeSet<String>,
    /// The children that workflows have continued without, each with its workflow.
    pub abandoned: BTreeMap<JobId, JobId>,
    /// Those that a restart of the workflow has replaced.
    pub replaced: BTreeSet<JobId>,
}

impl Log {
    pub fn replace_children(&mut self, workflow: JobId) {
        for (&child, _) in self.jobs.iter().filter(|(_, args)| args.spawner == Some(workflow.0)) {
            self.abandoned.insert(child, workflow);
            self.replaced.insert(child);
        }
    }
}

#[derive(Clone, Default)]
pub struct Handler(Arc<Mutex<Log>>);

impl Handler {
    pub fn log(&self) -> MutexGuard<'_, Log> {
        self.0.lock().unwrap()
    }

    /// Awaits `midway` after spawning any child, and before any wait.
    pub async fn run(&self, attempt: &Attempt, midway: impl Future) -> Result<(), Failure> {
        let args: Args = serde_json::from_str(attempt.args()).unwrap();
        self.begin(attempt.job(), &args);
        if args.spec.body != Body::Plain {
            self.step(attempt, "begin").await?;
        }
        if let Body::Spawns(bond, child) = &args.spec.body {
            // A replacement needs a name of its own.
            let name = format!("{}-child{}", args.name, self.log().replaced.len());
            let child = Args::new(name, child);
            let child = Args { spawner: Some(attempt.job().0), ..child };
            Box::pin(self.spawn(attempt, *bond, child, midway)).await?;
        } else {
            midway.await;
        }
        match args.spec.body {
            Body::Sleeps | Body::Spawns(Bond::Outsleeps | Bond::Detaches, _) => {
                attempt.sleep("nap", DELAY).await?;
            }
            Body::AwaitsSignal => _ = attempt.signal("approval").await?.wait::<()>(DELAY).await?,
            Body::Catches | Body::Spawns(Bond::IgnoresAndCatches, _) => self.catch(attempt).await?,
            Body::Plain | Body::Spawns(..) => {}
        }
        self.end(args.spec.ending)
    }

    fn begin(&self, job: JobId, args: &Args) {
        let mut log = self.log();
        let round = log.round;
        let name = args.name.clone();
        log.runs.push(Run { job, name, round, is_corrected: args.is_corrected, steps: Vec::new() });
        log.jobs.entry(job).or_insert_with(|| args.clone());
    }

    fn end(&self, ending: Ending) -> Result<(), Failure> {
        match ending {
            _ if self.log().is_fixed => Ok(()),
            Ending::Succeeds => Ok(()),
            Ending::Fails => Err(Failure::permanent("a bug")),
            Ending::BacksOff => Err(Failure::retry_after("an outage", DELAY)),
        }
    }

    fn run_step(&self, name: &'static str, ending: Ending) -> Result<(), Failure> {
        self.log().runs.last_mut().unwrap().steps.push(name);
        self.end(ending)
    }

    async fn step(&self, attempt: &Attempt, name: &'static str) -> Result<(), Failure> {
        Ok(attempt.step(name, || async { self.run_step(name, Ending::Succeeds) }).await?)
    }

    async fn catch(&self, attempt: &Attempt) -> Result<(), Failure> {
        let charge = || async { self.run_step("charge", Ending::Fails) };
        if !matches!(attempt.try_step("charge", StepPolicy::new(), charge).await?, Tried::Done(()))
        {
            self.step(attempt, "apologize").await?;
        }
        // Its name begins with that of the other step.
        let fee = || async { self.run_step("charge fee", Ending::Fails) };
        let _: Tried<()> = attempt.try_step("charge fee", StepPolicy::new(), fee).await?;
        Ok(())
    }

    async fn spawn(
        &self,
        attempt: &Attempt,
        bond: Bond,
        args: Args,
        midway: impl Future,
    ) -> Result<(), Failure> {
        let child = match bond {
            Bond::AwaitsBatch => {
                let member = |number| {
                    let name = format!("{}-{number}", args.name);
                    Args { name, batch: Some(args.name.clone()), ..args.clone() }.job()
                };
                let batch = attempt.spawn_batch("child", [0, 1].map(member)).await?;
                self.log().batches.entry(batch.id()).or_insert(args.name);
                batch
            }
            _ if bond.is_detached() => attempt.spawn_job("child", args.job()).detached().await?,
            _ => attempt.spawn_job("child", args.job()).await?,
        };
        midway.await;
        let id = child.id();
        let gives_up = match bond {
            Bond::Awaits | Bond::AwaitsBatch | Bond::AwaitsDetached => {
                child.result().await.map(|()| false)?
            }
            Bond::Refunds => !matches!(child.try_result().await?, Tried::Done(())),
            Bond::TimesOut => match attempt.wait_for("wait", child.handle(), HOUR).await? {
                Some(result) => result.value().map(|()| false).map_err(Failure::permanent)?,
                None => true,
            },
            Bond::Races => {
                let result = async { child.result().await.map(|()| false) };
                let timer = async { attempt.sleep("timer", HOUR).await.map(|()| true) };
                attempt.race("race", result, timer).await?
            }
            Bond::Ignores | Bond::IgnoresAndCatches | Bond::Outsleeps | Bond::Detaches => false,
        };
        if gives_up {
            self.step(attempt, "refund").await?;
            self.log().abandoned.insert(id, attempt.job());
        }
        Ok(())
    }
}
