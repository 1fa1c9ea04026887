//! Which jobs are charged when a worker dies.

use awa_core::death::Involvement::{Blamed, Bystander, Unexplained};
use awa_core::death::{Deaths, Involvement, suspect_wait};
use awa_core::{
    Attempt, BatchId, Ending, JobId, OverdueAttempt, Place, Receipt, RunLease, Slot, Span,
};

/// Takes a job through deaths, beginning with this attempt. Returns a letter for each (`c`ounted, `u`ncounted
/// or `f`ailed; uppercase if the job is then a suspect), and the last error.
fn suffer(first: i16, max_attempts: i16, parts: &[Involvement]) -> (String, String) {
    let index = Place::new(1).expect("in range");
    let (batch, job, run_lease) = (BatchId(4096), JobId(7), RunLease(1));
    let receipt = Receipt { claim_slot: Slot(0), batch, index, job, run_lease };
    let mut attempt =
        OverdueAttempt { receipt, attempt: Attempt(first), max_attempts, fenced: true };
    let (mut deaths, mut letters, mut last_error) =
        (Deaths::default(), String::new(), String::new());
    for part in parts {
        let (ending, after) = deaths.judge(&attempt, *part, "silent");
        deaths = after;
        let letter = match &ending {
            Ending::Retry { .. } => 'c',
            Ending::Snooze { .. } => 'u',
            Ending::Failed { .. } => 'f',
            Ending::Completed | Ending::Cancelled { .. } => panic!("{ending:?}"),
        };
        attempt.attempt.0 += i16::from(letter == 'c');
        letters.push(if deaths.is_suspect { letter.to_ascii_uppercase() } else { letter });
        last_error = ending.error().map_or(last_error, str::to_owned);
    }
    (letters, last_error)
}

/// H06: losing a node isolates no job that has attempts to spare.
#[test]
fn a_first_death_counts_unless_it_would_fail_the_job() {
    assert_eq!(suffer(1, 2, &[Unexplained]), ("c".into(), "silent".into()));
    assert_eq!(suffer(2, 2, &[Unexplained]).0, "U");
}

#[test]
fn a_culprit_fails_with_an_error_that_says_why() {
    let parts = [Unexplained, Unexplained, Blamed, Blamed, Blamed];
    let (letters, error) = suffer(1, 2, &parts);
    assert_eq!(letters, "cUUUF");
    let why = "the job probably kills its worker: it was the only running suspect in 3 of 5 worker deaths";
    assert_eq!(error, format!("{why}; silent"));
    assert_eq!(suffer(1, 4, &parts).0, "cUCCF");
}

#[test]
fn a_bystander_is_never_charged() {
    assert_eq!(suffer(2, 2, &[Bystander; 100]).0, format!("u{}", "U".repeat(99)));
}

/// A poison job kills twice before it is isolated, each time beside the same healthy suspect.
#[test]
fn a_running_suspect_survives_another_jobs_first_deaths() {
    assert_eq!(suffer(1, 2, &[Unexplained, Unexplained, Blamed, Blamed]).0, "cUUU");
    assert_eq!(suffer(1, 2, &[Bystander, Bystander]).0, "uU");
}

/// H18: a job that kills its worker before the start marker still runs out of attempts.
#[test]
fn uncounted_deaths_are_capped() {
    let (letters, error) = suffer(1, 3, &[Unexplained; 8]);
    assert_eq!(letters, "cUUUUUCF");
    assert_eq!(error, "the job may kill its worker: 8 workers died after claiming it; silent");
}

#[test]
fn a_job_with_one_attempt_never_runs_again() {
    for part in [Unexplained, Bystander, Blamed] {
        assert_eq!(suffer(1, 1, &[part]), ("f".into(), "silent".into()));
    }
}

#[test]
fn waiting_for_another_suspect_leaves_most_of_the_deadline() {
    let deadlines = [None, Some(Span::FOREVER), Some(Span::from_secs(1))];
    assert_eq!(deadlines.map(suspect_wait), [250, 250, 100].map(Span::from_ms));
}
