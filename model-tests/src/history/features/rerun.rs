//! Reruns completed jobs.

use std::collections::BTreeSet;

use awa_core::action::{RerunPage, RerunToken};
use awa_core::ask::{FindLastingKeys, ReadCopiedKeys, ReadSuccesses};
use awa_core::{JobId, Until};

use super::key_of;
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

impl<S: Storage> Player<S> {
    pub(super) fn rerun(&mut self, count: usize, token: u8, acts: &mut Acts) -> Said {
        let jobs = self.ids_to_survey();
        let mut successes = heard!(self.ask(ReadSuccesses { jobs, copies: false }, acts));
        let keys = successes.iter().filter_map(|it| Some((it.row.job, it.key?.0))).collect();
        let lasting = successes.iter().rev().take(2).flat_map(|it| {
            [(it.row.job, it.row.job, 9), (JobId(0), JobId(i64::MAX), 1)]
                .map(|(first, last, limit)| FindLastingKeys { first, last, limit })
        });
        let held = heard!(self.ask((ReadCopiedKeys { keys }, Vec::from_iter(lasting)), acts));

        let mut taken = BTreeSet::new();
        let newest = successes.iter().rev();
        let newest = newest.filter(|it| it.key.is_none_or(|(key, _)| taken.insert(key)));
        let mut jobs = Vec::from_iter(newest.take(count).map(|it| it.row.job));
        jobs.reverse();
        let token = (token > 0).then_some(RerunToken([110 + 2 * token; 24]));
        let mut outcome = None;
        if !jobs.is_empty() {
            outcome = Some(heard!(self.ask(RerunPage { jobs, token }, acts)));
        }
        if let Some(Ok((copies, _))) = &outcome {
            self.jobs.extend(copies.iter().map(|copy| copy.0));
        }
        // A real clock gives other start times, and a schedule's due time has more digits.
        for success in &mut successes {
            success.first_started_at = None;
            success.bytes = success.bytes.signum();
        }
        Ok(Ok(format!("{successes:?} {held:?} {outcome:?}")))
    }

    pub(super) fn replace(&mut self, acts: &mut Acts) -> Said {
        let key = key_of(Until::Replaced).0.map(|byte| format!("{byte:02x}")).concat();
        let turn = format!(r#"{{"key": "{key}", "replaced": true}}"#);
        let mut jobs = self.keyed_jobs('a', Until::Replaced, 1, false, false)?;
        jobs[0].job.payload =
            Some(format!(r#"{{"tags": ["t"], "turn": {turn}, "traceparent": "p"}}"#));
        self.enqueue_keyed(jobs, 0, acts)
    }
}
