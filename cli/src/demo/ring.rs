//! Rotates and prunes the ring on demand. In production, a worker's maintenance does this.

use std::time::Duration;

use awa::engine::Ring;
use awa::engine::ops::{PruneOutcome, RotateOutcome};
use awa::{Client, Instant};

use crate::output::Failed;

/// The result of a turn of the ring.
#[derive(Default)]
pub(super) struct Turned {
    pub(super) pruned: usize,
    pub(super) carried: i64,
    pub(super) dropped: i64,
    pub(super) other: i64,
}

/// Fills the ring by rotation until no slot is ready, then prunes all sealed slots, oldest first:
/// an actual wrap.
pub(super) async fn turn_over(client: &Client, floor: Duration) -> Result<Turned, Failed> {
    fill(client).await?;
    let mut turned = Turned::default();
    while prune_one(client, floor, &mut turned).await? {}
    turn_claims(client).await?;
    Ok(turned)
}

/// Like [`turn_over`], with a floor that reaches back one to two seconds before `kept`, so that a
/// slow prune keeps later failures too. A floor has whole seconds and is recomputed for each prune.
pub(super) async fn turn_over_by(client: &Client, kept: Instant) -> Result<Turned, Failed> {
    fill(client).await?;
    let mut turned = Turned::default();
    loop {
        let age = client.database_time().await?.since(kept).whole_secs().unsigned_abs();
        if !prune_one(client, Duration::from_secs(age + 2), &mut turned).await? {
            return Ok(turned);
        }
    }
}

async fn fill(client: &Client) -> Result<(), Failed> {
    loop {
        match client.rotate(Ring::Queue).await? {
            RotateOutcome::Rotated { .. } => {}
            RotateOutcome::RingFull { .. } => return Ok(()),
            RotateOutcome::AlreadyRotated { current } => {
                return Err(Failed::other("rotate", format!("{current} is already open")));
            }
        }
    }
}

async fn prune_one(client: &Client, floor: Duration, turned: &mut Turned) -> Result<bool, Failed> {
    match client.prune_oldest(floor).await? {
        PruneOutcome::Pruned { carried_failed_rows, folded_failed, folded_other, .. } => {
            turned.pruned += 1;
            turned.carried += carried_failed_rows;
            turned.dropped += folded_failed;
            turned.other += folded_other;
            Ok(true)
        }
        PruneOutcome::Noop => Ok(false),
        // A reading of the counts may block the prune for a moment.
        PruneOutcome::Blocked { .. } => Ok(true),
        outcome @ (PruneOutcome::NotSealed { .. }
        | PruneOutcome::SkippedActive { .. }
        | PruneOutcome::Retained { .. }
        | PruneOutcome::Faulty { .. }) => Err(Failed::other("prune", outcome)),
    }
}

/// Turns the claim ring as well: its receipts are all closed.
async fn turn_claims(client: &Client) -> Result<(), Failed> {
    client.rotate(Ring::Claim).await?;
    client.prune(Ring::Claim, None, Duration::ZERO).await?;
    Ok(())
}
