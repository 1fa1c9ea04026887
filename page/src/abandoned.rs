//! Marks the children that their workflows have abandoned, and offers to retry them anyway.

use std::collections::BTreeMap;

use awa::JobId;
use maud::{Markup, html};

use crate::conditions::{Fields, text};
use crate::layout::Viewer;

/// Abandoned jobs, each with its workflow.
pub(crate) type Abandoned = BTreeMap<JobId, JobId>;

const FIELD: &str = "abandoned";
const WARNING: &str =
    "Its workflow has continued without it, and may have compensated, for example with a refund.";

pub(crate) fn is_ticked(form: &Fields) -> bool {
    text(form, FIELD) == "on"
}

/// Whether a request to a job's own route includes it. A script that names the id does, unless it sends the field.
pub(crate) fn is_included_by_id(form: &Fields) -> bool {
    is_ticked(form) || !form.contains_key(FIELD)
}

/// Passes the operator's choice on to the next request.
pub(crate) const fn field(is_included: bool) -> (&'static str, &'static str) {
    (FIELD, if is_included { "on" } else { "off" })
}

pub(crate) fn input(is_included: bool) -> Markup {
    let (name, value) = field(is_included);
    html! { input type="hidden" name=(name) value=(value); }
}

/// What the audit log adds if the option is ticked.
pub(crate) const fn described(is_ticked: bool) -> &'static str {
    if is_ticked { ", including abandoned children" } else { "" }
}

/// Leads to the plan at `address` with abandoned children included.
pub(crate) fn option(address: &str, fields: &Markup) -> Markup {
    html! {
        details.ask id="include-abandoned" {
            summary { "Include abandoned children…" }
            form method="get" action=(address) {
                (fields)
                "Retrying an abandoned child can repeat an effect. " (WARNING)
                label.check { input type="checkbox" name=(FIELD) required; "Retry abandoned children anyway" }
                button { "Show the plan" }
            }
        }
    }
}

fn by(viewer: &Viewer, workflow: JobId) -> Markup {
    html! { "Abandoned by " a href={ (viewer.root) "jobs/" (workflow.0) } { "job " (workflow.0) } }
}

/// For a job's row in a list.
pub(crate) fn mark(viewer: &Viewer, all: &Abandoned, job: JobId) -> Markup {
    html! { @if let Some(workflow) = all.get(&job) { small.soon title=(WARNING) { (by(viewer, *workflow)) } } }
}

/// For a job's own page.
pub(crate) fn notice(viewer: &Viewer, all: &Abandoned, job: JobId) -> Markup {
    html! { @if let Some(workflow) = all.get(&job) { p.lede.soon { (by(viewer, *workflow)) ". " (WARNING) } } }
}
