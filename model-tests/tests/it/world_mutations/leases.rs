//! Mistakes with materialized leases.

use awa_core::{Ring, Span, Step};
use awa_model_tests::world::World;

use super::{Verdict, checked};
use crate::world_common::*;

/// An attempt is extended before and after the lease ring rotates.
pub(super) fn extended_twice(w: &mut World) -> Verdict {
    enqueue(w, 1);
    let receipt = claim_all(w).remove(0).receipt;
    let extend = Step::MaterializeLease { receipt, span: Span::from_secs(60), state: None };
    alone(w, A, &extend);
    rotate(w, Ring::Lease);
    alone(w, A, &extend);
    checked(w)
}
