//! Prints the members of a batch for `awa batch show --members`, a page at a time, because each may have a large result.

use std::collections::BTreeMap;
use std::io::{self, Write as _};

use awa::engine::Payload;
use awa::tokio_postgres::error::SqlState;
use awa::{Batch, Client, JobId, JobResult, JobState, PromiseOutcome};

use super::result::ResultView;
use crate::commands::show::state_of;
use crate::commands::shown;
use crate::draw::Style;
use crate::output::{self, Failed, json_shown};

/// Members per query, whose results then take up to 12.5 MiB.
const PAGE_ROWS: i64 = 200;

/// The members that are still to be printed.
pub(super) struct Members<'a> {
    pub(super) batch: &'a Batch,
    pub(super) after: Option<JobId>,
    pub(super) limit: i64,
}

impl Members<'_> {
    /// Prints the batch's line, and then a line for each member.
    pub(super) async fn print_text(mut self, client: &Client, batch: &str) -> Result<(), Failed> {
        let mut page = self.next_page().await?;
        let mut is_read = print(&format!("{batch}\n"))?;
        while is_read && !page.is_empty() {
            let mut errors = shown_errors(client, &page).await?;
            let lines = page.iter().map(|member| line(member, errors.remove(&member.id())));
            is_read = print(&String::from_iter(lines))?;
            page = self.next_page().await?;
        }
        Ok(())
    }

    /// Prints the batch's object with the further member `members`.
    pub(super) async fn print_json(mut self, batch: &impl serde::Serialize) -> Result<(), Failed> {
        let mut page = self.next_page().await?;
        let batch = output::json_text(batch)?;
        let unclosed = &batch[..batch.len() - 1];
        let mut is_read = print(&format!(r#"{unclosed},"members":["#))?;
        let mut separator = "";
        while is_read && !page.is_empty() {
            let items = page.iter().map(|member| output::json_text(&ResultView::of(member)?));
            let items = items.collect::<Result<Vec<_>, _>>()?.join(",");
            is_read = print(&format!("{separator}{items}"))?;
            separator = ",";
            page = self.next_page().await?;
        }
        print("]}\n").map(drop)
    }

    /// Empty after the last page.
    async fn next_page(&mut self) -> Result<Vec<JobResult>, Failed> {
        let rows = self.limit.min(PAGE_ROWS);
        if rows == 0 {
            return Ok(Vec::new());
        }
        let page = self.batch.members(self.after, rows).await?;
        self.limit = if page.len() as i64 == rows { self.limit - rows } else { 0 };
        self.after = page.last().map(JobResult::id);
        Ok(page)
    }
}

/// Returns `false` if the reader has closed the pipe.
fn print(text: &str) -> Result<bool, Failed> {
    match io::stdout().write_all(text.as_bytes()) {
        Ok(()) => Ok(true),
        Err(error) if error.kind() == io::ErrorKind::BrokenPipe => Ok(false),
        Err(error) => Err(Failed::other("write the output", error)),
    }
}

fn line(member: &JobResult, error: Option<String>) -> String {
    let value = member.json().map(|json| json_shown(json, Style::of_stdout()));
    let error = error.or_else(|| member.error());
    let detail = value.or_else(|| error.as_deref().map(shown)).unwrap_or_default();
    let line = format!("{:>12}  {:<10} {detail}", member.id().0, state_of(member.outcome()));
    format!("{}\n", line.trim_end())
}

/// The errors of failed members as lists show them. A result has only the application's text, so the detail comes from the job.
async fn shown_errors(
    client: &Client,
    members: &[JobResult],
) -> Result<BTreeMap<JobId, String>, Failed> {
    let mut errors = BTreeMap::new();
    for member in members.iter().filter(|it| it.outcome() == Some(PromiseOutcome::Failed)) {
        let job = match client.load(member.id()).await {
            // A producer may read results, but not jobs.
            Err(error) if error.sqlstate() == Some(&SqlState::INSUFFICIENT_PRIVILEGE) => break,
            job => job?.filter(|job| job.state == JobState::Failed),
        };
        if let Some(error) = job.as_ref().and_then(Payload::shown_error_of) {
            errors.insert(member.id(), error);
        }
    }
    Ok(errors)
}
