//! The jobs that an address or a form asks to change, and the states among them that an action takes.

use awa::{Instant, JobId, JobState, Selection};
use maud::Markup;

use super::{Action, Options, Request};
use crate::App;
use crate::conditions::{Fields, text};
use crate::search::Search;
use crate::views::{hidden, query};

#[derive(Clone)]
pub(super) enum Subject {
    Job(JobId),
    /// Rows of a list. None being ticked must not mean all jobs.
    Ticked {
        search: Search,
        jobs: Vec<JobId>,
    },
    All {
        search: Search,
        includes_cancelled: bool,
    },
}

impl Subject {
    pub(super) const fn all(search: Search) -> Self {
        Self::All { search, includes_cancelled: false }
    }

    pub(super) fn read(asked: &Fields) -> Result<Self, String> {
        let id = |id: &str| id.parse().map(JobId).map_err(|_| format!("{id:?} is not a job id."));
        if let Some(job) = asked.get("job") {
            return id(job).map(Self::Job);
        }
        let search = Search::read(asked)?;
        let ticked = asked.keys().filter_map(|name| name.strip_prefix("job-"));
        let mut jobs = ticked.map(id).collect::<Result<Vec<_>, _>>()?;
        jobs.sort();
        jobs.dedup();
        if asked.contains_key("selected") || !jobs.is_empty() {
            return Ok(Self::Ticked { search, jobs });
        }
        Ok(Self::All { search, includes_cancelled: text(asked, "cancelled") == "on" })
    }

    pub(super) const fn search(&self) -> Option<&Search> {
        match self {
            Self::Job(_) => None,
            Self::Ticked { search, .. } | Self::All { search, .. } => Some(search),
        }
    }

    /// The states that its jobs may be in.
    pub(super) fn states(&self) -> &[JobState] {
        self.search()
            .map(Search::states)
            .filter(|states| !states.is_empty())
            .unwrap_or(&JobState::ALL)
    }

    /// The same with cancelled jobs, if the action leaves them out. Most cancellations are deliberate, so they must be asked for.
    pub(super) fn with_cancelled(&self, action: Action) -> Option<Self> {
        let Self::All { search, includes_cancelled: false } = self else { return None };
        let is_left_out =
            search.states().is_empty() && action.states().contains(&JobState::Cancelled);
        is_left_out.then(|| Self::All { search: search.clone(), includes_cancelled: true })
    }

    pub(super) fn states_taken(&self, action: Action) -> Vec<JobState> {
        let mut states = action.states().to_vec();
        states.retain(|state| self.states().contains(state));
        if self.with_cancelled(action).is_some() {
            states.retain(|state| *state != JobState::Cancelled);
        }
        states
    }

    pub(super) fn described(&self) -> String {
        match self {
            Self::Job(job) => format!("job {job}"),
            Self::Ticked { jobs, .. } => format!(
                "selected jobs {}",
                Vec::from_iter(jobs.iter().map(JobId::to_string)).join(", ")
            ),
            Self::All { search, .. } => search.described(),
        }
    }

    /// The label and the path of the link to where the viewer came from.
    pub(super) fn back(&self) -> (&'static str, String) {
        match self {
            Self::Job(job) => ("Back to the job", format!("jobs/{job}")),
            Self::Ticked { search, .. } | Self::All { search, .. } => {
                ("Back to the list", search.list())
            }
        }
    }

    /// Renders the fields that lead to a plan.
    fn render<T>(&self, action: Action, options: &Options, render: fn(&[(&str, &str)]) -> T) -> T {
        let on = |name: &str| (name.to_owned(), "on".to_owned());
        let mut own = Vec::from_iter(
            options.fields().into_iter().map(|(name, value)| (name.to_owned(), value)),
        );
        match self {
            Self::Job(job) => own.push(("job".to_owned(), job.to_string())),
            Self::Ticked { jobs, .. } => {
                own.push(on("selected"));
                own.extend(jobs.iter().map(|job| on(&format!("job-{job}"))));
            }
            Self::All { includes_cancelled: true, .. } => own.push(on("cancelled")),
            Self::All { .. } => {}
        }
        let mut fields = self.search().map(Search::fields).unwrap_or_default();
        fields.extend(own.iter().map(|(name, value)| (&**name, &**value)));
        fields.push(("do", action.name()));
        render(&fields)
    }

    pub(super) fn inputs(&self, action: Action, options: &Options) -> Markup {
        self.render(action, options, hidden)
    }

    pub(super) fn path_with(&self, action: Action, options: &Options) -> String {
        format!("jobs/change{}", self.render(action, options, query))
    }

    pub(super) fn path(&self, action: Action) -> String {
        self.path_with(action, &Options::default())
    }

    /// The action on these jobs. Of a list, it leaves out those that finished or were enqueued after `until`.
    pub(super) fn request(
        &self,
        app: &App,
        action: Action,
        options: Options,
        until: Instant,
    ) -> Result<Request, String> {
        let states = self.states_taken(action);
        if states.is_empty() {
            return Err(format!(
                "{:?} is not an action on {} jobs. It applies to {} jobs.",
                action.name(),
                listed(self.states()),
                listed(action.states())
            ));
        }
        let narrowed = |jobs: Selection| {
            let until = jobs.period()[1].map_or(until, |asked| asked.min(until));
            // Without states, the library also follows jobs that change their state meanwhile.
            if jobs.states().is_empty() && matches!(action, Action::Cancel | Action::Move) {
                return jobs.until(until);
            }
            states.iter().copied().fold(jobs.in_any_state(), Selection::state).until(until)
        };
        let mut described = self.described();
        let (selection, ticked) = match self {
            // By id, the library would run a scheduled job too.
            Self::Job(job) if action == Action::RetryNow => {
                (narrowed(Selection::all()), Some(vec![*job]))
            }
            Self::Job(job) => (Selection::ids([*job]), None),
            Self::Ticked { search, jobs } => {
                (narrowed(search.jobs_if_ticked(app)?), Some(jobs.clone()))
            }
            Self::All { search, .. } => {
                if states.len() < self.states().len() {
                    described = format!("{described} ({} only)", listed(&states));
                }
                let jobs = search.jobs(app)?;
                // The library sets this cutoff itself. It rejects any other that could split an ordering key.
                let moves_keys = action == Action::Move && is_whole_queue_or_group(&jobs);
                (if moves_keys { jobs } else { narrowed(jobs) }, None)
            }
        };
        let preview = self.path_with(action, &options);
        Ok(Request { action, options, selection, ticked, described, back: self.back(), preview })
    }
}

fn is_whole_queue_or_group(jobs: &Selection) -> bool {
    let [Some(queue), _, _] = jobs.texts() else { return false };
    let group = jobs.content().group.as_deref();
    *jobs == group.into_iter().fold(Selection::all().queue(queue), Selection::group)
}

/// Such as `failed and cancelled`.
pub(super) fn listed(states: &[JobState]) -> String {
    match &Vec::from_iter(states.iter().map(|state| state.as_str()))[..] {
        _ if states == Action::Cancel.states() => "unfinished".to_owned(),
        [first @ .., last] if !first.is_empty() => format!("{} and {last}", first.join(", ")),
        names => names.concat(),
    }
}
