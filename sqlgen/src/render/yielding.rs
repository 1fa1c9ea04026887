//! Renders the step that stores the state of yielding.

use awa_core::{Delay, YieldState};

use super::{Texts, sql};
use crate::Statement;
use crate::encode::Values;

pub(super) fn store(sql: &Texts, state: &YieldState) -> Statement {
    let with_delay = |values: Values, delay: Option<Delay>| {
        let values = values.one(delay.map(|d| d.since)).one(delay.map(|d| d.seen_at));
        values.one(delay.map(|d| d.bytes))
    };
    let values = [state.dump, state.standby].into_iter().fold(Values::default(), with_delay);
    let values = values.one(state.mark.map(|mark| mark.xmin.0.cast_signed()));
    sql.bind(sql!(ring, "StoreYields"), values.one(state.mark.map(|mark| mark.at)))
}
