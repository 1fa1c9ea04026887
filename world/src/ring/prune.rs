//! Prune's changes to terminal rows, and the counters that follow them.

use std::collections::BTreeMap;
use std::sync::Arc;

use awa_core::Miscount;
use awa_core::TerminalSurvey;
use awa_core::limits::DEAD_LETTER_DELTAS_MIN;
use awa_core::rules::{self, Cutoff, counter_bucket};
use awa_core::{
    Bucket, JobId, JobState, LaneId, QueueCounts, QueueName, Reply, Ring, Segment, Slot, Xid,
};

use crate::job::hydrate;
use crate::lock::{Key, Mode, Rel, SessionId};
use crate::rows::{Body, Delta, Done as DoneRow, Evidence, Folded, Rollup, Trust};
use crate::table::View;
use crate::{Done, Mutation, Raised, Stop, World};

const TERMINAL: &[Rel] = &[Rel::Ready, Rel::Compact, Rel::Hidden, Rel::Done];

/// Key of a counter.
pub(crate) type Counter = (Slot, LaneId, Bucket, JobState);

fn counter(d: &DoneRow) -> Counter {
    (d.at.slot, d.lane, counter_bucket(d.job), d.state)
}

impl World {
    pub(crate) fn is_carried(&self, d: &DoneRow, cutoff: Option<Cutoff>) -> bool {
        let inside = rules::is_retained(d.finalized_at, cutoff);
        if Ring::of_history(d.at.slot) == Ring::DeadLetter {
            return inside && self.mutation != Mutation::DeadLetterAgeNotReadAgain;
        }
        match self.mutation {
            Mutation::CutoffFlipped => {
                d.state == JobState::Failed && cutoff.is_some_and(|c| d.finalized_at > c.0)
            }
            Mutation::CarriesCancelled => d.state != JobState::Completed && inside,
            _ => rules::is_carried(d.state, d.finalized_at, cutoff),
        }
    }

    /// Writes the delta of a row that was inserted or deleted.
    pub(crate) fn delta(&mut self, by: Xid, d: &DoneRow, delta: i64) {
        let bucket = counter_bucket(d.job);
        self.tables
            .deltas
            .insert(by, Delta { at: d.at, lane: d.lane, bucket, state: d.state, delta });
    }

    /// Inserts a row of retryable history, under a key that must be new (`R032-04`).
    fn insert_done(&mut self, s: SessionId, row: DoneRow) -> Done<Xid> {
        let by = self.xid(s);
        let key = |d: &DoneRow| (d.at.slot, d.lane, d.seq);
        let view = self.view(s);
        if self.tables.done.seen(&view).any(|d| key(d) == key(&row)) {
            let (slot, lane, seq) = key(&row);
            return Err(Stop::Raised(Raised::DuplicateKey(format!("{slot} {lane} {seq}"))));
        }
        self.settle_ended(s, &row)?;
        self.tables.done.insert(by, row);
        Ok(by)
    }

    /// Inserts a row of retryable history with its delta (`R026-22`).
    pub(crate) fn put_done(&mut self, s: SessionId, row: DoneRow) -> Done<()> {
        let by = self.insert_done(s, row.clone())?;
        self.delta(by, &row, 1);
        Ok(())
    }

    pub(crate) fn survey(
        &mut self,
        s: SessionId,
        slot: Slot,
        cutoff: Option<Cutoff>,
    ) -> Done<Reply> {
        self.hold(s, TERMINAL, slot, Mode::AccessShare)?;
        self.hold(s, &[Rel::Evidence, Rel::Deltas], slot, Mode::AccessShare)?;
        self.locks.take(s, Key::LiveCounts, Mode::AccessShare).map_err(Stop::Waits)?;
        let view = self.view(s);
        let bodies = self.bodies(&view);
        let mut found = TerminalSurvey::default();
        for d in self.tables.done.seen(&view).filter(|d| d.at.slot == slot) {
            if self.is_carried(d, cutoff) {
                found.carried += 1;
                found.bodies_missing += i64::from(hydrate(&bodies, d).is_none());
            } else if d.state == JobState::Failed {
                found.failed += 1;
            } else {
                found.other += 1;
            }
        }
        let compact = self.tables.compact.seen(&view).filter(|c| c.at.slot == slot);
        let hidden = self.tables.hidden.seen(&view).filter(|t| t.at.slot == slot).count();
        found.compact = compact.map(|c| c.jobs.len() as i64).sum::<i64>() - hidden as i64;
        if Ring::of_history(slot) == Ring::Queue {
            found.kept = self.completed_to_keep(&view, slot);
        }
        let rows = self.tables.ready.seen(&view).filter(|r| r.at.slot == slot).count();
        let evidence = self.tables.evidence.seen(&view).filter(|e| e.at.slot == slot);
        // A gate and this count each keep a job from being truncated: a mutated prune ignores both.
        found.passed_over = match self.mutation {
            Mutation::GateByGeneration | Mutation::NoSecondGate => 0,
            _ => rows as i64 - evidence.map(Evidence::spent).sum::<i64>(),
        };
        found.miscounts = self.miscounts(&view, |of| of == slot);
        Ok(Reply::Surveyed(found))
    }

    /// Completed jobs of the slot that must be moved before it is emptied.
    fn completed_to_keep(&self, view: &View, slot: Slot) -> i64 {
        let lanes = self.keeping(view);
        let compact = self.tables.compact.seen(view);
        let compact = compact.filter(|c| c.at.slot == slot && lanes.contains(&c.lane));
        let hidden = self.tables.hidden.seen(view);
        let hidden = hidden.filter(|t| t.at.slot == slot && lanes.contains(&t.lane));
        let done = self.tables.done.seen(view).filter(|d| {
            d.at.slot == slot && d.state == JobState::Completed && lanes.contains(&d.lane)
        });
        let jobs = compact.map(|c| c.jobs.len()).sum::<usize>() + done.count();
        jobs as i64 - hidden.count() as i64
    }

    /// The lanes whose queues keep dead letters.
    fn dead_letter_lanes(&self, view: &View) -> Vec<LaneId> {
        let queues = self.tables.dead_queues.seen(view);
        queues.flat_map(|q| self.lanes_of(view, &q.queue)).map(|l| l.lane).collect()
    }

    pub(crate) fn count_dead_letters(
        &mut self,
        s: SessionId,
        slot: Slot,
        cutoff: Cutoff,
    ) -> Done<Reply> {
        self.hold(s, &[Rel::Done], slot, Mode::AccessShare)?;
        let view = self.view(s);
        let (lanes, mut failures) = (self.dead_letter_lanes(&view), BTreeMap::new());
        for d in self.tables.done.seen(&view).filter(|d| d.at.slot == slot) {
            if lanes.contains(&d.lane) && self.is_carried(d, Some(cutoff)) {
                *failures.entry(d.lane).or_default() += 1;
            }
        }
        Ok(Reply::FailuresCounted(failures.into_iter().collect()))
    }

    /// Carries each failure inside the floor to the destination that its lane has, if any.
    pub(crate) fn carry_recent(
        &mut self,
        s: SessionId,
        (from, cutoff): (Slot, Cutoff),
        destinations: &[Segment],
        route: &dyn Fn(LaneId) -> Option<Segment>,
    ) -> Done<Reply> {
        self.carry(s, from, destinations, &|world, d| {
            route(d.lane).filter(|_| world.is_carried(d, Some(cutoff)))
        })
    }

    /// Carries each row that has a destination. A row whose body is missing stays behind, and the counts show the difference.
    pub(super) fn carry(
        &mut self,
        s: SessionId,
        from: Slot,
        destinations: &[Segment],
        route: &dyn Fn(&Self, &DoneRow) -> Option<Segment>,
    ) -> Done<Reply> {
        self.hold(s, &[Rel::Ready, Rel::Done], from, Mode::AccessShare)?;
        for to in destinations {
            self.write(s, &[Rel::Done, Rel::Deltas], to.slot)?;
        }
        let view = self.view(s);
        let bodies = self.bodies(&view);
        let mut carried = Vec::new();
        for d in self.tables.done.seen(&view).filter(|d| d.at.slot == from) {
            if let Some((body, at)) = hydrate(&bodies, d).zip(route(self, d)) {
                let narrow = self.mutation == Mutation::CarriesNarrow && d.body.is_none();
                let body = if narrow { None } else { Some(body) };
                let body = match self.mutation {
                    Mutation::CarryForgetsArgs => {
                        body.map(|body| Arc::new(Body { args: "{}".to_owned(), ..(*body).clone() }))
                    }
                    _ => body,
                };
                let payload = d.payload.clone().filter(|_| narrow);
                carried.push(DoneRow { at, body, payload, ..d.clone() });
            }
        }
        let (rows, mut deltas) = (carried.len() as i64, 0);
        for row in carried {
            let by = self.insert_done(s, row.clone())?;
            if self.mutation != Mutation::CarryForgetsDelta {
                self.delta(by, &row, 1);
            }
            deltas += 1;
        }
        Ok(Reply::Carried { rows, deltas })
    }

    pub(crate) fn fold_rollup(
        &mut self,
        s: SessionId,
        slot: Slot,
        cutoff: Option<Cutoff>,
        needed: &[JobId],
    ) -> Done<Reply> {
        self.hold(s, TERMINAL, slot, Mode::AccessShare)?;
        let view = self.view(s);
        let mut lanes: BTreeMap<LaneId, (i64, i64)> = BTreeMap::new();
        for d in self.tables.done.seen(&view).filter(|d| d.at.slot == slot) {
            let is_needed = d.state == JobState::Failed && needed.contains(&d.job);
            if !is_needed && !self.is_carried(d, cutoff) {
                let sums = lanes.entry(d.lane).or_default();
                *(if d.state == JobState::Failed { &mut sums.1 } else { &mut sums.0 }) += 1;
            }
        }
        for c in self.tables.compact.seen(&view).filter(|c| c.at.slot == slot) {
            lanes.entry(c.lane).or_default().0 += c.jobs.len() as i64;
        }
        for t in self.tables.hidden.seen(&view).filter(|t| t.at.slot == slot) {
            lanes.entry(t.lane).or_default().0 -= 1;
        }
        lanes.retain(|_, sums| *sums != (0, 0));
        for lane in lanes.keys() {
            self.lock(s, Key::Rollup(*lane))?;
        }
        let (mut other, mut failed) = (0, 0);
        for (lane, mut sums) in lanes {
            (other, failed) = (other + sums.0, failed + sums.1);
            match self.mutation {
                Mutation::FoldForgotten => continue,
                Mutation::FoldsFailedAsOther => sums = (sums.0 + sums.1, 0),
                _ => {}
            }
            let by = self.xid(s);
            let before = self.tables.rollups.take(&view, by, |r| r.lane == lane).pop();
            let before = before.filter(|_| self.mutation != Mutation::RollupOverwrites);
            let before = before.unwrap_or(Rollup { lane, other: 0, failed: 0 });
            let (more, worse) = (before.other + sums.0, before.failed + sums.1);
            self.tables.rollups.insert(by, Rollup { lane, other: more, failed: worse });
        }
        Ok(Reply::Folded { other, failed })
    }

    pub(crate) fn find_deltas(&mut self, s: SessionId) -> Done<Reply> {
        self.read(s, &[Rel::Deltas])?;
        let view = self.view(s);
        let mut slots: BTreeMap<Slot, i64> = BTreeMap::new();
        self.tables.deltas.seen(&view).for_each(|d| *slots.entry(d.at.slot).or_default() += 1);
        let is_due = |(slot, deltas): &(Slot, i64)| {
            Ring::of_history(*slot) == Ring::Queue || *deltas >= DEAD_LETTER_DELTAS_MIN
        };
        let slots = slots.into_iter().filter(is_due).map(|(slot, _)| slot).collect();
        Ok(Reply::SlotsFound(slots))
    }

    pub(crate) fn write_counters(&mut self, s: SessionId, slot: Slot) -> Done<()> {
        self.locks.take(s, Key::LiveCounts, Mode::RowExclusive).map_err(Stop::Waits)?;
        self.lock(s, Key::Counters(slot))
    }

    pub(crate) fn fold_deltas(&mut self, s: SessionId, slot: Slot) -> Done<Reply> {
        self.hold(s, &[Rel::Deltas], slot, Mode::AccessShare)?;
        self.write_counters(s, slot)?;
        let view = self.view(s);
        let (mut rows, mut sums): (i64, BTreeMap<Counter, i64>) = (0, BTreeMap::new());
        for d in self.tables.deltas.seen(&view).filter(|d| d.at.slot == slot) {
            *sums.entry((slot, d.lane, d.bucket, d.state)).or_default() += d.delta;
            rows += 1;
        }
        let sum = sums.values().sum();
        self.add_counts(s, &view, sums);
        Ok(Reply::DeltasFolded { rows, sum })
    }

    fn add_counts(&mut self, s: SessionId, view: &View, sums: BTreeMap<Counter, i64>) {
        for (key, more) in sums {
            let by = self.xid(s);
            let same = |c: &Folded| (c.slot, c.lane, c.bucket, c.state) == key;
            let before: i64 = self.tables.folded.take(view, by, same).iter().map(|c| c.count).sum();
            let (slot, lane, bucket, state) = key;
            self.tables
                .folded
                .insert(by, Folded { slot, lane, bucket, state, count: before + more });
        }
    }

    pub(crate) fn truncate_deltas(&mut self, s: SessionId, slot: Slot) -> Done<Reply> {
        self.hold(s, &[Rel::Deltas], slot, Mode::Exclusive)?;
        let by = self.xid(s);
        self.clear(by, Rel::Deltas, slot);
        Ok(Reply::Truncated)
    }

    pub(crate) fn rebuild_counters(&mut self, s: SessionId) -> Done<Reply> {
        self.read(s, &[Rel::Done])?;
        self.lock(s, Key::LiveCounts)?;
        let (by, view) = (self.xid(s), self.view(s));
        let (sums, miscounts) = (self.scan_counters(&view), self.miscounts(&view, |_| true));
        self.tables.folded.take(&view, by, |_| true);
        let sum = sums.values().sum();
        let rows = self.tables.done.seen(&view).count() as i64;
        self.add_counts(s, &view, sums);
        Ok(Reply::Rebuilt { rows, sum, miscounts })
    }

    /// The correct values of all counters, by a scan.
    pub(crate) fn scan_counters(&self, view: &View) -> BTreeMap<Counter, i64> {
        let mut sums = BTreeMap::new();
        for d in self.tables.done.seen(view) {
            *sums.entry(counter(d)).or_default() += 1;
        }
        sums
    }

    /// The stored values of all counters: folded counters plus pending deltas.
    pub(crate) fn told_counters(&self, view: &View) -> BTreeMap<Counter, i64> {
        let mut sums: BTreeMap<Counter, i64> = BTreeMap::new();
        for c in self.tables.folded.seen(view) {
            *sums.entry((c.slot, c.lane, c.bucket, c.state)).or_default() += c.count;
        }
        for d in self.tables.deltas.seen(view) {
            *sums.entry((d.at.slot, d.lane, d.bucket, d.state)).or_default() += d.delta;
        }
        sums
    }

    /// Differences between the counters of some slots and the rows there, by queue and state.
    fn miscounts(&self, view: &View, of: impl Fn(Slot) -> bool) -> Vec<Miscount> {
        let mut sums: BTreeMap<(String, &str), (i64, i64)> = BTreeMap::new();
        let queues: BTreeMap<LaneId, String> =
            self.tables.lanes.seen(view).map(|l| (l.lane, l.queue.as_str().to_owned())).collect();
        let told = self.told_counters(view).into_iter().map(|(key, n)| (key, (n, 0)));
        let found = self.scan_counters(view).into_iter().map(|(key, n)| (key, (0, n)));
        for ((_, lane, _, state), (told, found)) in told.chain(found).filter(|((s, ..), _)| of(*s))
        {
            let Some(queue) = queues.get(&lane) else { continue };
            let sum = sums.entry((queue.clone(), state.as_str())).or_default();
            *sum = (sum.0 + told, sum.1 + found);
        }
        let wrong =
            sums.into_iter().filter(|(_, (told, found))| told != found && self.trusts(view));
        let miscount = |((queue, state), (counter, rows)): ((String, &str), _)| Miscount {
            queue,
            state: state.to_owned(),
            counter,
            rows,
        };
        wrong.map(miscount).collect()
    }

    pub(crate) fn set_trust(&mut self, s: SessionId, trusted: bool) -> Done<Reply> {
        self.lock(s, Key::Trust)?;
        let (by, view) = (self.xid(s), self.view(s));
        self.tables.trust.take(&view, by, |_| true);
        self.tables.trust.insert(by, Trust { trusted });
        Ok(Reply::Marked)
    }

    /// Takes the locks that a count needs, and then its snapshot.
    fn view_for_counts(&mut self, s: SessionId) -> Done<View> {
        self.read(s, crate::job::PLACES)?;
        self.read(s, &[Rel::Deltas])?;
        self.locks.take(s, Key::LiveCounts, Mode::AccessShare).map_err(Stop::Waits)?;
        Ok(self.view(s))
    }

    pub(crate) fn read_counts(&mut self, s: SessionId, queue: &QueueName) -> Done<Reply> {
        let view = self.view_for_counts(s)?;
        Ok(Reply::Counted(self.counts(&view, queue, self.trusts(&view))))
    }

    pub(crate) fn read_many_counts(&mut self, s: SessionId, queues: &[QueueName]) -> Done<Reply> {
        let view = self.view_for_counts(s)?;
        let count = |queue: &QueueName| {
            Some((queue.clone(), self.counts(&view, queue, self.trusts(&view))?))
        };
        let counts: BTreeMap<_, _> = queues.iter().filter_map(count).collect();
        Ok(Reply::ManyCounted(counts.into_iter().collect()))
    }

    pub(crate) fn trusts(&self, view: &View) -> bool {
        self.tables.trust.seen(view).all(|t| t.trusted)
    }

    /// The exact counts of a queue by `R026-23`: from the stored counters if they are trusted, else
    /// by scanning terminal rows.
    pub(crate) fn counts(
        &self,
        view: &View,
        queue: &QueueName,
        trusted: bool,
    ) -> Option<QueueCounts> {
        self.tables.queues.seen(view).find(|q| q.queue == *queue)?;
        let lanes: Vec<LaneId> = self.lanes_of(view, queue).iter().map(|l| l.lane).collect();
        let mut sums: BTreeMap<JobState, i64> = BTreeMap::new();
        let places = self.places(view).into_iter().filter(|p| lanes.contains(&p.lane));
        for place in places.filter(|p| !trusted || !p.state.is_terminal()) {
            *sums.entry(place.state).or_default() += 1;
        }
        if trusted {
            for ((_, _, _, state), n) in self
                .told_counters(view)
                .into_iter()
                .filter(|((_, lane, ..), _)| lanes.contains(lane))
            {
                *sums.entry(state).or_default() += n;
            }
            let compact = self.tables.compact.seen(view).filter(|c| lanes.contains(&c.lane));
            let hidden = self.tables.hidden.seen(view).filter(|t| lanes.contains(&t.lane)).count();
            *sums.entry(JobState::Completed).or_default() +=
                compact.map(|c| c.jobs.len() as i64).sum::<i64>() - hidden as i64;
        }
        let of = |state| sums.get(&state).copied().unwrap_or(0);
        let rollups = || self.tables.rollups.seen(view).filter(|r| lanes.contains(&r.lane));
        Some(QueueCounts {
            available: of(JobState::Available),
            scheduled: of(JobState::Scheduled),
            retryable: of(JobState::Retryable),
            running: of(JobState::Running),
            waiting_external: of(JobState::WaitingExternal),
            completed: of(JobState::Completed),
            failed: of(JobState::Failed),
            cancelled: of(JobState::Cancelled),
            pruned_other: rollups().map(|r| r.other).sum(),
            pruned_failed: rollups().map(|r| r.failed).sum(),
        })
    }

    pub(crate) fn count_restores(&self, s: SessionId) -> Reply {
        let view = self.view(s);
        let mut restores = BTreeMap::new();
        for row in self.tables.restored.seen(&view) {
            for lane in self.tables.lanes.seen(&view).filter(|lane| lane.lane == row.lane) {
                *restores.entry(lane.queue.clone()).or_default() += row.failed + row.cancelled;
            }
        }
        Reply::RestoresCounted(restores.into_iter().collect())
    }

    pub(crate) fn read_pruned_failed(&self, s: SessionId, queue: &QueueName) -> Reply {
        let view = self.view(s);
        let lanes: Vec<LaneId> = self.lanes_of(&view, queue).iter().map(|l| l.lane).collect();
        let rollups = self.tables.rollups.seen(&view).filter(|r| lanes.contains(&r.lane));
        let known = self.tables.queues.seen(&view).any(|q| q.queue == *queue);
        let count = rollups.map(|r| r.failed).sum();
        Reply::PrunedFailed(known.then_some(count))
    }
}
