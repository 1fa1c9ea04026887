//! Renders the step that stores the state of yielding.

use awa_core::YieldState;

use super::{Texts, sql};
use crate::Statement;

pub(super) fn store(sql: &Texts, state: &YieldState) -> Statement {
    let YieldState { dump, standby, mark, .. } = *state;
    sql.bind(sql!(
        "ring/StoreYields",
        dump_since = dump.map(|delay| delay.since),
        dump_seen_at = dump.map(|delay| delay.seen_at),
        dump_bytes = dump.map(|delay| delay.bytes),
        standby_since = standby.map(|delay| delay.since),
        standby_seen_at = standby.map(|delay| delay.seen_at),
        standby_bytes = standby.map(|delay| delay.bytes),
        mark_xmin = mark.map(|mark| mark.xmin.0.cast_signed()),
        marked_at = mark.map(|mark| mark.at)
    ))
}
