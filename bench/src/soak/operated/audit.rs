//! Judges the log of the soak of limits. The log bounds the time of each claim and change, and a violation is reported only
//! if no times within those bounds would explain it, so a slow machine causes none.

use std::collections::{BTreeMap, BTreeSet};

use super::{Between, Bounds, Line, Task};
use crate::soak::clock::At;

/// One run of a handler.
#[derive(Clone, Copy)]
struct Run {
    job: i64,
    task: Task,
    /// The earliest time of its claim.
    claimed: At,
    started: At,
    /// Equals `started` if its worker was killed.
    stopped: At,
    /// When its job last joined the queue.
    arrived: Between,
}

/// The limits of the queue or of each tenant, with the time of the call that set them, in order.
type Settings = Vec<(Between, Bounds)>;

#[derive(Default)]
struct Audit {
    /// By start.
    runs: Vec<Run>,
    violations: Vec<String>,
    at_limit: usize,
}

/// Returns the violations, and what the log has put to the test.
pub(super) fn judge(lines: &[Line]) -> (Vec<String>, String) {
    let mut audit = Audit::default();
    audit.read(lines);
    let (mut of_queue, mut of_tenants) = (Settings::new(), Settings::new());
    for line in lines {
        if let Line::Limited { queue, each_tenant, when } = *line {
            of_queue.push((when, queue));
            of_tenants.push((when, each_tenant));
        } else if let Line::Paused { tenant, when } = *line {
            audit.check_pause(tenant, when);
        }
    }
    audit.check_order();
    let tenants = BTreeSet::from_iter(audit.runs.iter().map(|run| Some(run.task.tenant)));
    for tenant in tenants.into_iter().chain([None]) {
        let (runs, settings) = (audit.of(tenant), tenant.map_or(&of_queue, |_| &of_tenants));
        audit.check_concurrency(tenant, &runs, settings);
        audit.check_rates(tenant, &runs, settings);
    }
    let Audit { runs, violations, at_limit } = audit;
    let gap = runs.windows(2).filter_map(|pair| pair[0].started.before(pair[1].started)).max();
    let cancelled = lines.iter().filter(|line| matches!(line, Line::Cancelled { .. })).count();
    let coverage = format!(
        "{} attempts, {at_limit} starts at a concurrency limit, {} of killed workers, {cancelled} cancellations, \
         {} settings; at most {:.1?} between two starts",
        runs.len(),
        runs.iter().filter(|run| run.stopped == run.started).count(),
        of_queue.len(),
        gap.unwrap_or_default(),
    );
    (violations, coverage)
}

fn scope(tenant: Option<u64>) -> String {
    tenant.map_or_else(|| "the queue".to_owned(), |tenant| format!("tenant {tenant}"))
}

impl Audit {
    /// Collects the runs. Each arrival must be followed by a run or a cancellation, and a cancellation by no run.
    fn read(&mut self, lines: &[Line]) {
        let (mut arrivals, mut stops) = (BTreeMap::new(), BTreeMap::new());
        for line in lines {
            if let Line::Arrived { job, when } = *line {
                arrivals.insert((job, when.0), when);
            } else if let Line::Stopped { job, started, at } = *line {
                stops.insert((job, started), at);
            }
        }
        let last =
            |job, at| arrivals.range((job, At(0))..=(job, at)).next_back().map(|(_, of)| *of);
        let (mut waiting, mut cancelled) =
            (BTreeSet::from_iter(arrivals.keys().copied()), BTreeMap::new());
        for line in lines {
            if let Line::Started { job, task, when: Between(claimed, started) } = *line {
                let Some(arrived) = last(job, started) else {
                    self.violations.push(format!("{started} job {job} was never enqueued"));
                    continue;
                };
                let stopped = stops.get(&(job, started)).copied().unwrap_or(started);
                waiting.remove(&(job, arrived.0));
                self.runs.push(Run { job, task, claimed, started, stopped, arrived });
            } else if let Line::Cancelled { job, when } = *line
                && let Some(arrived) = last(job, when.1)
            {
                waiting.remove(&(job, arrived.0));
                cancelled.insert((job, arrived.0), when.1);
            }
        }
        self.runs.sort_by_key(|run| run.started);
        for Run { job, started, arrived, .. } in &self.runs {
            if cancelled.get(&(*job, arrived.0)).is_some_and(|at| at < started) {
                self.violations.push(format!("{started} job {job} started after its cancellation"));
            }
        }
        self.violations.extend(
            waiting.iter().map(|(job, at)| format!("{at} job {job} arrived and never ran")),
        );
    }

    fn of(&self, tenant: Option<u64>) -> Vec<Run> {
        let is_of = |run: &&Run| tenant.is_none_or(|tenant| tenant == run.task.tenant);
        self.runs.iter().filter(is_of).copied().collect()
    }

    fn check_pause(&mut self, tenant: Option<u64>, Between(from, to): Between) {
        for Run { job, claimed, started, .. } in self.of(tenant) {
            if from < claimed && started < to {
                self.violations.push(format!(
                    "{started} job {job} started while {} was paused",
                    scope(tenant)
                ));
            }
        }
    }

    /// A key's runs do not overlap, and no job runs again or for the first time after one that arrived later.
    fn check_order(&mut self) {
        let mut keys: BTreeMap<_, (Run, Run)> = BTreeMap::new();
        for run @ Run { job, started, task, .. } in self.runs.iter().copied() {
            let Some(topic) = task.topic else { continue };
            let Some((previous, newest)) = keys.insert((task.tenant, topic), (run, run)) else {
                continue;
            };
            if previous.stopped > started {
                self.violations
                    .push(format!("{started} job {job} overlaps job {} of its key", previous.job));
            }
            if run.arrived.1 < newest.arrived.0 {
                self.violations.push(format!(
                    "{started} job {job} was overtaken by job {} of its key",
                    newest.job
                ));
            }
            if run.arrived.0 < newest.arrived.0 {
                keys.insert((task.tenant, topic), (run, newest));
            }
        }
    }

    /// The last claim of the handlers that run together saw all their attempts open.
    fn check_concurrency(&mut self, tenant: Option<u64>, runs: &[Run], settings: &Settings) {
        let mut running: Vec<Run> = Vec::new();
        for run @ Run { job, started, .. } in runs.iter().copied() {
            running.retain(|other| other.stopped > started);
            running.push(run);
            let claimed = running.iter().map(|run| run.claimed).max().unwrap_or(started);
            let first = settings.partition_point(|(set, _)| set.1 < claimed).saturating_sub(1);
            let possible = settings[first..].iter().take_while(|(set, _)| set.0 <= started);
            let limit = possible.map(|(_, bounds)| bounds.running as usize).max().unwrap_or(0);
            self.at_limit += usize::from(running.len() == limit);
            if running.len() > limit {
                let (count, scope) = (running.len(), scope(tenant));
                self.violations.push(format!("{started} job {job} is one of {count} running in {scope}, whose limit is {limit}"));
            }
        }
    }

    /// Checks each interval that lies within one setting.
    fn check_rates(&mut self, tenant: Option<u64>, runs: &[Run], settings: &Settings) {
        let ends = settings.iter().skip(1).map(|(set, _)| set.0).chain([At(i64::MAX)]);
        for (&(set, Bounds { rate, burst, .. }), end) in settings.iter().zip(ends) {
            let within =
                Vec::from_iter(runs.iter().filter(|run| set.1 < run.claimed && run.started < end));
            let excess = within.iter().find_map(|first| {
                let from = within.partition_point(|run| run.started < first.claimed);
                let later = within[from..].iter().filter(|run| run.claimed >= first.claimed);
                // An excess shows within a few bursts.
                (1..=20 * burst + 100).zip(later).find_map(|(count, last)| {
                    let seconds =
                        first.claimed.before(last.started).unwrap_or_default().as_secs_f64();
                    let is_excess =
                        f64::from(count) > f64::from(burst) + f64::from(rate) * seconds + 0.01;
                    is_excess.then_some((last.started, count, seconds))
                })
            });
            if let Some((at, count, seconds)) = excess {
                let scope = scope(tenant);
                self.violations.push(format!("{at} {scope} started {count} jobs in {seconds:.3} s, at {rate}/s with a burst of {burst}"));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ms(from: i64, to: i64) -> Between {
        Between(At(from * 1_000), At(to * 1_000))
    }

    fn limited(running: u32, rate: u32, at: i64) -> Vec<Line> {
        let queue = Bounds { running, rate, burst: 2 };
        let each_tenant = Bounds { running: 99, rate: 999, burst: 99 };
        vec![Line::Limited { queue, each_tenant, when: ms(at, at + 1) }]
    }

    fn arrived(job: i64, at: i64) -> Vec<Line> {
        vec![Line::Arrived { job, when: ms(at, at + 1) }]
    }

    /// A run whose claim began 2 ms before it.
    fn ran(job: i64, topic: Option<u64>, from: i64, to: i64) -> Vec<Line> {
        let (task, Between(started, at)) = (Task { tenant: 0, topic, ms: 0 }, ms(from, to));
        vec![
            Line::Started { job, task, when: ms(from - 2, from) },
            Line::Stopped { job, started, at },
        ]
    }

    /// Judges a log in which jobs 1 and 2 arrive one after the other, under a limit of 2.
    fn judged<const N: usize>(lines: [Vec<Line>; N]) -> String {
        let start = [limited(2, 1, 0), arrived(1, 2), arrived(2, 4)];
        judge(&[start.concat(), lines.concat()].concat()).0.join("\n")
    }

    #[test]
    fn a_key_is_judged_by_its_jobs_last_arrivals() {
        let run = |job, at: i64| ran(job, Some(0), at * 1_000, at * 1_000 + 10);
        assert_eq!(judged([run(1, 1), run(1, 2), run(2, 3)]), "");
        assert!(judged([run(1, 1), run(2, 2), run(1, 3)]).contains("job 1 was overtaken by job 2"));
        assert_eq!(judged([run(1, 1), run(2, 2), arrived(1, 2_500), run(1, 3)]), "");
        assert!(judged([ran(1, Some(0), 10, 2_000), run(2, 1)]).contains("job 2 overlaps job 1"));
    }

    #[test]
    fn a_limit_counts_once_it_is_certainly_in_force() {
        let both =
            |set_at| judged([limited(1, 1, set_at), ran(1, None, 10, 90), ran(2, None, 50, 90)]);
        assert!(both(40).contains("one of 2 running in the queue"));
        assert_eq!(both(48), "");
        let third =
            |at| judged([ran(1, None, 10, 11), ran(2, None, 12, 13), ran(1, None, at, at + 1)]);
        assert!(third(900).contains("started 3 jobs"));
        assert_eq!(third(1_010), "");
    }

    #[test]
    fn pauses_cancellations_and_lost_jobs_are_judged() {
        let paused = |tenant| vec![Line::Paused { tenant, when: ms(9, 99) }];
        let runs = || [ran(1, None, 10, 11), ran(2, None, 50, 51)].concat();
        assert!(
            judged([paused(None), runs()]).ends_with("job 2 started while the queue was paused")
        );
        assert_eq!(judged([paused(Some(1)), runs()]), "");
        let cancelled = || vec![Line::Cancelled { job: 2, when: ms(20, 30) }];
        assert!(judged([cancelled(), runs()]).contains("job 2 started after its cancellation"));
        assert_eq!(judged([cancelled(), ran(1, None, 10, 11)]), "");
        assert!(judged([ran(1, None, 10, 11)]).contains("job 2 arrived and never ran"));
    }
}
