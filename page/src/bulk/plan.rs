//! Shows what the chosen action would do, and offers to confirm it.

use std::sync::Arc;
use std::time::Duration;

use awa::{ActionReport, Effect, Instant, JobState, UserError};
use axum::extract::{Query, RawQuery, State};
use axum::response::Response;
use maud::{Markup, html};
use tokio::sync::watch;

use super::subject::{Subject, listed};
use super::{Action, Options, Rejection, Request, answer, choices, invalid, rerun, unread};
use crate::conditions::{Fields, text};
use crate::layout::{self, Page, Section, Viewer};
use crate::live::{self, Updates};
use crate::plans::{Plan, Progress};
use crate::words::{counted, shown};
use crate::{App, abandoned, effects};

/// Time before a count from which on finished jobs are left out: some of them may not be committed yet, so that they can't be counted.
const SETTLED_AFTER: Duration = Duration::from_secs(5);

pub(super) async fn preview(
    State(app): State<Arc<App>>,
    viewer: Viewer,
    RawQuery(query): RawQuery,
    Query(asked): Query<Fields>,
) -> Response {
    if rerun::needs_token(&asked) {
        return match app.client.database_time().await {
            Ok(now) => {
                layout::redirect(&viewer, &rerun::with_token(&query.unwrap_or_default(), now))
            }
            Err(error) => {
                layout::whole(&app, &viewer, &layout::unread(Section::Jobs, &error.into()), false)
            }
        };
    }
    let (progress, lines) = watch::channel(String::new());
    let render =
        |app: Arc<App>, viewer| async move { page(&app, &viewer, &asked, &progress).await };
    let page = render(Arc::clone(&app), viewer.clone());
    live::with_progress(app, viewer, Section::Jobs, Updates::None, page, lines).await
}

pub(super) async fn page(app: &App, viewer: &Viewer, asked: &Fields, progress: &Progress) -> Page {
    let failed = |(status, why): Rejection| {
        layout::failed(Section::Jobs, status, "This action could not be planned", &why)
    };
    let preview = match Subject::read(asked) {
        Ok(subject) => Preview { app, viewer, asked, subject },
        Err(why) => return failed(invalid(why)),
    };
    preview.next_step(progress).await.unwrap_or_else(|rejection| {
        let page = failed(rejection);
        Page { main: html! { (page.main) p.below { (preview.back()) } }, ..page }
    })
}

struct Preview<'a> {
    app: &'a App,
    viewer: &'a Viewer,
    asked: &'a Fields,
    subject: Subject,
}

impl Preview<'_> {
    /// Asks for the action and its options until they are known, and then shows the plan.
    async fn next_step(&self, progress: &Progress) -> Result<Page, Rejection> {
        if matches!(&self.subject, Subject::Ticked { jobs, .. } if jobs.is_empty()) {
            let main =
                html! { p.lede { "Tick some rows of the list first." } p.below { (self.back()) } };
            return Ok(answer("No jobs are selected".to_owned(), main));
        }
        let action = match (text(self.asked, "do"), self.subject.states()) {
            ("", [JobState::Failed | JobState::Cancelled]) => Action::RetryDownstream,
            ("", _) => return self.check_search().await.map(|()| self.ask_action()),
            (name, _) => Action::named(name).map_err(invalid)?,
        };
        let needs_options = matches!(action, Action::Move | Action::Reschedule);
        if needs_options
            && !["target", "priority", "at"].iter().any(|name| self.asked.contains_key(*name))
        {
            self.check_search().await?;
            return Ok(self.ask_options(action, None));
        }
        match self.plan(action, progress).await {
            Err((status, why)) if needs_options => {
                Ok(Page { status, ..self.ask_options(action, Some(&why)) })
            }
            planned => planned,
        }
    }

    fn address(&self) -> String {
        format!("{}jobs/change", self.viewer.root)
    }

    fn back(&self) -> Markup {
        let (label, path) = self.subject.back();
        html! { a href={ (self.viewer.root) (path) } { (label) } }
    }

    /// Rejects a search that no plan would accept, before the viewer is asked for more. It scans no jobs.
    async fn check_search(&self) -> Result<(), Rejection> {
        let Subject::All { search, .. } = &self.subject else { return Ok(()) };
        let jobs = search.jobs(self.app).map_err(invalid)?;
        if let Some(word) = &jobs.content().word {
            return Err(unread(UserError::UnknownTerm { term: word.text().into() }.into()));
        }
        Box::pin(self.app.client.jobs(jobs).start_find(None, 1)).await.map(drop).map_err(unread)
    }

    fn ask_action(&self) -> Page {
        let main = html! {
            p.lede { "Selection: " (self.subject.described()) ". Each action shows its plan first." }
            div.do { @for action in Action::offered(self.subject.states()) { (choices::link(self.viewer, &self.subject, action)) } }
            p.below { (self.back()) }
        };
        answer("Choose an action".to_owned(), main)
    }

    fn ask_options(&self, action: Action, error: Option<&str>) -> Page {
        let typed = |name| text(self.asked, name);
        let main = html! {
            p.lede { "Selection: " (self.subject.described()) "." }
            form.stacked method="get" action=(self.address()) {
                @if let Some(error) = error { p.now role="alert" { (shown(error)) } }
                (self.subject.inputs(action, &Options::default()))
                @if action == Action::Move {
                    label { "To queue" input type="text" name="target" value=(typed("target")) placeholder="unchanged" spellcheck="false" autocapitalize="off"; }
                    label { "Priority" select name="priority" {
                        option value="" { "unchanged" }
                        @for priority in ["1", "2", "3", "4"] { option selected[priority == typed("priority")] { (priority) } }
                    } }
                } @else {
                    label { "Run at (UTC)" input type="text" name="at" value=(typed("at")) placeholder="2h, or 2026-12-17 03:12" spellcheck="false" required; }
                }
                div.do { button.go { "Show the plan" } (self.back()) }
            }
        };
        answer(
            action.command(if matches!(self.subject, Subject::Job(_)) { "a job" } else { "jobs" }),
            main,
        )
    }

    async fn plan(&self, action: Action, progress: &Progress) -> Result<Page, Rejection> {
        let Self { app, viewer, asked, subject } = self;
        let now = app.client.database_time().await.map_err(unread)?;
        let must_settle = takes_finished(action) && matches!(subject, Subject::All { .. });
        let chosen_at = if action == Action::Rerun {
            rerun::chosen_at(asked, now).map_err(invalid)?
        } else {
            now
        };
        let cutoff = if must_settle { chosen_at.before(SETTLED_AFTER.into()) } else { chosen_at };
        let options = Options::read(action, asked, Some(now)).map_err(invalid)?;
        let request = subject.request(app, action, options, cutoff).map_err(invalid)?;
        let plan = Plan::of(request.action(&app.client), progress).await.map_err(unread)?;
        let report = &plan.report;
        let until = report.cutoff().unwrap_or(cutoff);
        let inputs = subject.inputs(action, &request.options);
        let controls = html! {
            (confirmation(app, &viewer.action("jobs/change"), &request, &plan, until, &inputs))
            (self.back())
        };
        let main = html! {
            @if asked.contains_key("resumed") { p.lede.soon { "The group is resumed, but these jobs still wait for their retry, and hold back any later jobs of their ordering keys." } }
            (self.scope(action, report.matched(), until))
            @if crate::search::skips_hidden_kinds(&request.selection) { p.lede { "It leaves out job kinds with hidden args, because they cannot be searched." } }
            @if effects::changed(report) > 0 { (action.consequences()) }
            @if action == Action::Rerun { (rerun::caveat(report)) }
            (effects::list(app, viewer, report))
            (effects::jobs(app, viewer, report, now, &controls))
            (self.variants(&request, report))
        };
        Ok(answer(title(&request, report), main))
    }

    fn scope(&self, action: Action, matched: u64, until: Instant) -> Markup {
        let subject = &self.subject;
        let states = subject.states_taken(action);
        html! {
            p.lede {
                @match subject {
                    Subject::Job(_) => { "This applies to " (subject.described()) "." }
                    Subject::Ticked { jobs, .. } => {
                        "This applies to the " (subject.described()) "."
                        @if let gone @ 1.. = (jobs.len() as u64).saturating_sub(matched) {
                            " It leaves out " (counted(gone, "job")) " in another state or no longer in the list."
                        }
                    }
                    Subject::All { .. } => {
                        "This applies to " (subject.described()) ". It leaves out jobs that "
                        @if takes_finished(action) { "finished" } @else { "were enqueued" } " after " (until.utc()) " UTC."
                    }
                }
                @if states.len() < subject.states().len() && (subject.search().is_some() || matched == 0) {
                    " " b { "It selects only " (listed(&states)) " jobs." }
                    @if action == Action::RetryDownstream && subject.states().contains(&JobState::Retryable) {
                        " Retryable jobs keep their backoff until you choose Retry now."
                    }
                }
            }
        }
    }

    /// Leads to the plans of the same action with more or fewer jobs.
    fn variants(&self, Request { action, options, .. }: &Request, plan: &ActionReport) -> Markup {
        let subject = &self.subject;
        let link = |subject: &Subject, action, label: &str| {
            html! { a.button href={ (self.viewer.root) (subject.path_with(action, options)) } { (label) } }
        };
        html! { div.do.apart {
            @if let Some(wider) = subject.with_cancelled(*action) { (link(&wider, *action, "Include cancelled jobs…")) }
            @if plan.count(Effect::GivenUp) > 0 && !abandoned::is_ticked(self.asked) {
                (abandoned::option(&self.address(), &subject.inputs(*action, options)))
            }
            @for (variant, effect) in [(Action::Retry, Effect::Revived), (Action::RetryForgetting, Effect::Replays)] {
                @if *action == Action::RetryDownstream && plan.changed() > 0 && plan.count(effect) > 0 { (link(subject, variant, variant.label())) }
            }
            // This address has not chosen the retry.
            @if text(self.asked, "do").is_empty() && plan.matched() > 0 { (choices::link(self.viewer, subject, Action::Discard)) }
        } }
    }
}

fn takes_finished(action: Action) -> bool {
    action.states().iter().all(|state| state.is_terminal())
}

pub(super) fn title(Request { action, options, .. }: &Request, plan: &ActionReport) -> String {
    match effects::changed(plan) {
        0 if rerun::is_done(plan) => "This rerun is already done".to_owned(),
        0 => format!("No jobs would be {}", action.wording().participle),
        jobs => format!("{}{}?", action.command(&counted(jobs, "job")), options.described()),
    }
}

/// The form that confirms a plan, unless it would change nothing.
pub(super) fn confirmation(
    app: &App,
    address: &str,
    request: &Request,
    plan: &Plan,
    until: Instant,
    inputs: &Markup,
) -> Markup {
    html! {
        // An interrupted retry can have jobs left downstream although none matches.
        @if let Some(command) = effects::command(request.action, &plan.report) {
            form method="post" action=(address) {
                (inputs)
                input type="hidden" name="until" value=(until.unix_us());
                (app.plans.keep(request.key(), plan))
                (request.action.button(&command))
            }
        }
    }
}
