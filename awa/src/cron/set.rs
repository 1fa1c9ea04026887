//! Sets a schedule at run time, alone or in the caller's transaction.

use std::fmt;
use std::pin::Pin;
use std::task::{Context, Poll};

use awa_driver::core::Instant;
use awa_driver::core::ask::{ReadOwnXid, ReadSchedules, StoreSchedule};
use awa_driver::core::ops::{SCHEDULES_LANE, lane_of};
use awa_driver::{BoxFuture, Error, Executor};

use super::definition::{Definition, NewSchedule};
use crate::client::Client;

/// A pending [`Client::set_schedule`]. Await it, optionally after attaching your own transaction with
/// [`SetSchedule::tx`].
#[must_use = "nothing is stored until this is awaited"]
pub struct SetSchedule<'a> {
    client: &'a Client,
    name: &'a str,
    schedule: NewSchedule,
    alone: BoxFuture<'a, Result<Instant, Error>>,
}

impl<'a> SetSchedule<'a> {
    pub(crate) fn new(client: &'a Client, name: &'a str, schedule: NewSchedule) -> Self {
        let alone = Box::pin(set_alone(client, name, schedule.clone()));
        Self { client, name, schedule, alone }
    }

    /// Sets the schedule in the caller's transaction, which must be READ COMMITTED. See
    /// [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    ///
    /// The change takes effect at commit. Until the transaction ends, this schedule doesn't fire, and other
    /// changes to it wait.
    ///
    /// # Errors
    /// Same as without a transaction. Fails with [`Error::as_isolation`] at a stricter isolation level. After
    /// a server error, the transaction must be rolled back.
    pub async fn tx(self, mut transaction: impl Executor) -> Result<Instant, Error> {
        let Self { client, name, schedule, alone: _ } = self;
        let definition = checked(client, name, schedule).await?;
        loop {
            let read = ReadSchedules::named(name);
            let seen = client.embedded().drive(&mut transaction, read).await?;
            let status = definition.replacing(client, None, seen)?;
            let next_at = status.schedule.next_at;
            let store = (StoreSchedule { status }, ReadOwnXid);
            let (is_stored, xid) = client.embedded().drive(&mut transaction, store).await?;
            if is_stored {
                if let Some(xid) = xid {
                    client.wake_on_commit(xid, vec![SCHEDULES_LANE]);
                }
                return Ok(next_at);
            }
        }
    }
}

impl Future for SetSchedule<'_> {
    type Output = Result<Instant, Error>;

    fn poll(self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<Self::Output> {
        self.get_mut().alone.as_mut().poll(context)
    }
}

impl fmt::Debug for SetSchedule<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("SetSchedule").field("name", &self.name).finish_non_exhaustive()
    }
}

async fn set_alone(client: &Client, name: &str, schedule: NewSchedule) -> Result<Instant, Error> {
    let next_at = checked(client, name, schedule).await?.store(client, None).await?;
    client.schedule_changes().send_replace(());
    client.wake(vec![SCHEDULES_LANE]);
    Ok(next_at)
}

async fn checked(client: &Client, name: &str, schedule: NewSchedule) -> Result<Definition, Error> {
    let definition = schedule.into_definition(name)?;
    for job in definition.jobs() {
        let lanes = client.find_open_lanes(&job.queue).await?;
        lane_of(&job.queue, &lanes, job.priority.0.into(), job.shard)?;
    }
    definition.warn_if_ambiguous();
    Ok(definition)
}
