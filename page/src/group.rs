//! The group that an address names.

use crate::App;
use crate::conditions::{Fields, text};
use crate::secrets::secrets;
use crate::views::query;
use crate::words::shown;

/// A group of a queue. The group of the jobs that lack the argument has the empty name.
#[derive(Clone)]
pub(crate) struct Group {
    pub(crate) queue: String,
    pub(crate) name: String,
}

impl Group {
    /// `None` if a link would reveal a name that the dashboard hides or masks.
    pub(crate) fn linked(app: &App, queue: &str, name: &str) -> Option<Self> {
        let is_public = !app.hides_groups() && secrets(name).next().is_none();
        is_public.then(|| Self { queue: queue.to_owned(), name: name.to_owned() })
    }

    /// Hidden names are rejected, because the response would show whether a guess is right.
    pub(crate) fn read(app: &App, address: &Fields) -> Result<Self, String> {
        let name = address.get("group").ok_or("The address names no group.")?;
        Self::linked(app, text(address, "queue"), name).ok_or_else(|| {
            let command = app.client.command_line("limit");
            format!("The dashboard hides the name of this group. Use {command}.")
        })
    }

    /// A path below the first page, such as `groups/pause?queue=mail&group=acme`.
    pub(crate) fn path(&self, route: &str) -> String {
        let empty = if self.name.is_empty() { "&group=" } else { "" };
        format!("{route}{}{empty}", query(&[("queue", &self.queue), ("group", &self.name)]))
    }

    /// Such as `group “acme” of queue mail`.
    pub(crate) fn described(&self) -> String {
        match self.name.as_str() {
            "" => format!("group of the jobs without the argument in queue {}", shown(&self.queue)),
            name => format!("group “{}” of queue {}", shown(name), shown(&self.queue)),
        }
    }
}
