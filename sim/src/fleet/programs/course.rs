//! The course of a run: programs meet an outage, faults and an operator, and are then repaired.

use std::collections::BTreeMap;
use std::ops::ControlFlow;
use std::sync::Arc;
use std::time::Duration;

use awa::{Client, Effect, Error, JobId, JobState, Selection};
use awa_core::ops::{Prune, PruneRun};
use awa_core::rules::Floor;
use awa_core::{Ring, Span};
use awa_model_tests::history::AsOlderLeader;
use tokio::time::{Instant, sleep};

use super::reference::{Reference, may_be_left};
use super::syntax::Id;
use super::users::{User, failed_jobs};
use super::{Found, Ledger, address};
use crate::fleet::faults::Nemesis;
use crate::fleet::network::Network;
use crate::fleet::operator::rotate_and_prune;
use crate::fleet::stage::Stage;

/// How long each phase after the faults may take.
const SETTLE_WITHIN: Duration = Duration::from_secs(400);
/// Enough rotations to prune every slot of the queue ring.
const ROTATIONS: usize = 7;
/// Each round forgets the stored failures of one job of each graph.
const FORGETTING_ROUNDS: usize = 6;

pub(in crate::fleet) async fn play(stage: &Arc<Stage>, admin: &Client) -> Result<(), Error> {
    let (mut nemesis, process) = (Nemesis::new(stage), stage.scheduler.start_process());
    let client = stage.client(&process, Network::new(stage)).await?;
    let user = User { stage: Arc::clone(stage), client };
    let users =
        [process.spawn(user.clone().produce(process.clone())), process.spawn(user.operate())];
    stage.inject_faults(&mut nemesis, users).await;

    let mut course = Course { stage, admin, nemesis };
    // Children that wait for an approval end only if they are cancelled.
    let is_orphan = |ledger: &Ledger, job| {
        let spawner = ledger.attached_to(job).and_then(|spawner| ledger.state(spawner));
        ledger.is_unfinished(job) && spawner == Some(JobState::Cancelled)
    };
    course.settle(is_orphan, Approvals::Withheld, "outlives its cancelled spawner").await?;
    course.finish(&[]).await?;
    if stage.is_sound() {
        course.repair().await?;
    }
    course.nemesis.stop_workers().await;
    Ok(())
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Approvals {
    Withheld,
    Granted,
}

/// The phases after the faults have stopped.
struct Course<'a> {
    stage: &'a Stage,
    admin: &'a Client,
    nemesis: Nemesis,
}

impl Course<'_> {
    fn ledger<T>(&self, read: impl FnOnce(&mut Ledger) -> T) -> T {
        read(&mut self.stage.oracle.lock().programs)
    }

    /// Waits until no job is pending.
    async fn settle(
        &mut self,
        is_pending: fn(&Ledger, Id) -> bool,
        approvals: Approvals,
        otherwise: &str,
    ) -> Result<(), Error> {
        let give_up = Instant::now() + SETTLE_WITHIN;
        while self.stage.is_sound() {
            self.nemesis.supervise();
            if approvals == Approvals::Granted {
                for id in self.ledger(|ledger| std::mem::take(&mut ledger.requested)) {
                    self.ledger(|ledger| ledger.sent.insert(id));
                    // A cancelled job rejects it, and asks again after a retry.
                    let _ = self.admin.signal_at(&address(id), &id).await?;
                }
            }
            sleep(Duration::from_secs(2)).await;
            self.stage.audit();
            let pending = self.ledger(|ledger| ledger.select(|job| is_pending(ledger, job)));
            let Some(job) = pending.last() else { break };
            if Instant::now() >= give_up {
                self.stage.oracle.lock().blame_program(*job, otherwise);
            }
        }
        Ok(())
    }

    /// Lets all jobs finish, and compares them with the reference. The jobs in `repaired` must have succeeded if they can.
    async fn finish(&mut self, repaired: &[Id]) -> Result<(), Error> {
        self.settle(Ledger::is_unfinished, Approvals::Granted, "never finished").await?;
        let mut results = BTreeMap::new();
        for (job, found) in self.ledger(|ledger| ledger.jobs.clone()) {
            let result = self.admin.workflow(found.id).await?.result();
            results.insert(job, result.and_then(|result| result.value::<u64>().ok()));
        }
        let mut oracle = self.stage.oracle.lock();
        let ledger = &oracle.programs;
        let has_faults = !oracle.is_orderly();
        let checked = Reference::evaluate(ledger, has_faults).and_then(|reference| {
            for (job, found) in results {
                let expected = reference.result(job);
                if found != expected {
                    return Err((job, format!("has the result {found:?} instead of {expected:?}")));
                }
            }
            let is_revived = |job: &&Id| ledger.state(**job) != Some(JobState::Cancelled);
            if let Some(job) = ledger.kept_cancelled.iter().find(is_revived) {
                return Err((
                    *job,
                    "was revived, although the operator had cancelled it".to_owned(),
                ));
            }
            let is_left = |job: &&Id| ledger.is_unsuccessful(**job) && !reference.is_doomed(**job);
            match repaired.iter().find(is_left) {
                Some(job) => Err((*job, "is not repaired by a downstream retry".to_owned())),
                None => Ok(reference.coverage),
            }
        });
        match checked {
            Ok(coverage) => coverage.into_iter().for_each(|what| oracle.workflows.cover(what)),
            Err((job, what)) => oracle.blame_program(job, &what),
        }
        Ok(())
    }

    /// Ends the outage, and repairs each graph. Cancelled roots come before the prune, which would end their retention.
    async fn repair(&mut self) -> Result<(), Error> {
        let (before, (cancelled, others)) = self.ledger(|ledger| {
            ledger.courier.is_fixed = true;
            let is_cancelled =
                |(root, _): &(Id, JobId)| ledger.state(*root) == Some(JobState::Cancelled);
            (ledger.jobs.clone(), ledger.roots().into_iter().partition(is_cancelled))
        });
        let mut repaired = self.retry(cancelled).await?;
        self.settle(Ledger::is_unfinished, Approvals::Granted, "never finished").await?;
        // Only the roots and their dependants are retained, as if they had failed days after their children.
        let roots = self
            .ledger(|ledger| Vec::from_iter(ledger.enqueued.iter().map(|job| ledger.jobs[job].id)));
        self.admin.jobs(Selection::ids(roots)).dead_letter().await?;
        for _ in 0..ROTATIONS {
            if self.stage.fleet.seed.is_multiple_of(3) {
                self.prune_as_older_leader().await?;
            } else {
                rotate_and_prune(self.stage, self.admin, Duration::ZERO).await?;
            }
        }
        repaired.extend(self.retry(others).await?);
        for _ in 0..FORGETTING_ROUNDS {
            self.settle(Ledger::is_unfinished, Approvals::Granted, "never finished").await?;
            if !self.forget_uncaught_failures().await? {
                break;
            }
        }
        self.correct_items().await?;
        self.finish(&repaired).await?;
        self.cover(&before);
        // Now that the courier works, any refunded parcel that this reaches is shipped.
        self.admin.jobs(failed_jobs()).retry_downstream().await?;
        self.finish(&[]).await
    }

    async fn correct_items(&self) -> Result<(), Error> {
        for (root, id) in self.ledger(|ledger| ledger.roots()) {
            let has_failed = self.ledger(|ledger| ledger.state(root) == Some(JobState::Failed));
            let malformed = self.ledger(|ledger| ledger.programs[&root].malformed_item());
            let Some((item, name)) = malformed.filter(|_| has_failed) else { continue };
            self.ledger(|ledger| ledger.corrected.insert(item));
            self.admin.jobs(Selection::ids([id])).retry().from_step(&name).await?;
            self.stage.oracle.lock().workflows.cover("corrected items");
        }
        Ok(())
    }

    /// Drops needed failures too, so that the repair must restore them from their kept bodies.
    async fn prune_as_older_leader(&self) -> Result<(), Error> {
        self.admin.rotate(Ring::Queue).await?;
        let mut run = PruneRun::new(Prune::oldest(Ring::Queue, Floor::new(Span::ZERO)));
        self.stage.memory.with_world(|world| world.keep_bodies_of_failures(true));
        while let Ok(ControlFlow::Continue(next)) = self.admin.run(AsOlderLeader(run)).await? {
            run = next;
        }
        self.stage.memory.with_world(|world| world.keep_bodies_of_failures(false));
        self.stage.check_safety();
        Ok(())
    }

    /// Retries downstream of each root once. Returns the jobs that this must repair, also if they don't exist yet.
    async fn retry(&self, roots: Vec<(Id, JobId)>) -> Result<Vec<Id>, Error> {
        let mut repaired = Vec::new();
        self.stage.audit();
        for (root, id) in roots {
            let rows = self.stage.memory.with_world(|world| world.job_rows(|_| true));
            self.ledger(|ledger| {
                let graph = ledger.programs.keys().copied();
                let graph = Vec::from_iter(graph.filter(|job| ledger.root_of(*job) == root));
                for (_, found) in ledger.jobs.iter_mut().filter(|(job, _)| graph.contains(job)) {
                    found.is_pruned = rows.iter().all(|row| row.job != found.id);
                }
                let is_left = |job| ledger.jobs.contains_key(&job) && may_be_left(ledger, job);
                repaired.extend(graph.into_iter().filter(|job| !is_left(*job)));
            });
            let done = self.admin.jobs(Selection::ids([id])).retry_downstream().await?;
            self.stage.check_safety();
            let revived = done.line(Effect::Revived);
            self.stage.oracle.lock().note_program(root, &format!("is repaired. {revived}"));
        }
        Ok(repaired)
    }

    /// A root, and the jobs that its downstream retry would revive.
    async fn downstream(&self, root: JobId) -> Result<Vec<JobId>, Error> {
        let mut jobs = vec![root];
        let retry = self.admin.jobs(Selection::ids([root])).retry_downstream().on_note(|note| {
            if note.effect == Effect::Revived {
                jobs.push(note.job);
            }
        });
        retry.plan().await?;
        Ok(jobs)
    }

    /// Forgets failures that were stored only because a sibling went on. Returns whether there were any.
    async fn forget_uncaught_failures(&self) -> Result<bool, Error> {
        let mut has_retried = false;
        for (root, id) in self.ledger(|ledger| ledger.roots()) {
            let mut failures = self.admin.stored_failures(&self.downstream(id).await?).await?;
            self.ledger(|ledger| failures.retain(|failure| !ledger.is_caught(&failure.step)));
            // The newest job comes first, since its parent would otherwise see it fail again.
            let Some(of_job) = failures.chunk_by(|a, b| a.job == b.job).next_back() else {
                continue;
            };
            let steps = of_job.iter().map(|failure| &failure.step);
            let done = self.admin.retry_forgetting(of_job[0].job, steps).downstream().await?;
            has_retried = true;
            let mut oracle = self.stage.oracle.lock();
            oracle.workflows.cover("forgotten failures");
            oracle.note_program(root, &format!("is repaired: {done:?}"));
        }
        Ok(has_retried)
    }

    /// Counts what the repair has made of the jobs.
    fn cover(&self, before: &BTreeMap<Id, Found>) {
        let mut oracle = self.stage.oracle.lock();
        for (&job, found) in before {
            let ledger = &oracle.programs;
            let spawner =
                ledger.attached_to(job).filter(|spawner| ledger.jobs[spawner].was_cancelled);
            let is_pruned = ledger.jobs[&job].is_pruned;
            let what = match (found.state, ledger.programs[&job].origin) {
                _ if ledger.is_unsuccessful(job) => "jobs that stay unsuccessful",
                (JobState::Completed, _) => "jobs that need no repair",
                (JobState::Failed, _) if is_pruned => "repaired failures that were pruned",
                (JobState::Cancelled, _) if is_pruned => "repaired jobs that were pruned",
                (JobState::Cancelled, _) if spawner.is_some() => "repaired cancelled children",
                (_, Some(origin)) if origin.spawn != job => "repaired members",
                (_, Some(_)) => "repaired children",
                (_, None) => "repaired jobs",
            };
            oracle.workflows.cover(what);
            if spawner.is_some() && found.was_cancelled {
                oracle.workflows.cover("children of cancelled jobs");
            }
        }
    }
}
