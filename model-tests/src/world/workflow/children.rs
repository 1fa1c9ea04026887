//! Children, and the needs that relate jobs.

use awa_core::graph::{Bond, Need, Node, Waited};
use awa_core::limits::CHILD_GRACE;
use awa_core::promise::{PromiseKind, PromiseOutcome};
use awa_core::{Asked, JobId, Reply};

use super::repair::{is_failure, last_step};
use crate::world::lock::{Key, Mode, SessionId};
use crate::world::rows::{Link, PromiseRow};
use crate::world::table::View;
use crate::world::{Done, Stop, World};

impl World {
    pub(in crate::world) fn adopt_child(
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

    /// Requests that the unfinished attached children of these jobs are cancelled, or their members.
    pub(super) fn cancel_children(&mut self, s: SessionId, parents: &[JobId]) -> Done<()> {
        let (view, mut jobs) = (self.view(s), Vec::new());
        let children = self.tables.links.seen(&view).filter_map(|link| match link {
            Link::Need { job, on, child: Some(Bond::Attached), .. } if parents.contains(job) => {
                self.promise(&view, *on, "")
            }
            _ => None,
        });
        for PromiseRow { promise: child, .. } in Vec::from_iter(children) {
            let all = if child.kind == PromiseKind::Batch {
                self.lock(s, Key::Promise(child.job, String::new()))?;
                self.parents(&view, child.job)
            } else {
                vec![child]
            };
            jobs.extend(all.iter().filter(|p| p.outcome.is_none()).map(|p| p.job));
        }
        jobs.sort();
        let cancel = |job| (job, Asked::Cancel { grace: CHILD_GRACE });
        self.append_requests(s, &Vec::from_iter(jobs.into_iter().map(cancel)));
        Ok(())
    }

    pub(in crate::world) fn node(&self, view: &View, id: JobId) -> Option<Node> {
        let row = self.promise(view, id, "")?;
        let mut node = Node::new(id, row.promise.kind);
        (node.outcome, node.earlier_outcome) = (row.promise.outcome, row.earlier);
        (node.is_strict, node.is_stopped) = (row.is_strict, row.body.is_some());
        node.is_kept = row.kept_body.is_some();
        Some(node)
    }

    fn waited(&self, view: &View, job: JobId, target: JobId) -> Option<Waited> {
        let entries = self.entries(view, job);
        let naming = |kind| {
            entries
                .iter()
                .filter(move |row| row.awaited == Some(target) && row.promise.kind == kind)
        };
        let waits = || naming(PromiseKind::Wait);
        let failed = waits().filter(|row| is_failure(row.promise.outcome));
        if let Some(at) = failed.filter_map(|row| row.settled_at).min() {
            return Some(if last_step(&entries) > Some(at) {
                Waited::Handled
            } else {
                Waited::Failed
            });
        }
        let spawned_at = naming(PromiseKind::Step).filter_map(|row| row.settled_at).min();
        let mut caught = entries.iter().filter(|row| row.promise.name.contains('\t'));
        let has_caught = spawned_at.is_some() && caught.any(|row| row.settled_at > spawned_at);
        if has_caught || waits().any(|row| row.promise.outcome == Some(PromiseOutcome::TimedOut)) {
            return Some(Waited::Handled);
        }
        waits().next().map(|_| Waited::Begun)
    }

    pub(in crate::world) fn read_needs(
        &self,
        s: SessionId,
        jobs: &[JobId],
        on_them: bool,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let named = self.tables.links.seen(&view).filter_map(|link| match link {
            Link::Need { job, on, gates, child }
                if jobs.contains(if on_them { on } else { job }) =>
            {
                Some((*job, *on, *gates, *child))
            }
            _ => None,
        });
        let mut named: Vec<_> = named.collect();
        named.sort();
        let need = |(job, on, gates, child): (JobId, JobId, bool, Option<Bond>)| {
            let mut need = Need::new(self.node(&view, job)?, self.node(&view, on)?, gates);
            (need.child, need.wait) = (child, self.waited(&view, job, on).filter(|_| !gates));
            Some(need)
        };
        Reply::NeedsRead(named.into_iter().take(limit as usize).filter_map(need).collect())
    }
}
