//! Combines the deadlines of the command line, of a program's tasks and of a job.

use std::collections::BTreeMap;
use std::time::Duration;

use awa::Worker;
use awa::engine::Span;

use crate::options::Work;

const DEFAULT: Duration = Duration::from_secs(900);

pub(super) struct Deadlines {
    flag: Option<Duration>,
    job_max: Option<Duration>,
    /// The deadlines that the program declared in its handshake, by kind.
    pub(super) of_tasks: BTreeMap<String, Duration>,
}

impl Deadlines {
    pub(super) fn new(options: &Work) -> Self {
        Self {
            flag: options.deadline_s.map(Duration::from_secs),
            job_max: options.max_job_deadline.map(Duration::from_secs),
            of_tasks: BTreeMap::new(),
        }
    }

    /// The longest deadline that a job of this kind can ask for, and what sets it. Only flags cap it.
    fn cap(&self, kind: &str) -> Option<(Duration, &'static str)> {
        let of_kind = self.of_kind(kind);
        match self.job_max {
            Some(max) if max > of_kind.0 => Some((max, "--max-job-deadline")),
            Some(_) => Some(of_kind),
            None => self.flag.map(|_| of_kind),
        }
    }

    fn of_kind(&self, kind: &str) -> (Duration, &'static str) {
        match (self.flag, self.of_tasks.get(kind)) {
            (Some(flag), _) => (flag, "--deadline-s"),
            (None, Some(&own)) if own >= DEFAULT => (own, "the task's `deadline`"),
            (None, _) => (
                DEFAULT,
                "the default of --deadline-s, which the `deadline` of a job or a task replaces",
            ),
        }
    }

    /// The longest deadline that the worker knows of. Without a cap, a job can bring a longer one.
    pub(super) fn longest(&self) -> Duration {
        let of_kinds = self.of_tasks.keys().map(|kind| self.of_kind(kind).0);
        of_kinds.chain(self.job_max).fold(self.flag.unwrap_or(DEFAULT), Duration::max)
    }

    pub(super) fn configure(&self, worker: Worker) -> Worker {
        let mut worker = self.job_max.into_iter().fold(worker, Worker::max_job_deadline);
        if self.flag.is_some() {
            worker = worker.deadline(self.flag);
        }
        for (kind, &own) in &self.of_tasks {
            worker = worker.default_job_deadline(kind, own);
            if self.flag.is_some() {
                worker = worker.kind_deadline(kind, self.flag);
            }
        }
        worker
    }

    /// Names the limit that applies to a job, and its setting.
    pub(super) fn describe(&self, kind: &str, of_job: Option<Duration>) -> String {
        let of_task = self.of_tasks.get(kind).copied();
        let of_kind = self.of_kind(kind);
        let (limit, setting) = match (of_job.filter(|own| Some(*own) != of_task), of_task) {
            (Some(own), _) => {
                self.cap(kind).filter(|cap| own >= cap.0).unwrap_or((own, "the job's `deadline`"))
            }
            (None, Some(own)) if own < of_kind.0 => (own, "the task's `deadline`"),
            (None, _) => of_kind,
        };
        format!("{}, set by {setting}", Span::from(limit))
    }

    pub(super) fn warn_of_capped_tasks(&self) {
        for (kind, &own) in &self.of_tasks {
            let (cap, setting) = self.of_kind(kind);
            let [own, cap] = [own, cap].map(Span::from);
            if own > cap {
                tracing::warn!("{setting} cuts the deadline of {kind:?} from {own} to {cap}");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_setting_that_applies_is_named() {
        let s = Duration::from_secs;
        for (flag, of_task, of_job, limit, setting) in [
            (None, None, None, 900, "the default"),
            (None, None, Some(7200), 7200, "the job's"),
            (Some(900), None, Some(7200), 900, "--deadline-s"),
            (None, Some(7200), Some(7200), 7200, "the task's"),
            (None, Some(30), None, 30, "the task's"),
            (None, Some(30), Some(60), 60, "the job's"),
            (Some(900), Some(7200), Some(7200), 900, "--deadline-s"),
        ] {
            let of_tasks = of_task.map(|own| ("k".to_owned(), s(own))).into_iter().collect();
            let text = Deadlines { flag: flag.map(s), job_max: None, of_tasks }
                .describe("k", of_job.map(s));
            assert!(
                text.starts_with(&format!("{}, set by {setting}", Span::from(s(limit)))),
                "{text}"
            );
        }
    }
}
