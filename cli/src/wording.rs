//! Texts that several commands share: numbers of things, and the report of a retry of failed jobs
//! (`R032-09`, `R032-10`).

use awa::{JobState, KeyConflict};
use awa_core::Fault;
pub(crate) use awa_core::counted;
use serde_json::{Value, json};

use crate::draw::thousands;

/// The result of `retry-failed`, to be reported.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct RetryFailed<'a> {
    conflicts: &'a [KeyConflict],
    /// The state that the jobs were in.
    state: &'static str,
    retried: i64,
    matched: i64,
    lost: i64,
    pruned_failed_count: Option<i64>,
}

/// Conflicts that are named in a sentence, at most.
const NAMED_MAX: usize = 10;

impl<'a> RetryFailed<'a> {
    /// `retried` of the `matched` jobs that an earlier scan had found. `pruned_failed_count` is the
    /// queue's cumulative count of failures that left the ring past the floor; `None` for a retry
    /// by kind, since those counts know no kind. `conflicts` were left because of their unique keys, and `lost` ones because their
    /// args are lost.
    ///
    /// # Errors
    /// [`Fault::Negative`] with the count's name: none of them can be negative.
    pub(crate) fn new(
        retried: i64,
        matched: i64,
        pruned_failed_count: Option<i64>,
        conflicts: &'a [KeyConflict],
        lost: i64,
    ) -> Result<Self, Fault> {
        let counts = [
            ("retried", retried),
            ("matched", matched),
            ("lost", lost),
            ("pruned_failed_count", pruned_failed_count.unwrap_or(0)),
        ];
        match counts.into_iter().find(|(_, value)| *value < 0) {
            Some((what, value)) => Err(Fault::Negative { what, value }),
            None => Ok(Self {
                conflicts,
                state: JobState::Failed.as_str(),
                retried,
                matched,
                lost,
                pruned_failed_count,
            }),
        }
    }

    /// The same report for jobs that were in another state than `failed`.
    pub(crate) fn of_state(self, state: JobState) -> Self {
        Self { state: state.as_str(), ..self }
    }

    /// The same report for a downstream retry.
    pub(crate) fn of_any_state(self) -> Self {
        Self { state: "failed or cancelled", ..self }
    }

    /// Sentences for a person. Raced jobs are mentioned only if there are any, and so are pruned
    /// rows.
    pub(crate) fn sentences(&self) -> String {
        let Self { retried, matched, state, .. } = *self;
        let failed_jobs = |n: i64| counted(n, &format!("{state} job"));
        let mut text = match self.raced() {
            0 if matched == 0 => format!("No {state} jobs matched; nothing was retried."),
            0 if matched == retried => format!("Retried {}.", failed_jobs(retried)),
            0 => format!(
                "Retried {} of the {} that matched.",
                thousands(retried),
                failed_jobs(matched)
            ),
            raced @ 1.. => format!(
                "Retried {} of the {} that matched; {} raced: retried, discarded or pruned by \
                 another session.",
                thousands(retried),
                failed_jobs(matched),
                thousands(raced),
            ),
            more @ ..0 => format!(
                "Retried {}, {} more than the {} that matched at first.",
                failed_jobs(retried),
                thousands(-more),
                thousands(matched),
            ),
        };
        let left = self.left();
        if !left.is_empty() {
            text.push_str(&format!(" {left}"));
        }
        if let lost @ 1.. = self.lost {
            let jobs = counted(lost, "job");
            text.push_str(&crate::suggest::in_text(&format!(
                " Could not retry {jobs} with missing args; use `awa discard`."
            )));
        }
        if let Some(pruned @ 1..) = self.pruned_failed_count {
            let (were, are) = if pruned == 1 { ("was", "is") } else { ("were", "are") };
            let rows = counted(pruned, "failed row");
            text.push_str(&format!(
                " {rows} {were} pruned past retention and {are} no longer retryable."
            ));
        }
        text
    }

    const fn raced(&self) -> i64 {
        self.matched - self.retried - self.lost - self.conflicts.len() as i64
    }

    /// The sentence on jobs whose unique keys others have.
    pub(crate) fn left(&self) -> String {
        let named: Vec<_> =
            self.conflicts.iter().take(NAMED_MAX).map(|of| of.job.to_string()).collect();
        match (self.conflicts, self.conflicts.len() - named.len()) {
            ([], _) => String::new(),
            ([conflict], _) => Self::left_one(conflict),
            (all, more) => format!(
                "Skipped {} whose unique keys are held by other jobs: {}{}. Repeat the command after the other jobs finish.",
                counted(all.len() as i64, "job"),
                named.join(", "),
                if more > 0 {
                    format!(" and {} more", thousands(more as i64))
                } else {
                    String::new()
                },
            ),
        }
    }

    /// The same for one job.
    pub(crate) fn left_one(KeyConflict { job, holder }: &KeyConflict) -> String {
        match holder {
            Some(holder) => format!(
                "Skipped job {job}: job {holder} now holds its unique key. Repeat the command after that job finishes."
            ),
            None => format!(
                "Skipped job {job}: another transaction may be taking its unique key. Try again."
            ),
        }
    }

    /// Jobs whose unique keys others have, with the job that has the key of each, as JSON.
    pub(crate) fn conflicts_json(conflicts: &[KeyConflict]) -> Value {
        let one =
            |of: &KeyConflict| json!({ "job": of.job.0, "holder": of.holder.map(|job| job.0) });
        conflicts.iter().map(one).collect()
    }

    /// The result as JSON: `matched`, which is the sum of `retried`, `conflicts`, `lost` and `raced`, and
    /// `pruned_failed_count`, which is `null` for a retry by kind.
    pub(crate) fn to_json(self) -> Value {
        json!({
            "conflicts": Self::conflicts_json(self.conflicts),
            "lost": self.lost,
            "retried": self.retried,
            "matched": self.matched,
            "raced": self.raced(),
            "pruned_failed_count": self.pruned_failed_count,
        })
    }
}

#[cfg(test)]
mod tests {
    use awa::JobId;

    use super::*;

    fn told(retried: i64, matched: i64, pruned: Option<i64>) -> String {
        RetryFailed::new(retried, matched, pruned, &[], 0).unwrap().sentences()
    }

    #[test]
    fn one_is_not_many() {
        for (n, text) in [(0, "0 jobs"), (1, "1 job"), (2, "2 jobs"), (1_200, "1,200 jobs")] {
            assert_eq!(counted(n, "job"), text);
        }
    }

    /// `R032-10`: the matched/raced split is shown only if the two differ.
    #[test]
    fn matched_and_raced_are_split_where_they_differ() {
        assert_eq!(told(0, 0, None), "No failed jobs matched; nothing was retried.");
        assert_eq!(told(1, 1, None), "Retried 1 failed job.");
        assert_eq!(told(1_200, 1_200, Some(0)), "Retried 1,200 failed jobs.");
        let raced = " raced: retried, discarded or pruned by another session.";
        assert_eq!(
            told(10, 12, None),
            format!("Retried 10 of the 12 failed jobs that matched; 2{raced}")
        );
        assert_eq!(
            told(0, 1, None),
            format!("Retried 0 of the 1 failed job that matched; 1{raced}")
        );
        assert_eq!(
            told(5, 3, None),
            "Retried 5 failed jobs, 2 more than the 3 that matched at first."
        );
    }

    /// H49: the jobs that were left because of their keys are named.
    #[test]
    fn jobs_whose_keys_are_taken_are_named() {
        let left = |job, holder| KeyConflict { job: JobId(job), holder };
        let told = |retried, matched, conflicts: &[KeyConflict]| {
            RetryFailed::new(retried, matched, None, conflicts, 0).unwrap().sentences()
        };
        assert_eq!(
            told(2, 3, &[left(5, Some(JobId(9)))]),
            "Retried 2 of the 3 failed jobs that matched. Skipped job 5: job 9 now holds its unique key. Repeat the command after that job finishes."
        );
        assert_eq!(
            told(0, 1, &[left(5, None)]),
            "Retried 0 of the 1 failed job that matched. \
             Skipped job 5: another transaction may be taking its unique key. Try again."
        );
        let many: Vec<_> = (1..=12).map(|job| left(job, None)).collect();
        assert_eq!(
            told(0, 12, &many),
            "Retried 0 of the 12 failed jobs that matched. Skipped 12 jobs whose unique keys are held by other jobs: \
             1, 2, 3, 4, 5, 6, 7, 8, 9, 10 and 2 more. Repeat the command after the other jobs finish."
        );
    }

    /// `R032-10`: the N failed rows that were pruned past retention are reported if N > 0, in the
    /// right number.
    #[test]
    fn what_was_pruned_past_retention_is_said_where_there_is_some() {
        assert_eq!(
            told(3, 3, Some(1)),
            "Retried 3 failed jobs. 1 failed row was pruned past retention and is no longer retryable."
        );
        assert_eq!(
            told(0, 0, Some(1_042)),
            "No failed jobs matched; nothing was retried. \
             1,042 failed rows were pruned past retention and are no longer retryable."
        );
        for none in [None, Some(0)] {
            assert!(!told(3, 3, none).contains("pruned"), "{none:?}");
        }
    }

    /// `R032-10`, `R032-09`: JSON has all figures, and `null` if a retry by kind has none.
    #[test]
    fn a_program_gets_every_figure() {
        let json = |retried, matched, pruned| {
            RetryFailed::new(retried, matched, pruned, &[], 0).unwrap().to_json().to_string()
        };
        assert_eq!(
            json(10, 12, Some(3)),
            r#"{"conflicts":[],"lost":0,"matched":12,"pruned_failed_count":3,"raced":2,"retried":10}"#
        );
        assert_eq!(
            json(2, 2, None),
            r#"{"conflicts":[],"lost":0,"matched":2,"pruned_failed_count":null,"raced":0,"retried":2}"#
        );
    }

    /// A count that can't be negative is reported and not clamped.
    #[test]
    fn a_negative_count_is_a_fault() {
        for (counts, what) in [
            ((-1, 0, None), "retried"),
            ((0, -1, None), "matched"),
            ((0, 0, Some(-1)), "pruned_failed_count"),
        ] {
            let (retried, matched, pruned) = counts;
            let fault = RetryFailed::new(retried, matched, pruned, &[], 0);
            assert_eq!(fault, Err(Fault::Negative { what, value: -1 }));
        }
    }
}
