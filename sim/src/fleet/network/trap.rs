//! Faults that are aimed at a chosen engine step.

use std::time::Duration;

use awa::engine::Step;

/// The message of a round trip that is lost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::fleet) enum Loss {
    Request,
    Response,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::fleet) enum Effect {
    /// Loses one message.
    Lose(Loss),
    /// Delays one response.
    Delay(Duration),
    /// Loses every request, until the trap is removed.
    Block,
}

#[derive(Clone, Copy)]
pub(in crate::fleet) struct Trap {
    pub(in crate::fleet) is_aimed_at: fn(&Step) -> bool,
    pub(in crate::fleet) effect: Effect,
}

/// The effect of a trap on a flush with these steps. Removes a trap that works only once.
pub(super) fn spring(trap: &mut Option<Trap>, steps: &[Step]) -> Option<Effect> {
    let effect = trap.filter(|trap| steps.iter().any(trap.is_aimed_at))?.effect;
    trap.take_if(|_| effect != Effect::Block);
    Some(effect)
}
