//! An action with its jobs and options, and its translation for the library.

use std::hash::Hash;

use awa::parse::TimeParser;
use awa::{Client, Instant, JobId, Selection};

use super::{Action, rerun};
use crate::abandoned;
use crate::act::GRACE;
use crate::conditions::{Fields, text};

/// An action on some jobs. A preview and its confirmation build the same request.
#[derive(Clone)]
pub(crate) struct Request {
    pub(crate) action: Action,
    pub(crate) options: Options,
    pub(crate) selection: Selection,
    /// The ticked rows, which must match the selection too.
    pub(crate) ticked: Option<Vec<JobId>>,
    pub(crate) described: String,
    /// The label and the path of the link to where the viewer came from.
    pub(crate) back: (&'static str, String),
    /// The path of a new plan.
    pub(crate) preview: String,
}

impl Request {
    /// Everything that decides what is changed.
    pub(crate) fn key(&self) -> impl Hash {
        (self.action, self.options.fields(), &self.selection, &self.ticked)
    }

    /// The jobs and the options, for the audit log.
    pub(crate) fn logged(&self) -> String {
        self.described.clone() + &self.options.described()
    }

    pub(crate) fn action<'a>(&self, client: &'a Client) -> awa::Action<'a> {
        let jobs = client.jobs(self.selection.clone());
        let options = &self.options;
        let retry = |action: awa::Action<'a>| action.include_abandoned(options.includes_abandoned);
        let action = match self.action {
            // Each plan has a new cutoff, and still finishes an interrupted retry.
            Action::RetryDownstream => {
                retry(jobs.retry().start_anywhere().period_named("any".into()))
            }
            Action::Retry => retry(jobs.retry().only_selected()),
            Action::RetryForgetting => retry(jobs.retry().start_anywhere().forget_failures()),
            Action::Discard => jobs.discard(),
            Action::RetryNow | Action::RunNow => jobs.reschedule(None),
            Action::Rerun => jobs.rerun().rerun_token(options.token.as_deref().unwrap_or_default()),
            Action::Cancel => jobs.cancel(GRACE),
            Action::Reschedule => jobs.reschedule(options.run_at.map(awa::system_time)),
            Action::Move => jobs.move_to(options.queue.as_deref(), options.priority),
        };
        match &self.ticked {
            Some(ticked) => action.among(ticked.iter().copied()),
            None => action,
        }
    }
}

/// Where a move takes the jobs, when they are rescheduled for, what a retry includes, or the token of a rerun.
#[derive(Clone, Default)]
pub(crate) struct Options {
    queue: Option<String>,
    priority: Option<i64>,
    run_at: Option<Instant>,
    includes_abandoned: bool,
    token: Option<String>,
}

impl Options {
    pub(crate) fn of_retry(includes_abandoned: bool) -> Self {
        Self { includes_abandoned, ..Self::default() }
    }

    pub(super) fn read(
        action: Action,
        asked: &Fields,
        now: Option<Instant>,
    ) -> Result<Self, String> {
        let given = |name| Some(text(asked, name)).filter(|text| !text.is_empty());
        let is_retry =
            matches!(action, Action::RetryDownstream | Action::Retry | Action::RetryForgetting);
        let mut options = Self::of_retry(is_retry && abandoned::is_ticked(asked));
        if action == Action::Rerun {
            options.token = Some(rerun::token(asked)?);
        } else if action == Action::Move {
            let priority = given("priority")
                .map(|text| text.parse().map_err(|_| format!("{text:?} is not a priority.")));
            (options.queue, options.priority) =
                (given("target").map(String::from), priority.transpose()?);
            if options.queue.is_none() && options.priority.is_none() {
                return Err("Give a queue or a priority to move the jobs to.".to_owned());
            }
        } else if action == Action::Reschedule {
            let when = TimeParser::future()
                .assume_utc()
                .parse(text(asked, "at"))
                .map_err(|error| format!("{error}."))?;
            options.run_at = Some(
                when.absolute()
                    .or(now.map(|now| when.resolve(now)))
                    .ok_or("This request needs a timestamp.")?,
            );
        }
        Ok(options)
    }

    pub(super) fn fields(&self) -> Vec<(&'static str, String)> {
        let (abandoned, included) = abandoned::field(true);
        let all = [
            ("target", self.queue.clone()),
            ("priority", self.priority.map(|it| it.to_string())),
            ("at", self.run_at.map(Instant::rfc3339)),
            (rerun::TOKEN, self.token.clone()),
            (abandoned, self.includes_abandoned.then(|| included.to_owned())),
        ];
        all.into_iter().filter_map(|(name, value)| Some((name, value?))).collect()
    }

    /// Such as ` to mail with priority 1`.
    pub(super) fn described(&self) -> String {
        let parts = [
            self.queue.as_ref().map(|queue| format!(" to {}", crate::words::shown(queue))),
            self.priority.map(|priority| format!(" with priority {priority}")),
            self.run_at.map(|at| format!(" for {} UTC", at.utc())),
        ];
        parts.into_iter().flatten().collect::<String>()
            + abandoned::described(self.includes_abandoned)
    }
}
