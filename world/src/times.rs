//! Reports of run and waiting times.

use std::collections::BTreeMap;

use awa_core::limits::TIMES_KEPT_FOR;
use awa_core::{JobState, JobTimes, KindOutcomes, KindTimes, Reply, Span, WorkerId};

use super::lock::{Key, Rel, SessionId};
use super::rows::TimeReport;
use super::{Done, World};

impl World {
    pub(crate) fn report_times(
        &mut self,
        s: SessionId,
        (worker, report): (WorkerId, i64),
        of: Vec<KindTimes>,
        outcomes: (Span, Vec<KindOutcomes>),
    ) -> Done<Reply> {
        // Another session may have sent the same report, and not have ended.
        self.lock(s, Key::TimeReport(worker, report))?;
        let (view, by, oldest) = (self.view(s), self.xid(s), self.now.before(TIMES_KEPT_FOR));
        self.tables.time_reports.take(&view, by, |r| r.at < oldest);
        let is_same = |r: &TimeReport| (r.worker, r.report) == (worker, report);
        let is_there = self.tables.time_reports.one(&view, is_same).is_some();
        if !is_there {
            let row = TimeReport { worker, report, at: self.now, of, outcomes, is_sampled: false };
            self.tables.time_reports.insert(by, row);
        }
        Ok(Reply::Marked)
    }

    /// Takes the new reports. The World keeps no samples, because no step reads them.
    pub(crate) fn sample_activity(&mut self, s: SessionId) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Evidence])?;
        let (view, by) = (self.view(s), self.xid(s));
        let has_backlog = self.places(&view).iter().any(|found| found.state == JobState::Available);
        let taken = self.tables.time_reports.take(&view, by, |r| !r.is_sampled);
        let is_active = has_backlog || !taken.is_empty();
        for report in taken {
            self.tables.time_reports.insert(by, TimeReport { is_sampled: true, ..report });
        }
        Ok(Reply::Tried { locked: is_active })
    }

    pub(crate) fn check_activity(&self, s: SessionId, last: Option<awa_core::JobId>) -> Reply {
        let has_drawn = last.is_some_and(|last| last.0 != self.last_position);
        let has_report = self.tables.time_reports.seen(&self.view(s)).any(|r| !r.is_sampled);
        let mut others =
            self.sessions.iter().filter(|(id, _)| **id != s).filter_map(|(_, txn)| txn.xid);
        let has_producer = others.any(|by| self.tables.ready.inserted(by).next().is_some());
        Reply::Tried { locked: has_drawn || has_report || has_producer }
    }

    pub(crate) fn read_times(&self, s: SessionId, within: Span) -> Reply {
        let (view, lately) = (self.view(s), self.now.before(within)..=self.now);
        let mut sums: BTreeMap<(&str, &str), JobTimes> = BTreeMap::new();
        for report in self.tables.time_reports.seen(&view).filter(|r| lately.contains(&r.at)) {
            for KindTimes { queue, kind, times } in &report.of {
                sums.entry((queue, kind)).or_default().merge(times);
            }
        }
        let each = sums.into_iter().map(|((queue, kind), times)| KindTimes {
            queue: queue.to_owned(),
            kind: kind.to_owned(),
            times,
        });
        Reply::TimesRead(each.collect())
    }
}
