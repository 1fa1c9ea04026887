//! Checks an action, and translates it for the planner.

use std::sync::Arc;

use awa_driver::Error;
use awa_driver::core::action::{Coverage, Forget, Request, Verb};
use awa_driver::core::ask::SurveyJobs;
use awa_driver::core::limits::{PRIORITY_MAX, TOKEN_LASTS};
use awa_driver::core::{Field, Instant, JobState, QueueName, Span, UserError, in_range};
use sha2::{Digest, Sha256};

use super::scope::{PAGE, Scope};
use super::{Action, Jobs, Selection, VerbWording};
use crate::payload::Payload;

impl Action<'_> {
    /// Also gives the selection its cutoff.
    pub(super) async fn request(&mut self) -> Result<(Request, Scope), Error> {
        let mut verb = self.verb.clone()?;
        let client = self.jobs.client;
        let mut selection = self.jobs.selection.clone();
        in_range(Field::Limit, i64::from(self.limit != Some(0)), 1, i64::MAX)?;
        in_range(Field::Limit, self.page_size as i64, 1, PAGE as i64)?;
        check(&verb, &selection)?;
        if let (Verb::Rerun(_), Some(plan)) = (&verb, &self.confirms) {
            check_rerun(plan.at, client.database_time().await?)?;
        }
        if let (Verb::Retry(options), Some(&[job])) = (&mut verb, selection.named())
            && matches!(options.forget, Some(Forget::From(Some(_))))
        {
            options.detail = client.load(job).await?.as_ref().and_then(Payload::shown_error_of);
        }
        // A cutoff would hide a job from an erasure if it finished during the search.
        let is_erasure = matches!(verb, Verb::Erase { .. });
        if selection.ids.is_none() && is_erasure {
            selection = selection.at(client.database_time().await?);
        } else if selection.ids.is_none() {
            let now = client.database_time().await?;
            // A later cutoff would not protect a job that is retried and fails again during the action.
            let cutoff = selection.until.map_or(now, |until| until.resolve(now).min(now));
            selection = selection.at(now).until(cutoff);
        }
        let mut scope = Scope::of(client, &selection).await?;
        // Most cancellations are deliberate, so cancelled jobs must be asked for.
        scope.states.retain(|state| {
            verb.states().contains(state)
                && (*state != JobState::Cancelled || is_erasure || selection.states.contains(state))
        });
        if matches!(verb, Verb::Cancel { .. }) {
            // A limit takes waiting jobs first.
            scope.states.sort_by_key(|state| verb.states().iter().position(|it| it == state));
        }
        if let Verb::Move { queue, priority, .. } = &verb {
            // A confirmation has its plan's cutoff, and leaves behind the keys that have grown.
            let is_whole = self.confirms.is_none() && self.coverage() != Coverage::Part;
            check_move(&self.jobs, &scope, queue.as_deref(), *priority, is_whole).await?;
        }
        let request = Request {
            verb,
            is_by_id: scope.is_by_id(),
            states: scope.states.clone(),
            queue: selection.queue.clone(),
            coverage: self.confirms.as_ref().map_or_else(|| self.coverage(), |plan| plan.coverage),
            until: scope.jobs.until.or(self.confirms.as_ref().and_then(|plan| plan.at)),
            digest: self.confirms.as_ref().map_or_else(|| self.digest(&scope), |plan| plan.digest),
            previewed: self.confirms.as_ref().map(|plan| Arc::clone(&plan.changed)),
            previewed_splits: self.confirms.as_ref().map(|plan| Arc::clone(&plan.losing_order)),
            previewed_withdrawn: self
                .confirms
                .as_ref()
                .map(|plan| Arc::clone(&plan.withdrawn))
                .unwrap_or_default(),
            wants_advice: self.wants_advice,
            page_size: self.page_size,
        };
        self.jobs.selection = selection;
        Ok((request, scope))
    }

    fn coverage(&self) -> Coverage {
        let mut rest = Selection { until: None, ..self.jobs.selection.clone() };
        let queue = rest.queue.take();
        let group = rest.content.group.take();
        let is_whole = rest == Selection::all() && self.limit.is_none() && self.among.is_none();
        match (queue, group) {
            (Some(_), None) if is_whole => Coverage::Queue,
            (Some(_), Some(_)) if is_whole => Coverage::Group,
            _ => Coverage::Part,
        }
    }

    /// Takes the period as it was given, because an age such as `since:2h` means another time when the action is repeated.
    fn digest(&self, scope: &Scope) -> i64 {
        let states = scope.states.clone();
        let mut terms = Selection { states, ..self.jobs.selection.clone() };
        let mut digest = Sha256::new();
        if let Some(period) = &self.period {
            terms = Selection { since: None, until: None, ..terms };
            digest.update(period);
        }
        digest.update(terms.to_string());
        for job in self.among.iter().flat_map(|jobs| jobs.iter()) {
            digest.update(job.0.to_le_bytes());
        }
        let bytes = digest.finalize();
        i64::from_le_bytes(std::array::from_fn(|at| bytes[at]))
    }
}

fn check(verb: &Verb, selection: &Selection) -> Result<(), UserError> {
    if let Some(word) = &selection.content.word {
        return Err(UserError::UnknownTerm { term: word.text().into() });
    }
    if let Verb::Retry(options) = verb
        && (options.args.is_some() || matches!(options.forget, Some(Forget::From(_))))
        && !matches!(selection.named(), Some([_]))
    {
        let why =
            "a retry with new args, from a step or from the start requires exactly one job id";
        return Err(UserError::Unsupported { why });
    }
    if matches!(verb, Verb::Erase { .. }) && selection.cause.is_some() {
        let why = "an erasure cannot select jobs by their cause: use `error:` instead";
        return Err(UserError::Unsupported { why });
    }
    if !selection.states.iter().all(|state| verb.states().contains(state)) {
        return Err(UserError::Unsupported { why: VerbWording::of(verb).rule });
    }
    Ok(())
}

/// The tokens of a plan's first confirmation must outlast its last.
fn check_rerun(planned_at: Option<Instant>, now: Instant) -> Result<(), UserError> {
    let why = match planned_at {
        Some(at) if now < at.after((TOKEN_LASTS / 2).into()) => return Ok(()),
        Some(_) => "the plan of a rerun expires after 12 hours: plan it again",
        None => "only the plan of a rerun can be confirmed, not its result",
    };
    Err(UserError::Unsupported { why })
}

/// Checks the destination even if no job matches, and that a cutoff splits no ordering keys of a whole queue or group.
async fn check_move(
    jobs: &Jobs<'_>,
    scope: &Scope,
    to: Option<&str>,
    priority: Option<i64>,
    is_whole: bool,
) -> Result<(), Error> {
    let client = jobs.client;
    let given = &jobs.selection;
    // A single missing job is reported before an invalid destination.
    if let Some(&[job]) = given.named()
        && client.run_settled(SurveyJobs { jobs: vec![job] }).await?.is_empty()
    {
        return Ok(());
    }
    in_range(Field::Priority, priority.unwrap_or(1), 1, PRIORITY_MAX.into())?;
    let Some(to) = to.or(given.queue.as_deref()).map(QueueName::existing).transpose()? else {
        return Ok(());
    };
    client.find_open_lanes(&to).await?;

    let Some((from, cutoff)) = scope.jobs.queue.as_ref().zip(scope.jobs.until) else {
        return Ok(());
    };
    if !is_whole || given.until.is_none() || *from == to {
        return Ok(());
    }
    let old = client.limits_of(from).await?.unwrap_or_default();
    let new = client.limits_of(&to).await?.unwrap_or_default();
    let moves_keys = old.order_arg().is_some() && old.order_arg() == new.order_arg();
    let newer = Selection { states: scope.states.clone(), until: None, ..given.clone() }
        .since(cutoff.after(Span::from_us(1)));
    if moves_keys && !client.jobs(newer).list(1).await?.is_empty() {
        let why = "the jobs of an ordering key move together, but some are newer than the cutoff: move the queue without a cutoff";
        return Err(UserError::Unsupported { why }.into());
    }
    Ok(())
}
