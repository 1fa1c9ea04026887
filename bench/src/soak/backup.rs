//! Judges restored dumps by the changes that logical decoding reported.
//!
//! A dump's own snapshot is unknown, but prunes commit one after another. So if a dump counts `n`
//! pruned jobs, they are the first `n` that were ever dropped, and it must contain all later ones.

use std::collections::HashSet;

use crate::soak::auditor::{Audited, Commit, Leave, Violation, Wrong};
use crate::soak::clock::At;

/// A snapshot of the soak's server, whose transaction ids don't wrap around.
pub(crate) struct Snapshot {
    pub(crate) at: At,
    pub(crate) xmax: u32,
    pub(crate) running: Vec<u32>,
}

impl Snapshot {
    /// The time matters because ids can be reused after a crash.
    fn sees(&self, (xid, at): Committed) -> bool {
        at < self.at && xid < self.xmax && !self.running.contains(&xid)
    }
}

/// A dump that was restored.
pub(crate) struct Backup {
    /// Taken before `pg_dump` started.
    pub(crate) began: Snapshot,
    pub(crate) is_held: bool,
    pub(crate) ended: At,
    pub(crate) contents: Contents,
}

/// The jobs of a restored dump.
pub(crate) struct Contents {
    pub(crate) jobs: Vec<i64>,
    /// Jobs that its counts report as present.
    pub(crate) counted: usize,
    /// Jobs that its counts report as pruned.
    pub(crate) pruned: usize,
}

/// A transaction's id and commit time.
type Committed = (u32, At);

/// When jobs came and went, in commit order.
#[derive(Default)]
pub(crate) struct Register {
    enqueued: Vec<(i64, Committed)>,
    dropped: Vec<i64>,
    deleted: Vec<(i64, At)>,
}

impl Register {
    pub(crate) fn note(&mut self, xid: u32, commit: &Commit, audited: &Audited) {
        self.enqueued.extend(audited.enqueued.iter().map(|&job| (job, (xid, commit.at))));
        for &(job, how) in &audited.left {
            match how {
                Leave::Dropped => self.dropped.push(job),
                Leave::Deleted => self.deleted.push((job, commit.at)),
            }
        }
    }

    /// Checks that each job from before the dump is in it once, is counted as pruned, or was deleted.
    pub(crate) fn judge(&self, backup: &Backup) -> Vec<Violation> {
        let Contents { jobs, counted, pruned } = &backup.contents;
        let wrong = |job, what: String| {
            let what = format!("in the dump of {}: {what}", backup.began.at);
            Violation { job, wrong: Wrong::Restored(what) }
        };
        let Some(dropped) = self.dropped.get(..*pruned) else {
            let dropped = self.dropped.len();
            return vec![wrong(
                None,
                format!("{pruned} jobs are counted as pruned, not {dropped}"),
            )];
        };
        let mut violations = Vec::new();
        // Counts also depend on rollups, whose truncations are not published: only a hold excludes them.
        if backup.is_held && *counted != jobs.len() {
            violations.push(wrong(None, format!("{} jobs are counted as {counted}", jobs.len())));
        }
        let mut known: HashSet<i64> = dropped.iter().copied().collect();
        let repeated = jobs.iter().filter(|job| !known.insert(**job));
        violations.extend(repeated.map(|&job| wrong(Some(job), "is there twice".to_owned())));
        known.extend(self.deleted.iter().filter(|(_, at)| *at < backup.ended).map(|(job, _)| job));
        let owed = self.enqueued.iter().filter(|(_, commit)| backup.began.sees(*commit));
        let missing = owed.filter(|(job, _)| !known.contains(job));
        violations.extend(missing.map(|&(job, _)| wrong(Some(job), "is missing".to_owned())));
        violations
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Job `n` was enqueued by transaction `n`. Job 1 was pruned before the dump and job 2
    /// during it, job 3 was deleted, and job 5 was still uncommitted.
    fn register() -> Register {
        Register {
            enqueued: (1..=5).map(|n| (i64::from(n), (n, At(i64::from(n))))).collect(),
            dropped: vec![1, 2],
            deleted: vec![(3, At(15))],
        }
    }

    fn backup(jobs: &[i64], pruned: usize) -> Backup {
        let began = Snapshot { at: At(10), xmax: 8, running: vec![5] };
        let contents = Contents { jobs: jobs.to_vec(), counted: jobs.len(), pruned };
        Backup { began, is_held: true, ended: At(20), contents }
    }

    fn blamed(backup: &Backup) -> Vec<Option<i64>> {
        register().judge(backup).iter().map(|violation| violation.job).collect()
    }

    #[test]
    fn a_dump_may_be_from_before_or_after_a_prune() {
        assert_eq!(blamed(&backup(&[2, 3, 4], 1)), []);
        assert_eq!(blamed(&backup(&[4, 5], 2)), []);
    }

    #[test]
    fn missing_repeated_and_miscounted_jobs_are_reported() {
        assert_eq!(blamed(&backup(&[4], 1)), [Some(2)]);
        assert_eq!(blamed(&backup(&[2, 4], 2)), [Some(2)]);
        assert_eq!(blamed(&backup(&[2, 4, 4], 1)), [Some(4)]);
        assert_eq!(blamed(&backup(&[4], 3)), [None]);
        let mut miscounted = backup(&[2, 4], 1);
        miscounted.contents.counted = 3;
        assert_eq!(blamed(&miscounted), [None]);
    }
}
