//! Children, and the needs that relate jobs.

use awa_core::graph::{Abandoned, Bond, Need, Node, Waited};
use awa_core::limits::CHILD_GRACE;
use awa_core::promise::{Promise, PromiseKind, PromiseOutcome};
use awa_core::{Asked, Instant, JobId, JobState, Reply, RequestId};

use super::repair::{is_failure, last_step};
use crate::json::{Json, quoted};
use crate::lock::{Key, Mode, SessionId};
use crate::rows::{Link, PromiseRow};
use crate::table::View;
use crate::{Done, Stop, World};

/// A job's latest pending request of each kind.
struct LastRequests {
    cancel: Option<RequestId>,
    retry: Option<RequestId>,
}

impl World {
    pub(crate) fn adopt_child(
        &mut self,
        s: SessionId,
        (parent, step): (JobId, &str),
        child: JobId,
        bond: Bond,
    ) -> Done<Reply> {
        self.locks.take(s, Key::Registration(child), Mode::Share).map_err(Stop::Waits)?;
        if let Some(row) = self.promise(&self.view(s), parent, step) {
            self.put_promise(s, PromiseRow { awaited: Some(child), ..row });
        }
        let view = self.view(s);
        let is_it = |link: &Link| matches!(link, Link::Need { job, on, .. } if (*job, *on) == (parent, child));
        if self.promise(&view, child, "").is_some() && !self.tables.links.seen(&view).any(is_it) {
            self.link(s, Link::Need { job: parent, on: child, gates: false, child: Some(bond) });
        }
        Ok(Reply::Executed)
    }

    pub(super) fn detach(&mut self, s: SessionId, parent: JobId, on: JobId) {
        let (by, view) = (self.xid(s), self.view(s));
        let need = |bond| Link::Need { job: parent, on, gates: false, child: Some(bond) };
        if !self.tables.links.take(&view, by, |link| *link == need(Bond::Attached)).is_empty() {
            self.link(s, need(Bond::Detached));
        }
    }

    /// Whether a batch is the attached child of a job that was cancelled.
    pub(super) fn is_orphaned(&self, view: &View, batch: JobId) -> bool {
        let is_cancelled = |job| {
            self.promise(view, job, "")
                .is_some_and(|row| row.promise.outcome == Some(PromiseOutcome::Cancelled))
        };
        self.tables.links.seen(view).any(|link| {
            matches!(link, Link::Need { job, on, child: Some(Bond::Attached), .. } if *on == batch && is_cancelled(*job))
        })
    }

    /// Each of these jobs with each of its attached children.
    fn attached_children(&self, view: &View, parents: &[JobId]) -> Vec<(JobId, Promise)> {
        let children = self.tables.links.seen(view).filter_map(|link| match link {
            Link::Need { job, on, child: Some(Bond::Attached), .. } if parents.contains(job) => {
                Some((*job, self.promise(view, *on, "")?.promise))
            }
            _ => None,
        });
        children.collect()
    }

    /// Waits for the members that are being added to the attached batches of these jobs.
    pub(super) fn lock_child_batches(&mut self, s: SessionId, parents: &[JobId]) -> Done<()> {
        for (_, child) in self.attached_children(&self.view(s), parents) {
            if child.kind == PromiseKind::Batch {
                self.lock(s, Key::Promise(child.job, String::new()))?;
            }
        }
        Ok(())
    }

    /// Requests the cancellation of the attached children of these jobs, or of their members.
    pub(crate) fn cancel_children(&mut self, s: SessionId, parents: &[JobId]) {
        let view = self.view(s);
        let mut jobs = Vec::new();
        let has_not_completed = |job: &JobId| {
            self.node(&view, *job).is_some_and(|it| it.outcome != Some(PromiseOutcome::Completed))
        };
        let parents = Vec::from_iter(parents.iter().copied().filter(has_not_completed));
        let has_retries = self.tables.requests.seen(&view).any(|it| it.asked == Asked::Retry);
        for (parent, child) in self.attached_children(&view, &parents) {
            let above = self.last_requests(&view, parent);
            let is_batch = child.kind == PromiseKind::Batch;
            for child in if is_batch { self.parents(&view, child.job) } else { vec![child] } {
                let own = self.last_requests(&view, child.job);
                let is_retried = own.retry > own.cancel;
                let may_be_revived = is_retried || above.cancel.is_none() && has_retries;
                let will_run =
                    child.outcome.is_none() || is_failure(child.outcome) && may_be_revived;
                let is_spared = above.cancel.is_some()
                    && above.retry.min(own.retry) > above.cancel
                    && is_retried;
                jobs.extend((will_run && !is_spared).then_some(child.job));
            }
        }
        jobs.sort();
        let cancel = |job| (job, Asked::Cancel { grace: CHILD_GRACE });
        self.pass_on(s, &Vec::from_iter(jobs.into_iter().map(cancel)));
    }

    fn last_requests(&self, view: &View, job: JobId) -> LastRequests {
        let last = |is_retry: bool| {
            let requests = self.tables.requests.seen(view);
            let alike =
                requests.filter(|it| it.job == job && (it.asked == Asked::Retry) == is_retry);
            alike.map(|request| request.id).max()
        };
        LastRequests { cancel: last(false), retry: last(true) }
    }

    /// Whether a job that the root may have abandoned is pending or can be retried. `of` is `depth` levels below the root.
    pub(super) fn has_open_descendant(&self, view: &View, of: JobId, depth: u8) -> bool {
        const DEPTH_MAX: u8 = 10;
        let is_batch = self.node(view, of).is_some_and(|node| node.kind == PromiseKind::Batch);
        let is_below = |child: Option<Bond>| match depth {
            0 => child.is_some(),
            1..DEPTH_MAX => is_batch || child == Some(Bond::Attached),
            _ => false,
        };
        let below = self.tables.links.seen(view).filter_map(|link| match *link {
            Link::Need { job, on, child, .. } if job == of && is_below(child) => {
                self.node(view, on)
            }
            _ => None,
        });
        below.filter(|node| node.outcome != Some(PromiseOutcome::Completed)).any(|node| {
            node.outcome.is_none()
                || self
                    .tables
                    .done
                    .seen(view)
                    .any(|d| d.job == node.id && d.state != JobState::Completed)
                || self.has_open_descendant(view, node.id, depth + 1)
        })
    }

    pub(crate) fn node(&self, view: &View, id: JobId) -> Option<Node> {
        let row = self.promise(view, id, "")?;
        let mut node = Node::new(id, row.promise.kind);
        (node.outcome, node.earlier_outcome) = (row.promise.outcome, row.earlier);
        (node.is_strict, node.is_stopped) = (row.is_strict, row.body.is_some());
        node.is_kept = row.kept_body.is_some();
        Some(node)
    }

    pub(crate) fn read_needs(
        &self,
        s: SessionId,
        jobs: &[JobId],
        on_them: bool,
        after: Option<(JobId, JobId)>,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let named = self.tables.links.seen(&view).filter_map(|link| match link {
            Link::Need { job, on, gates, child }
                if jobs.contains(if on_them { on } else { job }) && Some((*job, *on)) > after =>
            {
                Some((*job, *on, *gates, *child))
            }
            _ => None,
        });
        let mut named: Vec<_> = named.collect();
        named.sort();
        let need = |(job, on, gates, child): (JobId, JobId, bool, Option<Bond>)| {
            let mut need = Need::new(self.node(&view, job)?, self.node(&view, on)?, gates);
            need.owner.is_deliberate = self.is_deliberate(&view, job);
            need.target.is_deliberate = self.is_deliberate(&view, on);
            need.owner.has_run_hook = self.promise(&view, job, "")?.has_run_hook;
            need.target.has_run_hook = self.promise(&view, on, "")?.has_run_hook;
            need.child = child;
            if !gates {
                let entries = self.entries(&view, job);
                need.abandoned = abandoned(&need, &entries);
                need.wait = waited(&need, &entries);
            }
            Some(need)
        };
        Reply::NeedsRead(named.into_iter().take(limit as usize).filter_map(need).collect())
    }
}

/// The entries of one kind that name a job: the steps that spawned it, or the waits for it.
fn naming(entries: &[PromiseRow], job: JobId, kind: PromiseKind) -> Vec<&PromiseRow> {
    entries.iter().filter(|row| row.awaited == Some(job) && row.promise.kind == kind).collect()
}

/// The entries that were settled after the job was spawned.
fn since_spawn(entries: &[PromiseRow], job: JobId) -> impl Iterator<Item = &PromiseRow> {
    let at = naming(entries, job, PromiseKind::Step).iter().filter_map(|row| row.settled_at).min();
    entries.iter().filter(move |row| at.is_some() && row.settled_at > at)
}

fn failed_at(waits: &[&PromiseRow]) -> Option<Instant> {
    waits
        .iter()
        .filter(|row| is_failure(row.promise.outcome))
        .filter_map(|row| row.settled_at)
        .min()
}

fn is_marker(row: &PromiseRow) -> bool {
    row.promise.name.ends_with("\thandled")
}

/// The waits that the markers list, by their quoted names.
fn dropped_waits(entries: &[PromiseRow]) -> Vec<(String, Json)> {
    let mut dropped = Vec::new();
    for marker in entries.iter().filter(|row| is_marker(row)) {
        if let Some(Json::Map(waits)) = marker.promise.value.as_deref().and_then(Json::parse) {
            dropped.extend(waits);
        }
    }
    dropped
}

fn abandoned(need: &Need, entries: &[PromiseRow]) -> Option<Abandoned> {
    let child = need.child.map(|_| need.target.id)?;
    let has_completed = need.owner.outcome == Some(PromiseOutcome::Completed);
    let waits = naming(entries, child, PromiseKind::Wait);
    let with = |outcome| waits.iter().filter(move |row| row.promise.outcome == outcome);
    let dropped = dropped_waits(entries);
    if let Some(at) = failed_at(&waits) {
        (has_completed || last_step(entries) > Some(at)).then_some(Abandoned::Caught)
    } else if with(Some(PromiseOutcome::Completed)).next().is_some() {
        None
    } else if with(None).next().is_some() {
        let are_listed = with(None)
            .all(|row| dropped.iter().any(|(name, _)| *name == quoted(&row.promise.name)));
        let has_bare_marker =
            since_spawn(entries, child).any(|row| is_marker(row) && row.promise.value.is_none());
        (has_completed || are_listed || has_bare_marker).then_some(Abandoned::Dropped)
    } else if naming(entries, child, PromiseKind::Step).is_empty() {
        Some(Abandoned::Replaced)
    } else if waits.is_empty() {
        let id = Json::Plain(child.0.to_string());
        dropped.iter().any(|(_, job)| *job == id).then_some(Abandoned::Dropped)
    } else {
        Some(Abandoned::TimedOut)
    }
}

fn waited(need: &Need, entries: &[PromiseRow]) -> Option<Waited> {
    if need.abandoned.is_some() {
        return Some(Waited::Handled);
    }
    let waits = naming(entries, need.target.id, PromiseKind::Wait);
    if let Some(at) = failed_at(&waits) {
        return Some(if last_step(entries) > Some(at) { Waited::Handled } else { Waited::Failed });
    }
    let has_caught =
        since_spawn(entries, need.target.id).any(|row| row.promise.name.contains('\t'));
    let has_timed_out =
        waits.iter().all(|row| row.promise.outcome == Some(PromiseOutcome::TimedOut));
    if has_caught {
        return Some(Waited::Handled);
    }
    waits.first().map(|_| if has_timed_out { Waited::Handled } else { Waited::Begun })
}
