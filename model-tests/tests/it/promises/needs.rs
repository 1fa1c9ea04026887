//! Races of a prune with the jobs that need its expired failure. Every state must have the safety properties.

use super::*;

const NO_FLOOR: Floor = Floor::new(Span::ZERO);

/// The prune, a retry of the failure and one more actor.
fn race_with_prune(mut stage: Stage, failed: JobId, other: Act) -> Race {
    stage.run(Rotate::ring(Ring::Queue));
    let actors = [Act::Prune(Prune::oldest(Ring::Queue, NO_FLOOR)), stage.retry(failed), other];
    stage.race(actors, |end| end.world.check_safety()).always(|_, after| after.world.check_safety())
}

/// The need may commit before the survey, during the prune or after it.
pub(super) fn prune_against_a_new_dependant(mut stage: Stage) -> Race {
    stage.world.record_history(NO_FLOOR);
    let parent = stage.track(|_| {});
    let attempt = stage.claim();
    stage.run(fail(attempt));
    race_with_prune(stage, parent.id(), tracking(|t| t.parents = vec![parent]))
}

/// The failure is pruned together with its stopped dependant, which has a kept body. A retry by id begins with the restore.
pub(super) fn prune_against_a_restore(mut stage: Stage) -> Race {
    stage.world.record_history(NO_FLOOR);
    let parent = stage.track(|_| {});
    let dependant = stage.track(|t| t.parents = vec![parent]);
    let attempt = stage.claim();
    stage.run(fail(attempt));
    stage.serve();
    let restore = Step::RestoreDependants { jobs: vec![parent.id(), dependant.id()] };
    race_with_prune(stage, parent.id(), Act::Step(restore))
}
