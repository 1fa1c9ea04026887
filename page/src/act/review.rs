//! Shows the plan of a job's form before the form changes anything.
//!
//! The plan depends on what the operator has entered, so the form is posted to its route twice: first with [`input`], and then with
//! the plan's token. A script sends neither, and acts at once.

use std::collections::BTreeMap;

use awa::{Action, ActionReport, Effect, JobId};
use axum::http::StatusCode;
use axum::response::Response;
use maud::{Markup, html};

use crate::conditions::Fields;
use crate::layout::{self, Page, Section, Viewer};
use crate::plans::{self, Confirmed, Plan, Progress};
use crate::words::counted;
use crate::{App, bulk, effects};

const FIELD: &str = "review";

/// Makes a form lead to its plan.
pub(super) fn input() -> Markup {
    html! { input type="hidden" name=(FIELD) value="on"; }
}

pub(super) enum Next {
    Show(Response),
    /// With the plan that the form confirms, if any.
    Act(Option<Box<ActionReport>>),
}

/// A submitted form.
pub(super) struct Review<'a> {
    pub(super) job: JobId,
    pub(super) route: &'static str,
    /// Decides the label and the colour of the button.
    pub(super) verb: bulk::Action,
    pub(super) title: String,
    /// What the operator has entered, unless the title says it.
    pub(super) details: Markup,
    pub(super) form: &'a Fields,
}

impl Review<'_> {
    pub(super) async fn next<'a>(
        &self,
        app: &App,
        viewer: &Viewer,
        action: impl Fn() -> Action<'a>,
    ) -> Result<Next, awa::Error> {
        let page = match plans::confirmed(app, self.key(), action(), self.form).await? {
            Confirmed::Plan(plan) => return Ok(Next::Act(Some(Box::new(plan)))),
            Confirmed::Unplanned if !self.form.contains_key(FIELD) => return Ok(Next::Act(None)),
            Confirmed::Unplanned => self.page(app, viewer, action()).await?,
            Confirmed::Stale => {
                plans::renewed(app, viewer, self.page(app, viewer, action()).await?)
            }
        };
        Ok(Next::Show(layout::whole(app, viewer, &page, false)))
    }

    /// What the operator has entered.
    fn entries(&self) -> BTreeMap<&String, &String> {
        self.form
            .iter()
            .filter(|(name, _)| ![FIELD, "plan", "digest"].contains(&name.as_str()))
            .collect()
    }

    fn key(&self) -> impl std::hash::Hash {
        (self.job, self.route, self.entries())
    }

    async fn page(
        &self,
        app: &App,
        viewer: &Viewer,
        action: Action<'_>,
    ) -> Result<Page, awa::Error> {
        let plan = Plan::of(action, &Progress::default()).await?;
        let now = app.client.database_time().await?;
        let jobs = effects::changed(&plan.report) + plan.report.count(Effect::RetryWithdrawn);
        let changed = match (jobs, plan.report.count(Effect::BatchCancelled)) {
            (0, 0) => None,
            (0, 1) => Some("1 batch".to_owned()),
            (0, batches) => Some(format!("{batches} batches")),
            (jobs, _) => Some(counted(jobs, "job")),
        };
        let view = format!("{}jobs/{}", viewer.root, self.job);
        let controls = html! {
            @if let Some(changed) = changed {
                form method="post" action=(viewer.action(&format!("jobs/{}/{}", self.job, self.route))) {
                    @for (name, value) in self.entries() { input type="hidden" name=(name) value=(value); }
                    (app.plans.keep(self.key(), &plan))
                    (self.verb.button(&self.verb.command(&changed)))
                }
            } @else { p { "No job would change." } }
            a href=(view) { "Back to the job" }
        };
        let main = html! {
            h1 { (self.title) }
            p.lede { "Nothing has changed yet, so this plan shows the jobs and their args as they are now." }
            (self.details)
            (effects::list(app, viewer, &plan.report))
            (effects::jobs(app, viewer, &plan.report, now, &controls))
        };
        Ok(Page {
            status: StatusCode::OK,
            section: Section::Jobs,
            title: self.title.clone(),
            main,
            now: None,
        })
    }
}
