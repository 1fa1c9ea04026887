//! Whether a job that did not succeed may have had an effect.

use std::collections::BTreeSet;

use awa_core::ops::TryPart;
use awa_core::promise::{Promise, PromiseKind, PromiseOutcome};
use awa_core::{JobId, doubt};

use crate::World;
use crate::json::{errors, member_text, path_text, quoted};
use crate::lock::SessionId;
use crate::rows::{Link, PromiseRow};
use crate::table::View;

fn has_doubtful_attempt(payload: &str) -> bool {
    ["doubt", "deaths"].iter().any(|name| member_text(payload, name).is_some())
        || errors(payload).iter().any(|error| doubt::is_doubtful(error))
}

fn error_of(job: &Promise) -> Option<String> {
    path_text(job.value.as_ref()?, &[])
}

impl World {
    fn has_step_in_doubt(&self, view: &View, job: JobId) -> bool {
        let has_failed = |start: &str| {
            let end = self.promise(view, job, &format!("{}end", start.strip_suffix("start")?))?;
            member_text(&end.promise.value?, "failed")
        };
        self.entries(view, job).iter().map(|row| &row.promise).any(|entry| {
            let is_try = TryPart::of(&entry.name) == Some(TryPart::Start);
            (doubt::cause(&entry.name).is_some() || is_try && has_failed(&entry.name).is_none())
                && self.promise(view, job, entry.step_name()).is_none()
        })
    }

    pub(super) fn keep_doubt(&mut self, s: SessionId, job: JobId, payload: Option<&str>) {
        let view = self.view(s);
        let is_in_doubt =
            payload.is_some_and(has_doubtful_attempt) || self.has_step_in_doubt(&view, job);
        let row = self.promise(&view, job, "");
        if let Some(row) = row.filter(|row| row.is_in_doubt != is_in_doubt) {
            self.put_promise(s, PromiseRow { is_in_doubt, ..row });
        }
    }

    /// The children or members.
    fn parts(&self, view: &View, of: &Promise) -> Vec<PromiseRow> {
        let part = |link: &Link| match link {
            Link::Need { job, on, child, .. }
                if *job == of.job && (child.is_some() || of.kind == PromiseKind::Batch) =>
            {
                self.promise(view, *on, "")
            }
            _ => None,
        };
        self.tables.links.seen(view).filter_map(part).collect()
    }

    fn has_unseen_success(&self, view: &View, job: &Promise) -> bool {
        let entries = self.entries(view, job.job);
        let is_unseen = |child: &Promise| {
            let mut waits = entries.iter().filter(|row| row.promise.kind == PromiseKind::Wait);
            (child.outcome == Some(PromiseOutcome::Completed) || child.kind == PromiseKind::Batch)
                && !waits
                    .any(|it| (it.awaited, it.promise.outcome) == (Some(child.job), child.outcome))
        };
        job.kind == PromiseKind::Job
            && self.parts(view, job).iter().any(|it| is_unseen(&it.promise))
    }

    fn unsuccessful_parts(&self, view: &View, of: &Promise) -> Vec<PromiseRow> {
        let parts = self.parts(view, of).into_iter();
        parts.filter(|row| row.promise.outcome != Some(PromiseOutcome::Completed)).collect()
    }

    fn is_tree_in_doubt(&self, view: &View, root: &PromiseRow) -> bool {
        let mut seen = BTreeSet::new();
        let mut rest = vec![root.clone()];
        while let Some(PromiseRow { promise, is_in_doubt, .. }) = rest.pop() {
            if is_in_doubt
                || promise.outcome != Some(PromiseOutcome::Failed)
                || self.has_unseen_success(view, &promise)
            {
                return true;
            }
            if seen.insert(promise.job) {
                rest.extend(self.unsuccessful_parts(view, &promise));
            }
        }
        false
    }

    /// The value of the job's entry with this name, if it is a verdict.
    pub(super) fn verdict(&self, view: &View, job: JobId, name: &str) -> Option<String> {
        let (wait, _) = name.split_once('\t')?;
        let awaited = self.promise(view, job, wait).and_then(|wait| wait.awaited);
        let awaited = awaited.and_then(|job| self.promise(view, job, ""));
        if name == doubt::verdict(wait).name {
            return Some(awaited.is_none_or(|row| self.is_tree_in_doubt(view, &row)).to_string());
        }
        (name == doubt::verdicts(wait).name).then(|| {
            let batch = awaited.filter(|row| row.promise.kind == PromiseKind::Batch);
            let members = batch.map(|row| self.unsuccessful_parts(view, &row.promise));
            self.verdicts(view, &members.unwrap_or_default())
        })
    }

    fn verdicts(&self, view: &View, members: &[PromiseRow]) -> String {
        let json = |text: Option<&str>| text.map_or_else(|| "null".to_owned(), quoted);
        let verdicts = members.iter().map(|row| {
            let share = doubt::VERDICT_CHARS_MAX / members.len();
            let error = error_of(&row.promise).map(|it| String::from_iter(it.chars().take(share)));
            format!(
                "[{}, {}, {}, {}]",
                row.promise.job,
                self.is_tree_in_doubt(view, row),
                json(row.promise.outcome.map(PromiseOutcome::as_str)),
                json(error.as_deref())
            )
        });
        format!("[{}]", Vec::from_iter(verdicts).join(", "))
    }
}
