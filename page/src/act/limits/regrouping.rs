//! Shows which pauses and overrides of groups end with a queue's grouping, before they do.

use awa::{Client, GroupStatus, Limit, Limits};
use awa_core::ops::SeenLimits;
use axum::http::StatusCode;
use maud::html;

use crate::App;
use crate::conditions::{Fields, text};
use crate::layout::{Page, Section, Viewer};
use crate::submissions::fingerprint;
use crate::views::queue_path;
use crate::words::{counted, shown};

/// Holds the fingerprint of the groups that the viewer has agreed to.
const CONFIRMED: &str = "ends";
const SHOWN_MAX: usize = 20;

/// The groups that lose a pause or an override.
pub(super) struct Losses(pub(super) Vec<GroupStatus>);

impl Losses {
    pub(super) async fn of(
        client: &Client,
        stored: &SeenLimits,
        limits: Option<&Limits>,
    ) -> Result<Self, awa::Error> {
        let mut groups = client.groups_ended_by(stored, limits).await?;
        groups.sort_by(|a, b| a.name.cmp(&b.name));
        Ok(Self(groups))
    }

    fn fingerprint(&self) -> String {
        let facts = self.0.iter().map(|it| (&it.name, it.paused_until.is_some(), it.limit));
        fingerprint(&Vec::from_iter(facts))
    }

    pub(super) fn are_accepted_by(&self, form: &Fields) -> bool {
        self.0.is_empty() || text(form, CONFIRMED) == self.fingerprint()
    }

    /// Offers to submit the same form to `path` again.
    pub(super) fn plan(
        &self,
        app: &App,
        viewer: &Viewer,
        queue: &str,
        path: &str,
        form: &Fields,
    ) -> Page {
        let groups = counted(self.0.len() as i64, "group");
        let title = format!("End the pauses and overrides of {groups}?");
        let main = html! {
            h1 { (title) }
            p.lede {
                "Nothing has changed yet. Pauses and overrides belong to the current groups of " (shown(queue))
                ", so this change ends them, and the jobs of paused groups start."
            }
            @if !app.hides_groups() {
                table.tenants {
                    thead { tr { th { "Group" } th { "Loses" } } }
                    tbody { @for group in self.0.iter().take(SHOWN_MAX) { tr {
                        td.wide { (shown(&group.name)) }
                        td data-l="Loses" {
                            @if group.paused_until.is_some() { b.soon { "its pause" } " " }
                            @if group.limit != Limit::default() { (group.limit.to_string()) }
                        }
                    } } }
                }
                @if self.0.len() > SHOWN_MAX { p.soft { "Only the first " (SHOWN_MAX) " are listed." } }
            }
            div.do {
                form method="post" action=(viewer.action(path)) {
                    @for (name, value) in form.iter().filter(|(name, _)| *name != CONFIRMED) {
                        input type="hidden" name=(name) value=(value);
                    }
                    input type="hidden" name=(CONFIRMED) value=(self.fingerprint());
                    button.go.gone { "End them and continue" }
                }
                a href={ (viewer.root) (queue_path(queue)) } { "Back to the queue" }
            }
        };
        Page { status: StatusCode::CONFLICT, section: Section::Queues, title, main, now: None }
    }
}
