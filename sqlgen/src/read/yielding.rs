//! Reads the readers that truncations yield to, and the stored state of yielding.

use awa_core::{Delay, Mark, Readers, Reply, Xid, YieldState};

use super::instant;
use crate::row::{Misshapen, Row, Timestamptz, Xid8};

pub(super) fn readers<R: Row>(row: &R) -> Result<Readers, Misshapen> {
    let mut readers = Readers::default();
    (readers.hold, readers.dump) = (row.get("hold")?, row.get("dump")?);
    readers.standby = row.get::<Option<String>>("standby")?.zip(xid(row, "standby_xmin")?);
    readers.dump_has_locks = row.get("dump_has_locks")?;
    readers.has_state = row.get("has_state")?;
    Ok(readers)
}

pub(super) fn yields<R: Row>(row: &R) -> Result<Reply, Misshapen> {
    let mut state = YieldState::default();
    (state.dump, state.standby) = (delay(row, "dump")?, delay(row, "standby")?);
    let mark = xid(row, "mark_xmin")?.zip(instant(row, "marked_at")?);
    state.mark = mark.map(|(xmin, at)| Mark::new(xmin, at));
    let (Timestamptz(now), Xid8(xmin)) = (row.get("now")?, row.get("xmin")?);
    Ok(Reply::YieldsRead { now, xmin, bytes: row.get("bytes")?, state })
}

fn delay<R: Row>(row: &R, cause: &str) -> Result<Option<Delay>, Misshapen> {
    let Some(since) = instant(row, &format!("{cause}_since"))? else { return Ok(None) };
    let Timestamptz(seen_at) = row.get(&format!("{cause}_seen_at"))?;
    Ok(Some(Delay::new(since, seen_at, row.get(&format!("{cause}_bytes"))?)))
}

fn xid<R: Row>(row: &R, name: &str) -> Result<Option<Xid>, Misshapen> {
    Ok(row.get::<Option<i64>>(name)?.map(|id| Xid(id.cast_unsigned())))
}
