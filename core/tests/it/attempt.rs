//! The decision that ends an attempt, for every combination of facts.

use std::time::Duration;

use awa_core::attempt::{
    Again, By, Decision, Denial, Facts, HandlerError, HandlerRun, OutcomeKind, OwnEnd, StoppedIn,
    Suspension, decide,
};
use awa_core::doubt::{Evidence, Unmarked, is_doubtful};
use awa_core::promise::{Settlement, Watch};
use awa_core::rules::UNSUPPORTED_LIMIT;
use awa_core::{ClaimedJob, Ending, Instant, JobId, JobState, QueueName, RunLease};

use crate::admission::jobs;

const HOUR: Duration = Duration::from_secs(3600);

fn error(how: Again, pauses: bool) -> HandlerError {
    HandlerError {
        is_unknown: false,
        error: "no".into(),
        detail: None,
        how,
        by: By::Handler,
        pauses_group: pauses,
        pauses_queue: pauses,
    }
}

fn facts(run: HandlerRun) -> Facts {
    Facts {
        has_steps: false,
        unmarked: [].into(),
        earlier: Evidence::default(),
        logs: None,
        run,
        is_cancelled: false,
        stopped_in: StoppedIn::Handler,
        suspension: None,
        own_end: OwnEnd::None,
        settlement: Some(Settlement::completed(JobId(1), RunLease(1), Some("7".into()))),
        is_tracked: true,
        has_advanced: false,
        has_new_checkpoint: false,
        progress: Some("3".into()),
        unsupported_before: 0,
        unsupported_limit: UNSUPPORTED_LIMIT,
    }
}

fn decided(facts: Facts) -> Decision {
    decide(&jobs()[0], &QueueName::new("q").unwrap(), Instant::FIRST, facts)
}

/// Calls `check` for every way in which a started handler can end.
fn for_all(check: fn(&Facts, &Decision)) {
    use OwnEnd::{Committed, Committing, Dropped, HandedBack, Refused};
    let hows =
        [Again::Backoff, Again::After(HOUR), Again::Snooze(HOUR), Again::Elsewhere, Again::Never];
    let failures = hows
        .into_iter()
        .flat_map(|how| [false, true].map(|pauses| HandlerRun::Failed(error(how, pauses))));
    let watch = Some(Watch::new(JobId(1), Some(RunLease(1)), JobId(2), ""));
    let wait = Suspension { snooze: error(Again::Snooze(HOUR), false), watch };
    for run in failures.chain([HandlerRun::Succeeded, HandlerRun::Interrupted]) {
        for own_end in [OwnEnd::None, Dropped, HandedBack, Committing, Refused, Committed] {
            for (is_cancelled, waits) in
                [(false, false), (false, true), (true, false), (true, true)]
            {
                let suspension = waits.then(|| wait.clone());
                let facts = Facts { own_end, is_cancelled, suspension, ..facts(run.clone()) };
                check(&facts, &decided(facts.clone()));
            }
        }
    }
}

#[test]
fn a_job_completes_only_if_all_its_work_is_done() {
    for_all(|facts, decision| {
        let is_plain = facts.own_end == OwnEnd::None && facts.suspension.is_none();
        let is_done =
            facts.own_end == OwnEnd::Committed || (is_plain && facts.run == HandlerRun::Succeeded);
        assert_eq!(decision.state() == JobState::Completed, is_done, "{facts:?}");
        assert_eq!(decision.kind == OutcomeKind::Completed, is_done, "{facts:?}");
    });
}

#[test]
fn a_cancelled_job_does_not_run_again() {
    for_all(|facts, decision| {
        let is_final = [JobState::Completed, JobState::Failed, JobState::Cancelled]
            .contains(&decision.state());
        assert!(!facts.is_cancelled || decision.is_stored || is_final, "{facts:?}");
        assert!(facts.is_cancelled || decision.state() != JobState::Cancelled, "{facts:?}");
    });
}

#[test]
fn a_handler_cannot_ignore_its_suspension() {
    for_all(|facts, decision| {
        let waits = facts.suspension.is_some() && !facts.is_cancelled && !decision.is_stored;
        assert_eq!(decision.state() == JobState::WaitingExternal, waits, "{facts:?}");
    });
}

#[test]
fn effects_match_the_ending_and_are_stored_once() {
    for_all(|facts, decision| {
        let (end, effects) = (&decision.outcome.end, decision.outcome.effects.clone());
        assert_eq!(end.progress, facts.progress);
        if decision.is_stored {
            return assert_eq!(effects, None, "{facts:?}");
        }
        let (effects, state) = (effects.unwrap_or_default(), decision.state());
        assert_eq!(effects.settlement.is_some(), state == JobState::Completed, "{facts:?}");
        assert_eq!(
            effects.settles_failure,
            matches!(state, JobState::Failed | JobState::Cancelled)
        );
        if let Ending::Retry { delay, .. } | Ending::Snooze { delay, .. } = end.ending {
            let asks = matches!(&facts.run, HandlerRun::Failed(error) if error.pauses_group);
            assert_eq!(
                effects.pause,
                (asks && facts.suspension.is_none()).then_some(delay),
                "{facts:?}"
            );
        }
        assert_eq!(decision.outcome.queue_pause(), effects.pause, "{facts:?}");
    });
}

#[test]
fn a_plain_success_has_no_effects() {
    let plain = Facts { settlement: None, is_tracked: false, ..facts(HandlerRun::Succeeded) };
    assert_eq!(decided(plain).outcome.effects, None);
}

#[test]
fn a_job_that_was_promoted_early_watches_its_parent_again() {
    let decision = decided(facts(HandlerRun::Denied(Denial::ParentPending(JobId(9)))));
    assert_eq!((decision.state(), decision.was_admitted), (JobState::WaitingExternal, false));
    assert_eq!(decision.outcome.effects.unwrap().watch.unwrap().on_job, JobId(9));
}

#[test]
fn doubt_about_steps_only_grows() {
    let steps = |names: &[&str]| Unmarked::Steps(names.iter().map(|it| (*it).into()).collect());
    for (earlier, expected) in [
        (Evidence::default(), steps(&["new"])),
        (Evidence { stored: steps(&["old"]), ..Evidence::default() }, steps(&["new", "old"])),
        (Evidence { stored: Unmarked::Any, ..Evidence::default() }, Unmarked::Any),
        (Evidence { has_deaths: true, ..Evidence::default() }, Unmarked::Any),
        (Evidence { has_untraced_error: true, ..Evidence::default() }, Unmarked::Any),
    ] {
        let run = HandlerRun::Failed(error(Again::Backoff, false));
        let decision = decided(Facts { earlier, unmarked: ["new".into()].into(), ..facts(run) });
        assert_eq!(decision.outcome.effects.unwrap().doubt, Some(expected));
    }
}

#[test]
fn a_job_with_one_attempt_fails_in_doubt_if_its_work_is_cut_off() {
    let job = ClaimedJob { max_attempts: 1, ..jobs().remove(0) };
    let sleep = Suspension { snooze: error(Again::Snooze(HOUR), false), watch: None };
    let snooze = HandlerRun::Failed(sleep.snooze.clone());
    for (run, stopped_in, suspension, expected) in [
        (HandlerRun::Interrupted, StoppedIn::Handler, None, JobState::Failed),
        (HandlerRun::Interrupted, StoppedIn::Step, None, JobState::Failed),
        (snooze.clone(), StoppedIn::Step, Some(sleep.clone()), JobState::Failed),
        (HandlerRun::Interrupted, StoppedIn::Handler, Some(sleep), JobState::Scheduled),
        (HandlerRun::Interrupted, StoppedIn::Wait, None, JobState::Available),
        (HandlerRun::NotStarted, StoppedIn::Handler, None, JobState::Available),
        (snooze, StoppedIn::Step, None, JobState::Scheduled),
    ] {
        let facts = Facts { stopped_in, suspension, ..facts(run) };
        let decision = decide(&job, &QueueName::new("q").unwrap(), Instant::FIRST, facts.clone());
        assert_eq!(decision.state(), expected, "{facts:?}");
        if let Ending::Failed { error } = &decision.outcome.end.ending {
            assert!(is_doubtful(error) && decision.outcome.effects.unwrap().doubt.is_some());
        }
    }
}
