//! Races of activation with a worker of an older release, which is actor 0.

use awa_model_tests::world::SessionId;

use super::model::{SETUP, claim};
use super::*;

fn with_plain_job(mut stage: Stage) -> Stage {
    stage.run(ask::EnqueueReady { jobs: vec![job().job] });
    stage
}

/// The first tracked job activates the installation while the older worker claims.
pub(super) fn activation_against_a_claim(stage: Stage) -> Race {
    let mut stage = with_plain_job(stage);
    stage.world.set_older_worker(Some(SessionId(0)));
    stage.race([Act::Claim(claim(10)), tracking(|_| {})], |end| {
        let states: Vec<_> = end.world.states().into_values().collect();
        ensure(states[1] == JobState::Available, "OlderWorkerExcluded")?;
        ensure((states[0] == JobState::Running) == (end.said("excluded") == 0), "ClaimIsAtomic")
    })
}

/// The older worker claimed before the activation, and finishes while its claim slot is needed.
pub(super) fn carry_against_an_outcome(stage: Stage) -> Race {
    let mut stage = with_plain_job(stage);
    stage.world.set_older_worker(Some(SETUP));
    let attempt = stage.claim();
    stage.world.set_older_worker(Some(SessionId(0)));
    stage.run(ask::Activate);
    stage.run(Rotate::ring(Ring::Claim));
    let carry = Prune::oldest(Ring::Claim, Floor::DEFAULT).with_receipts();
    stage.race([fail(attempt), Act::Prune(carry)], move |end| {
        ensure(end.state(attempt.receipt.job) == JobState::Failed, "OlderOutcomeAccepted")
    })
}
