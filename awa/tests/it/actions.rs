//! Previews and performs actions on copies of random states. All paths must agree, and the plan must be true and complete.
//!
//! Set `AWA_TEST_SEED=random` and `AWA_TEST_CASES` to search further.

mod case;
mod claims;
mod compare;
mod confirm;
mod directed;
mod disturbed;
mod evidence;
mod generate;
mod handler;
mod omissions;
mod paths;
mod preview;
mod reference;
mod report;
mod rerun;
mod runs;
mod state;
mod tables;

use std::collections::BTreeSet;

use anyhow::Context;
use awa::Effect;
use awa_model_tests::random_tests;
use proptest::collection::vec;
use proptest::prop_oneof;
use proptest::strategy::{Just, Strategy};

use self::case::{Case, Request, Verb};
use self::preview::Preview;
use self::state::{Backend, State};

fn run<T>(backend: Backend, test: impl Future<Output = anyhow::Result<T>>) -> Result<T, String> {
    let mut runtime = tokio::runtime::Builder::new_current_thread();
    let runtime = runtime.enable_all().start_paused(backend == Backend::Memory).build().unwrap();
    runtime.block_on(test).map_err(|error| format!("{error:#}"))
}

fn check(backend: Backend, case: &Case) -> Result<BTreeSet<Effect>, String> {
    run(backend, compare::check(backend, case))
}

fn search(backend: Backend, cases: u32, verbs: impl Strategy<Value = Verb>) {
    let test = |case| check(backend, &case).map(drop);
    if let Err(failure) = random_tests::try_run(cases, None, &generate::case(verbs), test) {
        panic!("{failure}");
    }
}

/// A preview changes nothing, so one state serves many requests.
async fn check_previews(case: &Case, requests: &[Request]) -> anyhow::Result<()> {
    let state = State::build(Backend::Memory, case).await;
    let before = state.tables().await;
    for request in requests {
        if let Some(preview) = Preview::of(request, &state, &before).await? {
            reference::check(&preview).with_context(|| preview.to_string())?;
        }
    }
    Ok(())
}

fn search_previews(states: u32) {
    let verbs = || {
        prop_oneof![
            6 => generate::retry(),
            2 => generate::move_to(),
            1 => generate::cancel(),
            1 => Just(Verb::Rerun)
        ]
    };
    let values = (generate::case(verbs()), vec(generate::request(verbs()), 0..60));
    let test =
        |(case, requests): (_, Vec<_>)| run(Backend::Memory, check_previews(&case, &requests));
    if let Err(failure) = random_tests::try_run(states, None, &values, test) {
        panic!("{failure}");
    }
}

#[test]
fn random_plans_follow_the_manual() {
    search_previews(30);
}

#[test]
#[ignore = "large"]
fn many_random_plans_follow_the_manual() {
    search_previews(400);
}

#[test]
fn random_retries_follow_their_plans() {
    search(Backend::Memory, 25, generate::retry());
}

#[test]
fn random_removals_follow_their_plans() {
    search(Backend::Memory, 8, generate::removal());
}

#[test]
fn random_cancellations_follow_their_plans() {
    search(Backend::Memory, 20, generate::cancel());
}

#[test]
fn random_reschedules_follow_their_plans() {
    search(Backend::Memory, 8, generate::reschedule());
}

#[test]
fn random_moves_follow_their_plans() {
    search(Backend::Memory, 15, generate::move_to());
}

#[test]
fn random_reruns_follow_their_plans() {
    search(Backend::Memory, 10, Just(Verb::Rerun));
}

#[test]
fn actions_follow_their_plans_on_postgres() {
    let verbs = prop_oneof![
        generate::retry(),
        generate::removal(),
        generate::cancel(),
        generate::reschedule(),
        generate::move_to(),
        Just(Verb::Rerun)
    ];
    search(Backend::Postgres, 2, verbs);
}

#[test]
fn directed_cases_reach_every_effect() {
    let mut reached = BTreeSet::from(disturbed::EFFECTS);
    reached.extend(crate::workflows::erasures::EFFECTS);
    let mut failures = Vec::new();
    for scene in directed::scenes() {
        for (verb, target, expected) in &scene.requests {
            let case = scene.case(*verb, target.clone());
            match check(Backend::Memory, &case) {
                Ok(effects) if effects.iter().eq(*expected) => reached.extend(effects),
                Ok(effects) => failures
                    .push(format!("{:?}: {effects:?} instead of {expected:?}", case.request)),
                Err(failure) => failures.push(format!("{:?}: {failure}", case.request)),
            }
        }
    }
    assert!(failures.is_empty(), "{}", failures.join("\n\n"));
    assert_eq!(Vec::from_iter(reached), Effect::VARIANTS);
}
