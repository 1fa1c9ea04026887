//! The loop of an action, and a notation for its report. `changed 1; stranded 2<1` means that job 1 is changed, and that job 2 is
//! stranded because of it. Effects are listed in the order of their declaration. The copies of a rerun are left out, because a
//! preview has none.

use std::collections::BTreeSet;
use std::sync::Arc;

use awa_core::action::{
    self, Change, Coverage, Effect, IdSet, Note, PagePlan, Request, Seen, Sent, Verb,
};
use awa_core::{JobId, SurveyedJob};

use super::db::{DIGEST, Db, Error, now};
use super::facts::{at, ids};

pub const PAGE_SIZES: [usize; 4] = [1, 2, 3, 100];

pub fn set(jobs: &str) -> IdSet {
    IdSet::from_iter(ids(jobs))
}

pub fn report(notes: &[Note]) -> String {
    let mut notes = notes.to_vec();
    notes.sort_by_key(|note| (note.effect, note.job));
    let mut parts = Vec::new();
    for notes in notes.chunk_by(|a, b| a.effect == b.effect) {
        let mut part = notes[0].effect.to_string();
        for note in notes {
            part += &format!(" {}", note.job);
            let cause = note.cause.filter(|_| note.effect != Effect::Changed);
            part.extend(cause.map(|cause| format!("<{cause}")));
        }
        parts.push(part);
    }
    parts.join("; ")
}

/// A request, and the jobs that its selection finds.
#[derive(Clone)]
pub struct Action {
    pub request: Request,
    jobs: Vec<JobId>,
}

impl Action {
    pub fn new(verb: Verb, jobs: &str) -> Self {
        let request = Request {
            states: verb.states().into(),
            verb,
            is_by_id: true,
            queue: None,
            coverage: Coverage::Part,
            until: None,
            digest: DIGEST,
            previewed: None,
            previewed_splits: None,
            previewed_withdrawn: Arc::default(),
            wants_advice: true,
            page_size: 100,
        };
        Self { request, jobs: ids(jobs) }
    }

    pub fn by_filter(mut self) -> Self {
        self.request.is_by_id = false;
        self
    }

    pub fn whole_queue(mut self) -> Self {
        self.request.coverage = Coverage::Queue;
        self.by_filter()
    }

    pub fn confirming(mut self, previewed: &str) -> Self {
        self.request.previewed = Some(Arc::new(set(previewed)));
        self
    }

    pub fn until(mut self, cutoff: i64) -> Self {
        self.request.until = Some(at(cutoff));
        self
    }

    pub fn without_advice(mut self) -> Self {
        self.request.wants_advice = false;
        self
    }

    pub fn start_on(&self, db: Db) -> Result<Run, Error> {
        let mut run = Run {
            request: Request { page_size: db.page_size, ..self.request.clone() },
            db,
            seen: Seen::default(),
            is_preview: false,
            changes: Vec::new(),
            notes: Vec::new(),
            rows: Vec::new(),
        };
        run.select(&self.jobs)?;
        Ok(run)
    }

    pub fn start(&self, facts: &str, page_size: usize) -> Run {
        self.start_on(Db { page_size, ..Db::new(facts) }).unwrap()
    }

    /// Checks the report of a preview and of the action at each page size. Returns the action with the largest pages.
    #[track_caller]
    pub fn check(&self, facts: &str, expected: &str) -> Run {
        self.check_on(&Db::new(facts), expected)
    }

    #[track_caller]
    pub fn check_on(&self, db: &Db, expected: &str) -> Run {
        let mut last = None;
        for page_size in PAGE_SIZES {
            for is_preview in [true, false] {
                let mut run = self.start_on(Db { page_size, ..db.clone() }).unwrap();
                run.is_preview = is_preview;
                assert_eq!(run.finish(), expected, "pages of {page_size}, preview: {is_preview}");
                last = Some(run);
            }
        }
        last.unwrap()
    }

    /// Checks the report if other facts become true between the first page's plan and its changes.
    #[track_caller]
    pub fn check_race(&self, facts: &str, meanwhile: &str, expected: &str) -> Run {
        let mut run = self.start(facts, 100);
        let plan = run.plan().unwrap();
        run.db.add(meanwhile);
        run.send(plan);
        assert_eq!(run.finish(), expected);
        run
    }
}

pub struct Run {
    pub db: Db,
    pub seen: Seen,
    pub changes: Vec<Change>,
    pub notes: Vec<Note>,
    pub rows: Vec<SurveyedJob>,
    request: Request,
    is_preview: bool,
}

impl Run {
    pub fn select(&mut self, jobs: &[JobId]) -> Result<(), Error> {
        let Self { db, request, seen, .. } = self;
        let mut admitted = IdSet::default();
        for page in jobs.chunks(request.page_size) {
            admitted.extend(now(action::admit(db, request, seen, page.into()))?);
        }
        now(action::begin(db, request, seen, admitted))
    }

    pub fn plan(&mut self) -> Option<PagePlan> {
        let facts = now(action::survey(&mut self.db, &self.request, &mut self.seen)).unwrap()?;
        Some(action::decide(&self.request, &facts, &mut self.seen))
    }

    pub fn send(&mut self, plan: PagePlan) {
        self.changes.extend(plan.changes.iter().cloned());
        let sent = if self.is_preview {
            Sent::default()
        } else {
            now(action::send(&mut self.db, &plan.changes)).unwrap()
        };
        let done = action::settle(plan, sent, &mut self.seen);
        self.notes.extend(done.notes);
        self.rows.extend(done.jobs);
    }

    /// Returns whether there was another page.
    pub fn page(&mut self) -> bool {
        self.plan().map(|plan| self.send(plan)).is_some()
    }

    /// Runs the remaining pages, checks that the report agrees with the writes, and returns it.
    #[track_caller]
    pub fn finish(&mut self) -> String {
        assert!((0..200).any(|_| !self.page()), "the action does not end");
        let on_note = &mut |note| self.notes.push(note);
        now(action::conclude(&mut self.db, &self.request, &mut self.seen, on_note)).unwrap();

        let changed =
            self.notes.iter().filter(|it| matches!(it.effect, Effect::Changed | Effect::Revived));
        let mut changed = BTreeSet::from_iter(changed.map(|note| note.job));
        if matches!(self.request.verb, Verb::Erase { .. }) {
            // It also changes jobs that have no row.
            changed.retain(|job| !self.db.facts.is_pruned(*job));
        }
        assert_eq!(BTreeSet::from_iter(self.rows.iter().map(|row| row.job)), changed);
        assert_eq!(self.rows.len(), changed.len(), "a job is counted twice");
        if !self.is_preview {
            let written = BTreeSet::from_iter(self.db.written.clone());
            assert_eq!(written, self.seen.changed().iter().collect(), "writes");
            assert!(!self.db.has_open_retries());
        }
        report(&self.notes)
    }

    pub fn details(&self, effect: Effect) -> Vec<&str> {
        let notes = self.notes.iter().filter(|note| note.effect == effect);
        notes.filter_map(|note| note.detail.as_deref()).collect()
    }
}
