//! Changes that depend on the stored limits. Each returns `None` if somebody else has changed those since it read them.

use awa::{Client, Limit, Limits, UserError};
use awa_core::ops::{Seen, SeenLimits};

use super::report::group_settings;
use super::{SHOWN_GROUPS, merge, read_group, with_advice};
use crate::options::limits::{Override, Set};
use crate::output::{Failed, NOT_ALLOWED};
use crate::wording::counted;

/// Each further try follows somebody else's change, so this many simultaneous commands all succeed.
const TRIES_MAX: usize = 20;

pub(super) async fn repeated<T, F>(change: impl Fn() -> F) -> Result<T, Failed>
where
    F: Future<Output = Result<Option<T>, Failed>>,
{
    for _ in 0..TRIES_MAX {
        if let Some(changed) = change().await? {
            return Ok(changed);
        }
    }
    Err(Failed::from(UserError::ChangedMeanwhile).with_code(NOT_ALLOWED))
}

/// Returns the queue's previous limits and its new ones.
pub(super) async fn set(
    client: &Client,
    options: &Set,
) -> Result<Option<(Option<Limits>, Limits)>, Failed> {
    let stored = client.seen_limits(&options.queue).await?;
    let limits = merge::limits(stored.limits(), options).map_err(Failed::input)?;
    if let Some(job) = client.job_failed_by(&options.queue, &limits).await? {
        let why =
            format!("the waiting job {job} would fail, because it lacks the ordering argument");
        let advice = "Check the argument's spelling, or add --allow-unordered";
        return Err(Failed::input(why).with(advice).with_code(NOT_ALLOWED));
    }
    let replaced = replace(client, &stored, Some(&limits), options.yes).await?;
    Ok(replaced.map(|_| (stored.limits().cloned(), limits)))
}

/// Returns whether the queue had limits.
pub(super) async fn remove(
    client: &Client,
    queue: &str,
    is_confirmed: bool,
) -> Result<Option<bool>, Failed> {
    let stored = client.seen_limits(queue).await?;
    replace(client, &stored, None, is_confirmed).await
}

/// Returns the group's new override, and the limits that apply to the group with it.
pub(super) async fn set_override(
    client: &Client,
    options: &Override,
) -> Result<Option<(Limit, Limit)>, Failed> {
    let of = &options.group;
    let stored = client.seen_limits(&of.queue).await?;
    let inherited = stored.limits().map(Limits::group_limit).unwrap_or_default();
    let (previous, _) = read_group(client, of).await?;
    let limit = merge::own_limit(previous, inherited, options.parts).map_err(Failed::input)?;
    let writer = client.expecting(Seen::Override(stored, of.group.clone(), previous));
    let written = unless_overtaken(writer.set_group_limit(&of.queue, &of.group, limit).await)?;
    Ok(written.map(|()| (limit, limit.or(inherited))))
}

/// Unless the change is confirmed, it fails if it would end pauses or overrides, and lists the first of those groups.
async fn replace(
    client: &Client,
    stored: &SeenLimits,
    limits: Option<&Limits>,
    is_confirmed: bool,
) -> Result<Option<bool>, Failed> {
    let mut ended = client.groups_ended_by(stored, limits).await?;
    if !ended.is_empty() && !is_confirmed {
        let groups = counted(ended.len() as u64, "group");
        let why = format!("this would end the pauses and overrides of {groups}");
        ended.truncate(SHOWN_GROUPS as usize);
        eprintln!("{}", group_settings(&ended));
        return Err(Failed::input(why).with("Pass --yes to end them").with_code(NOT_ALLOWED));
    }
    unless_overtaken(client.replace_limits(stored, limits.cloned(), &ended).await)
}

fn unless_overtaken<T>(written: Result<T, awa::Error>) -> Result<Option<T>, Failed> {
    match written {
        Ok(outcome) => Ok(Some(outcome)),
        Err(error) if error.as_user_error() == Some(&UserError::ChangedMeanwhile) => Ok(None),
        Err(error) => Err(with_advice(error)),
    }
}
