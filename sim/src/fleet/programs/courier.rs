//! The service that steps call. Its ledger has every effect, whatever its caller has learnt.

use std::collections::BTreeMap;
use std::time::Duration;

use awa::Failure;

use super::syntax::{Defect, Id, Mishap, Step};

/// Longer than any backoff of a try.
const RETRY_AFTER: Duration = Duration::from_secs(7);

const TIMED_OUT: &str = "the request timed out";

/// What `?` makes of a client library's error.
pub(super) fn timed_out() -> Failure {
    std::io::Error::other(TIMED_OUT).into()
}

/// Whether the caller of a step that returned this failure cannot rule the effect out.
pub(super) fn leaves_doubt(failure: &Failure) -> bool {
    failure.is_unknown() || failure.message() == TIMED_OUT
}

/// What the courier knows about one step.
#[derive(Clone, Copy, Default)]
pub(super) struct Calls {
    /// The value of its effect. The courier is idempotent, so every later success returns that.
    pub(super) effect: Option<u64>,
    pub(super) has_failed: bool,
}

pub(super) enum Response {
    Sent(Result<u64, Failure>),
    /// The effect has happened, and the caller doesn't learn that.
    Lost(Mishap),
}

/// What has been done about an effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Settlement {
    /// Awa has reported that it has certainly not happened.
    RuledOut,
    Refunded,
    Undone,
}

#[derive(Default)]
pub(super) struct Courier {
    pub(super) calls: BTreeMap<Id, Calls>,
    settlements: BTreeMap<Id, Settlement>,
    /// Whether the outage is over.
    pub(super) is_fixed: bool,
}

impl Courier {
    /// A new effect gets the value `fresh`.
    pub(super) fn call(&mut self, Step(id, defect): Step, fresh: u64) -> Response {
        let is_first = !self.calls.contains_key(&id);
        let defect =
            if self.is_fixed && defect != Defect::Malformed { Defect::Sound } else { defect };
        let calls = self.calls.entry(id).or_default();
        let failure = match (defect, is_first) {
            (Defect::Unavailable, _) | (Defect::Flaky, true) => Failure::retry("unavailable"),
            (Defect::Throttled, true) => Failure::retry_after("throttled", RETRY_AFTER),
            (Defect::Closed, true) => Failure::snooze(Duration::from_secs(1)),
            (Defect::Closed, false) => Failure::retry("unavailable"),
            (Defect::Rejected | Defect::Malformed, _)
            | (Defect::RejectedOnce, true)
            | (Defect::SoundOnce | Defect::Lost { recovers: false, .. }, false) => {
                Failure::permanent("rejected")
            }
            (Defect::Lost { mishap, .. }, true) => {
                *calls = Calls { effect: Some(fresh), has_failed: true };
                return Response::Lost(mishap);
            }
            _ => return Response::Sent(Ok(*calls.effect.get_or_insert(fresh))),
        };
        calls.has_failed = true;
        Response::Sent(Err(failure))
    }

    pub(super) fn settle(&mut self, step: Id, settlement: Settlement) {
        if self.settlements.get(&step).is_none_or(|old| *old == Settlement::RuledOut) {
            self.settlements.insert(step, settlement);
        }
    }

    /// Checks that the step's effect and its settlement agree, whichever came first.
    pub(super) fn balance(&self, step: Id) -> Result<(), String> {
        let effect = self.calls.get(&step).and_then(|calls| calls.effect);
        match effect.and(self.settlements.get(&step)) {
            Some(Settlement::Refunded) => Err(format!("has parcel {step} shipped and refunded")),
            Some(Settlement::RuledOut) => {
                Err(format!("has the effect {step} in spite of `Failed`"))
            }
            Some(Settlement::Undone) | None => Ok(()),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const PARCEL: Step = Step(1, Defect::Lost { mishap: Mishap::Hangs, recovers: false });

    #[test]
    fn a_refund_conflicts_with_an_earlier_or_later_shipment() {
        let mut courier = Courier::default();
        courier.settle(1, Settlement::Refunded);
        assert_eq!(courier.balance(1), Ok(()));
        courier.call(PARCEL, 7);
        assert!(courier.balance(1).is_err());

        let mut courier = Courier::default();
        assert!(matches!(courier.call(PARCEL, 7), Response::Lost(_)));
        assert!(matches!(courier.call(PARCEL, 8), Response::Sent(Err(_))));
        courier.settle(1, Settlement::Refunded);
        assert!(courier.balance(1).is_err());
    }
}
