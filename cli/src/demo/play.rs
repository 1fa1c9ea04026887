//! The demo's story: jobs complete and fail, their space is reclaimed, old failures expire, and
//! recent failures are retried. Each step is checked against results that ship with the jobs.

use std::collections::BTreeSet;
use std::process::ExitCode;
use std::sync::Arc;
use std::time::Duration;

use awa::{Client, Instant, Job, JobId, JobRow, JobState, QueueCounts, Selection};
use serde_json::json;

use super::audit::Auditor;
use super::ring::{Turned, turn_over, turn_over_by};
use super::scene::{QUEUES, Scene};
use super::shipped::{Expected, JOBS};
use super::work::{Version, run_jobs};
use crate::draw::thousands;
use crate::input::read_jobs;
use crate::output::{self, Failed};
use crate::wording::counted;

/// Size of the first of two batches, so that there are old and recent failures.
const FIRST_BATCH: usize = 1_500;
/// Pause between the batches on the database's clock: longer than [`turn_over_by`] reaches back.
const PAUSE_US: i64 = 2_500_000;
/// A retention floor that keeps every failure of the demo.
const LONG_FLOOR: Duration = Duration::from_secs(3600);
/// Passes over the ring before any failure expires.
const PASSES: usize = 3;
/// Number of failed jobs whose args are compared before and after these passes.
const SAMPLE: usize = 5;
/// The queue whose failed jobs are retried.
const RETRIED_QUEUE: &str = "mail";

pub(crate) async fn play(
    keep: bool,
    as_json: bool,
    url: Option<String>,
) -> Result<ExitCode, Failed> {
    let script = Script::read()?;
    let mut scene = Scene::set(as_json, url, keep).await?;
    let played = steps(&mut scene, &script).await;
    let (held, failed) = (scene.held, scene.failed_expectations().to_vec());
    if let (Ok(story), true) = (&played, as_json) {
        let story = json!({ "held": held, "failed": failed, "story": story });
        output::write_line(&story.to_string())
            .map_err(|error| Failed::other("write the result", error))?;
    }
    scene.strike(keep).await?;
    played?;
    Ok(if failed.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

/// The jobs that ship with the demo, and their expected results.
struct Script {
    expected: Expected,
    /// Each job, and whether it is meant to fail.
    jobs: Vec<(Job, bool)>,
}

impl Script {
    fn read() -> Result<Self, Failed> {
        let expected = Expected::shipped().map_err(|e| Failed::other("read EXPECTED.json", e))?;
        let lines = read_jobs(JOBS.as_bytes()).map_err(|e| Failed::other("read jobs.ndjson", e))?;
        let failing: BTreeSet<_> = expected.failing_lines.values().flatten().copied().collect();
        let mut jobs = Vec::with_capacity(lines.len());
        for line in lines {
            let fails = failing.contains(&line.line);
            jobs.push((line.into_job(Job::DEFAULT_QUEUE)?, fails));
        }
        Ok(Self { expected, jobs })
    }
}

/// The ids of the jobs that are meant to fail.
struct Planned {
    old: BTreeSet<JobId>,
    recent: BTreeSet<JobId>,
    /// A time after every old failure and before every recent one.
    recent_since: Instant,
}

impl Planned {
    fn all(&self) -> BTreeSet<JobId> {
        &self.old | &self.recent
    }
}

async fn steps(scene: &mut Scene, script: &Script) -> Result<serde_json::Value, Failed> {
    for queue in QUEUES {
        scene.client.declare_queue(queue, 1).await?;
    }
    let auditor = Auditor::start(&scene.client);
    let planned = work(scene, script).await?;
    let carried = reclaim(scene, &planned).await?;
    let expired = expire(scene, &planned).await?;
    let retried = retry(scene).await?;
    let audit = auditor.stop().await?;

    scene.heading("Summary", "Queue counts include the jobs whose rows have been removed.");
    let counts = scene.counts().await?;
    scene.show_counts(&counts);
    let total = script.jobs.len() as i64;
    // H36: every job is in exactly one count.
    scene.expect("jobs accounted for", total, counts.iter().map(QueueCounts::total).sum());
    scene.expect("readings in which a queue's total decreased", 0, audit.wrong);
    let (passed, failed) = (scene.held, scene.failed_expectations().len());
    scene.conclude(&if failed == 0 {
        format!(
            "All {passed} checks passed: every one of the {} jobs is accounted for. A background \
             task read the counts {} during the run, and no total ever decreased.",
            thousands(total),
            counted(audit.readings, "time")
        )
    } else {
        format!("{failed} of {} checks FAILED: see above.", passed + failed)
    });
    Ok(json!({
        "jobs": total,
        "failed": script.expected.fail,
        "carried_rows": carried + expired.carried,
        "dropped_past_floor": expired.dropped,
        "retried": retried,
        "count_readings": audit.readings,
    }))
}

/// Runs the jobs in two batches with a pause between them.
async fn work(scene: &mut Scene, script: &Script) -> Result<Planned, Failed> {
    let introduction = format!(
        "{} jobs in {} queues hash texts, parse documents and render templates. {} of them have \
         bad input and are meant to fail (AWA_LOG=warn logs each failure).",
        thousands(script.expected.jobs),
        QUEUES.len(),
        thousands(script.expected.fail)
    );
    scene.heading("Step 1 of 4: Run jobs", &introduction);
    let (first, second) = script.jobs.split_at(FIRST_BATCH);
    let old = work_batch(scene, first).await?;
    scene.tell("Pausing, so that these failures are older than the next batch's.");
    pause(&scene.client).await?;
    let recent_since = scene.client.database_time().await?;
    let recent = work_batch(scene, second).await?;
    let planned = Planned { old, recent, recent_since };

    for (queue, counts) in QUEUES.iter().zip(scene.counts().await?) {
        let share = script.expected.queues.get(*queue).copied().unwrap_or_default();
        let (jobs, failed) = (share.jobs as i64, share.fail as i64);
        scene.expect(&format!("jobs in {queue}"), jobs, counts.total());
        scene.expect(&format!("failed jobs in {queue}"), failed, counts.failed);
        scene.expect(&format!("completed jobs in {queue}"), jobs - failed, counts.completed);
    }
    let failed = expect_failed(scene, &planned.all()).await?;
    if let Some(JobRow { job, last_error: Some(error), .. }) = failed.iter().min_by_key(|r| r.job) {
        scene.tell(&format!("Each failed job keeps its args and its error. Job {job}:\n{error}"));
    }
    Ok(planned)
}

/// Enqueues and runs a batch. Returns the ids of its jobs that are meant to fail.
async fn work_batch(scene: &Scene, jobs: &[(Job, bool)]) -> Result<BTreeSet<JobId>, Failed> {
    let mut planned = BTreeSet::new();
    for chunk in jobs.chunks(500) {
        let ids = scene.client.enqueue_many(chunk.iter().map(|(job, _)| job.clone())).await?;
        planned.extend(ids.into_iter().zip(chunk).filter_map(|(id, job)| job.1.then_some(id)));
    }
    scene.tell(&format!("Enqueued {}.", counted(jobs.len() as i64, "job")));
    let version = Version::Strict { planned: Arc::new(planned.clone()) };
    let stats = run_jobs(scene, &version, jobs.len()).await?;
    scene.tell(&format!(
        "A worker ran them: {} completed, {} failed.",
        thousands(stats.completed),
        thousands(stats.failed)
    ));
    Ok(planned)
}

/// Waits until the database's clock has advanced by [`PAUSE_US`].
async fn pause(client: &Client) -> Result<(), Failed> {
    let start = client.database_time().await?;
    loop {
        let left = PAUSE_US - client.database_time().await?.since(start).us();
        if left <= 0 {
            return Ok(());
        }
        tokio::time::sleep(Duration::from_micros(left.unsigned_abs())).await;
    }
}

/// Reuses the whole ring several times, which must leave every failed job intact. Returns the
/// number of rows carried.
async fn reclaim(scene: &mut Scene, planned: &Planned) -> Result<i64, Failed> {
    scene.heading(
        "Step 2 of 4: Reclaim space",
        "Awa appends jobs to a ring of table partitions, called slots, and empties old slots with \
         TRUNCATE, which leaves nothing to vacuum. Failed jobs are first copied to the open slot, \
         so they can still be retried however often the ring is reused.",
    );
    let failures = planned.all();
    let mut sample = Vec::new();
    for &job in failures.iter().take(SAMPLE) {
        sample.push((job, scene.client.load(job).await?.and_then(|row| row.args)));
    }
    scene.expect("sampled jobs with args", SAMPLE, sample.iter().filter(|s| s.1.is_some()).count());
    let mut carried = 0;
    for pass in 1..=PASSES {
        let turned = turn_over(&scene.client, LONG_FLOOR).await?;
        carried += turned.carried;
        scene.tell(&format!(
            "Pass {pass}: emptied {}, removed {}, kept {}.",
            counted(turned.pruned as i64, "slot"),
            counted(turned.other, "job"),
            counted(turned.carried, "failed job")
        ));
        scene.expect("failed jobs kept in a pass", failures.len() as i64, turned.carried);
        scene.expect("failed jobs removed in a pass", 0, turned.dropped);
    }
    scene.show_ring(LONG_FLOOR).await?;
    expect_failed(scene, &failures).await?;
    for (job, args) in sample {
        let found = scene.client.load(job).await?.map(|row| (row.state, row.args));
        scene.expect(
            &format!("state and args of job {job}"),
            Some((JobState::Failed, args)),
            found,
        );
    }
    Ok(carried)
}

/// Prunes with a floor that only the recent failures are within.
async fn expire(scene: &mut Scene, planned: &Planned) -> Result<Turned, Failed> {
    scene.heading(
        "Step 3 of 4: Expire old failures",
        "Failed jobs are kept for a retention period. The demo shortens it to a few seconds, so \
         the first batch's failures expire. They are removed, but the queues' counts still include them.",
    );
    let turned = turn_over_by(&scene.client, planned.recent_since).await?;
    scene.tell(&format!(
        "Pass {}: removed {}, kept {}.",
        PASSES + 1,
        counted(turned.dropped, "expired failure"),
        counted(turned.carried, "recent failure")
    ));
    let (old, recent) = (planned.old.len() as i64, planned.recent.len() as i64);
    scene.expect("recent failures kept", recent, turned.carried);
    scene.expect("old failures removed", old, turned.dropped);
    let expired: i64 = scene.counts().await?.iter().map(|counts| counts.pruned_failed).sum();
    scene.expect("failures counted as expired", old, expired);
    expect_failed(scene, &planned.recent).await?;
    Ok(turned)
}

/// Retries one queue's failed jobs with fixed handlers. Returns the number of retried jobs.
async fn retry(scene: &mut Scene) -> Result<i64, Failed> {
    let introduction = format!(
        "The handlers now accept the bad input. The demo retries one queue's failed jobs, as \
         `awa retry --queue {RETRIED_QUEUE}` would."
    );
    scene.heading("Step 4 of 4: Retry after a fix", &introduction);
    let before = scene.client.counts(RETRIED_QUEUE).await?;
    let done = scene.client.jobs(Selection::all().queue(RETRIED_QUEUE)).retry().await?;
    let retried = done.changed().cast_signed();
    scene.tell(&format!(
        "Retried {} in {RETRIED_QUEUE}; {} had already expired.",
        counted(retried, "failed job"),
        thousands(before.pruned_failed)
    ));
    scene.expect("jobs retried", before.failed, retried);
    scene.expect(
        "failures reported as expired",
        Some(before.pruned_failed),
        done.pruned_failed_count().map(u64::cast_signed),
    );
    let stats = run_jobs(scene, &Version::Fixed, done.changed() as usize).await?;
    scene.tell(&format!(
        "A worker ran them: {} completed, {} failed.",
        thousands(stats.completed),
        thousands(stats.failed)
    ));
    let after = scene.client.counts(RETRIED_QUEUE).await?;
    scene.expect("failed jobs after the retry", 0, after.failed);
    scene.expect("completed jobs after the retry", before.completed + retried, after.completed);
    Ok(retried)
}

/// Checks that exactly the `expected` jobs are stored as failed. Returns the failed jobs.
async fn expect_failed(
    scene: &mut Scene,
    expected: &BTreeSet<JobId>,
) -> Result<Vec<JobRow>, Failed> {
    // One more than expected, so that an extra failure shows.
    let limit = u16::try_from(expected.len() + 1).map_err(|e| Failed::other("list failures", e))?;
    let rows = scene.client.jobs(Selection::all().state(JobState::Failed)).list(limit).await?;
    let rows: Result<Vec<_>, _> = rows.into_iter().map(|job| job.map(|job| job.row)).collect();
    let rows = rows.map_err(|unreadable| Failed::other("list failures", unreadable))?;
    let found: BTreeSet<_> = rows.iter().map(|row| row.job).collect();
    scene.expect("jobs with an unexpected outcome", BTreeSet::new(), &found ^ expected);
    Ok(rows)
}
