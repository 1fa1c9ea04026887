//! What a registration keeps of its job's args, so that an erasure finds it after a prune.

use std::sync::Arc;

use awa_core::ops::ERASED_ERROR;
use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::{ContentFilter, JobFilter, JobId, JobState, LaneId, ListFilter, QueueName, Receipt};

use crate::World;
use crate::job::ready_of;
use crate::json::{has_arg, has_tag, printed};
use crate::lock::SessionId;
use crate::rows::{Body, Done, Link, PromiseRow};
use crate::table::View;

impl World {
    /// Replaces the terms of a job, if it is registered. Unlike those of PostgreSQL, they cover args of any size.
    pub(crate) fn put_terms(&mut self, s: SessionId, job: JobId, terms: (LaneId, Arc<Body>)) {
        if let Some(row) = self.promise(&self.view(s), job, "") {
            self.put_promise(s, PromiseRow { terms: Some(terms), ..row });
        }
    }

    fn lacks_terms(&self, view: &View, job: JobId) -> bool {
        self.promise(view, job, "").is_some_and(|row| row.terms.is_none())
    }

    pub(crate) fn store_terms_of(&mut self, s: SessionId, receipt: &Receipt) {
        let view = self.view(s);
        if !self.lacks_terms(&view, receipt.job) {
            return;
        }
        let Some((claim, taken)) = self.claim_of(&view, receipt.claim_slot, receipt.id()) else {
            return;
        };
        let bodies = self.bodies(&view);
        if let Some(ready) = ready_of(&bodies, claim.ready, claim.lane, taken.seq) {
            let terms = (claim.lane, Arc::clone(&ready.body));
            self.put_terms(s, receipt.job, terms);
        }
    }

    pub(super) fn store_terms_of_ended(&mut self, s: SessionId, done: &Done) {
        let view = self.view(s);
        if !self.lacks_terms(&view, done.job) {
            return;
        }
        let bodies = self.bodies(&view);
        let ready = ready_of(&bodies, done.at, done.lane, done.seq).map(|row| &row.body);
        if let Some(body) = done.body.as_ref().or(ready).cloned() {
            self.put_terms(s, done.job, (done.lane, body));
        }
    }

    /// The pruned jobs without a kept body whose terms match, or else cannot tell, in any range of ids.
    pub(crate) fn match_terms(
        &self,
        view: &View,
        filter: &ListFilter,
        content: &ContentFilter,
        undecided: bool,
    ) -> Vec<JobId> {
        let unknowable = [
            &filter.jobs.error,
            &content.key,
            &content.group,
            &content.reason,
            &content.try_error,
            &content.own_error,
        ];
        if unknowable.iter().any(|it| it.is_some())
            || filter.key.is_some()
            || content.word.is_some()
            || !content.hidden_kinds.is_empty()
        {
            return Vec::new();
        }
        let needs_terms = filter.jobs.queue.is_some()
            || filter.jobs.kind.is_some()
            || content.tag.is_some()
            || !content.exact_args.is_empty();
        let is_wanted = |row: &PromiseRow| match &row.terms {
            Some(terms) => !undecided && self.fits_terms(view, terms, filter, content),
            None => undecided == needs_terms && self.holds_values(view, row),
        };
        let rows = self.tables.promises.seen(view).filter(|row| {
            let job = row.promise.job;
            row.body.is_none()
                && row.kept_body.is_none()
                && has_ended_as(row, filter)
                && is_wanted(row)
                && content.args.as_ref().is_none_or(|text| self.has_stored(view, job, text))
                && self.places_of(view, &|other| other == job).is_empty()
        });
        rows.map(|row| row.promise.job).collect()
    }

    fn fits_terms(
        &self,
        view: &View,
        (lane, body): &(LaneId, Arc<Body>),
        filter: &ListFilter,
        content: &ContentFilter,
    ) -> bool {
        let args = printed(&body.args);
        let is_tagged = |tag: &str| body.payload.as_ref().is_some_and(|it| has_tag(it, tag));
        let is_in = |queue: &QueueName| {
            self.tables.lanes.seen(view).any(|row| row.lane == *lane && row.queue == *queue)
        };
        filter.jobs.queue.as_ref().is_none_or(is_in)
            && filter.jobs.kind.as_ref().is_none_or(|kind| kind.as_str() == body.kind)
            && content.exact_args.iter().all(|arg| has_arg(&args, arg))
            && content.tag.as_deref().is_none_or(is_tagged)
    }

    /// Whether this is the registration of a job that has a value that no scrub has emptied.
    fn holds_values(&self, view: &View, own: &PromiseRow) -> bool {
        let is_unscrubbed = |row: &PromiseRow| {
            row.promise.job == own.promise.job
                && !row.promise.name.starts_with("erased:")
                && row.promise.value.as_ref().is_some_and(|it| it.trim_matches('"') != ERASED_ERROR)
        };
        own.promise.kind == PromiseKind::Job && self.tables.promises.seen(view).any(is_unscrubbed)
    }

    /// Whether a value, a message or the hook of the job contains the text.
    fn has_stored(&self, view: &View, job: JobId, text: &str) -> bool {
        let in_row = |row: &PromiseRow| {
            let messages = row.inbox.messages.iter().map(|message| &message.value);
            row.promise.value.iter().chain(messages).any(|value| value.contains(text))
        };
        let in_hook = |link: &Link| match link {
            Link::Hook { job: owner, body, .. } => {
                *owner == job && printed(&body.args).contains(text)
            }
            Link::Need { .. } | Link::Watch(_) | Link::WakeUp(..) => false,
        };
        self.tables.promises.seen(view).filter(|row| row.promise.job == job).any(in_row)
            || self.tables.links.seen(view).any(in_hook)
    }
}

/// An untracked job that has failed has no outcome until the sweep reviews it.
fn has_ended_as(row: &PromiseRow, filter: &ListFilter) -> bool {
    let state = match row.promise.outcome {
        Some(PromiseOutcome::Completed) => JobState::Completed,
        Some(PromiseOutcome::Cancelled) => JobState::Cancelled,
        _ => JobState::Failed,
    };
    let JobFilter { since, until, .. } = filter.jobs;
    let is_after = |since| row.settled_at.is_some_and(|at| since <= at);
    let is_before = |until| row.settled_at.is_some_and(|at| at <= until);
    state == filter.state && since.is_none_or(is_after) && until.is_none_or(is_before)
}
