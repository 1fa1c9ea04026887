//! Mutants that the explorer catches by the properties of the TLA+ models.

use awa_model_tests::explore::scene::{Action, State};
use awa_model_tests::explore::{Broken, Model, Witness};
use awa_model_tests::world::Property;

use super::*;

/// A scene whose World records its history, and in whose every state a property is checked.
struct Checking(Scene, Property);

impl Model for Checking {
    type State = State;
    type Action = Action;

    fn initial(&self) -> Vec<State> {
        let mut states = self.0.initial();
        states.iter_mut().for_each(|state| state.world.record_history(self.0.floor));
        states
    }

    fn actions(&self, state: &State, actions: &mut Vec<Action>) {
        self.0.actions(state, actions);
    }

    fn next(&self, state: &State, action: &Action) -> Option<State> {
        self.0.next(state, action)
    }

    fn check(&self, _before: Option<&State>, state: &State) -> Result<(), Broken> {
        state.world.check_property(self.1)
    }

    fn at_rest(&self, state: &State) -> bool {
        self.0.at_rest(state)
    }

    fn sometimes(&self) -> Vec<Witness<State>> {
        self.0.sometimes()
    }

    fn narrate(&self, before: &State, action: &Action, after: &State) -> String {
        self.0.narrate(before, action, after)
    }
}

pub(crate) fn scenes() -> Vec<(Scene, Property)> {
    let scene = |mutation, actors: &[&[Task]]| Scene {
        actors: actors.iter().map(|script| script.to_vec()).collect(),
        slots: (3, 1),
        mutation,
        ..Scene::default()
    };
    let fails = [ENQUEUE, CLAIM, FAIL, ROTATE, PRUNE];
    // The first claim after a rotation only learns of it.
    let completes = [ENQUEUE, CLAIM, CLAIM, COMPLETE, ROTATE, PRUNE];
    vec![
        (
            scene(Mutation::RingLockForgotten, &[&[ROTATE, PRUNE], &[ROTATE]]),
            Property::DestinationIsCurrent,
        ),
        (
            scene(Mutation::RollupOverwrites, &[&[&fails[..], &completes].concat()]),
            Property::PrunedFailedNeverFalls,
        ),
        (
            scene(Mutation::RetryDeletesReady, &[&[ENQUEUE, CLAIM, FAIL, Task::Retry]]),
            Property::ReadyLeavesBySlot,
        ),
        (
            scene(Mutation::GateIgnoresSlot, &[&[ENQUEUE, CLAIM], &[ROTATE]]),
            Property::FreeSlotIsPruned,
        ),
        (
            scene(
                Mutation::CompactIgnoresLease,
                &[&[ENQUEUE, CLAIM, COMPLETE], &[Task::Extend(HOUR)]],
            ),
            Property::LeaseHasOpenReceipt,
        ),
        (
            scene(
                Mutation::RemovalReopensReceipt,
                &[&[ENQUEUE, CLAIM, FAIL, Task::DeadLetter(JobId(1))]],
            ),
            Property::ClosedReceiptStaysClosed,
        ),
        (
            scene(
                Mutation::ScrubBlanksOtherJobs,
                &[&[ENQUEUE, CLAIM, COMPLETE, Task::Delete(JobId(1))], &[ENQUEUE]],
            ),
            Property::StoredJobIsNotBlank,
        ),
        (
            scene(
                Mutation::ScrubMissesEarlierRows,
                &[&[ENQUEUE, CLAIM, FAIL, Task::Retry, CLAIM, COMPLETE, Task::Delete(JobId(1))]],
            ),
            Property::DeletedJobIsBlank,
        ),
    ]
}

#[test]
fn violations_of_the_models_properties_are_caught() {
    for (scene, property) in scenes() {
        explore(&Checking(sound(&scene), property), STATES_MAX)
            .unwrap_or_else(|stopped| panic!("{property:?} without a mutation: {stopped}"));
        let stopped = explore(&Checking(scene, property), STATES_MAX).expect_err("it passes");
        println!("{stopped}");
        assert_eq!(stopped.counterexample().unwrap().broken.name, property.name());
    }
}
