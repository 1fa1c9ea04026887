//! `awa find`: one search of all states.

use std::process::ExitCode;

use awa::{JobId, JobMatch, JobSearch, JobState, Selection};
use clap::Args;
use serde::Serialize;

use super::list::{abandoned, abandoned_line};
use super::show::state_of;
use super::{Done, Invocation};
use crate::draw::{self, Style};
use crate::options::select::Conditions;
use crate::output::{Columns, JobView, details, instant};
use crate::progress::Unit;
use crate::suggest;
use crate::wording::counted;

pub(crate) const HELP: &str = "\
Terms, all of which must hold:
  order=17              an argument: the number 17 or the string \"17\", but not 170
  customer.id=7         a nested argument; in an array, any element may match
  tag:vip key:order-17  a tag; a unique key
  kind:ship queue:mail  a kind; a queue
  queue:api group:acme  a group of that queue
  state:failed,running  any of these states
  error:timeout         a part of the last error
  cause:\"api: 503\"      the cause of a failure group, as the dashboard shows it
  try-error:503         a part of the error of any failed try of a workflow step
  reason:registered     a part of the reason why a worker could not run the job
  contains:Ada          a part of the args
  since:2h until:1h     when it finished or was enqueued: an age, or a time (UTC by default)
  id:17, a handle       that job or batch
  any other text        a job id, a tag, a unique key or the value of any argument

list, retry, rerun, cancel, discard, erase, dead-letter, move and reschedule take the same terms and
flags, but a command that changes jobs rejects handles and other text.

Nothing is indexed, so a search reads the args of all stored jobs, newest first, until it
has enough. It exits with 0 whether or not a job matches.";

#[derive(Debug, Args)]
pub(crate) struct Find {
    /// What to look for, such as order=17.
    #[arg(required_unless_present_any = ["state", "Conditions"], value_name = "TERM", allow_negative_numbers = true)]
    terms: Vec<String>,
    /// Only jobs in this state.
    #[arg(long, value_parser = crate::options::state)]
    state: Option<JobState>,
    #[command(flatten)]
    conditions: Conditions,
    /// Search only ids below this one, to continue an earlier search.
    #[arg(long, value_name = "JOB")]
    before: Option<i64>,
    /// Maximum number of jobs to find, 1 to 10000.
    #[arg(long, default_value_t = 50, value_parser = clap::value_parser!(u16).range(1..=10_000))]
    limit: u16,
}

#[derive(Serialize)]
struct View<'a> {
    jobs: Vec<MatchView<'a>>,
    /// A batch, or a tracked job that was pruned.
    tracked: Option<TrackedView>,
    complete: bool,
    /// The value of `--before` that continues the search.
    before: Option<i64>,
    history_since: String,
    /// The selection as it was read, in terms.
    query: String,
    /// Empty if a job was found.
    other_readings: Vec<String>,
}

#[derive(Serialize)]
struct MatchView<'a> {
    #[serde(flatten)]
    job: JobView<'a>,
    args_start: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    abandoned_by: Option<i64>,
}

#[derive(Serialize)]
struct TrackedView {
    kind: &'static str,
    id: i64,
    state: &'static str,
}

pub(super) async fn find(invocation: &Invocation, options: &Find) -> Done {
    let client = invocation.client().await?;
    let selection = options.conditions.selection(&client, &options.terms, options.state).await?;
    let mut search =
        client.jobs(selection.clone()).start_find(options.before.map(JobId), options.limit).await?;
    let ids = search.reached().map_or(0, |first| first.0.unsigned_abs().saturating_sub(1));
    let bar = invocation.progress.bar("Searching", Some(ids), Unit::Jobs);
    while !search.is_finished() {
        search.advance().await?;
        bar.set_position((search.progress() * ids as f64) as u64);
        bar.set_message(format!("{} found", search.found().len()));
    }
    bar.finish_and_clear();

    let abandoned = abandoned(&client, search.found().iter().map(|job| &job.row)).await;
    let workflow_of = |job: &JobMatch| abandoned.get(&job.row.job).copied();
    let jobs = search.found().iter().map(|job| MatchView {
        job: JobView::head(&job.row),
        args_start: &job.args_start,
        reason: job.reason.as_deref(),
        abandoned_by: workflow_of(job).map(|job| job.0),
    });
    let is_empty =
        search.found().is_empty() && search.tracked().is_none() && options.before.is_none();
    let others = if is_empty { selection.other_readings() } else { Vec::new() };
    let view = View {
        query: selection.to_string(),
        other_readings: others.iter().map(Selection::to_string).collect(),
        jobs: jobs.collect(),
        tracked: search.tracked().map(|(id, kind, outcome)| TrackedView {
            kind: kind.as_str(),
            id: id.0,
            state: state_of(outcome),
        }),
        complete: search.is_complete(),
        before: search.reached().map(|job| job.0),
        history_since: instant(search.history_since()),
    };
    let style = Style::of_stdout();
    let tracked = view
        .tracked
        .iter()
        .map(|TrackedView { kind, id, state }| format!("{id:>12}  {state:<10} tracked {kind}"));
    let columns = Columns::of(search.found().iter().map(|job| &job.row), style);
    let named = view.query.trim_start_matches('#').parse().ok().map(JobId);
    let by_id = named.filter(|job| search.found().iter().any(|found| found.row.job == *job));
    let lines = tracked
        .chain(columns.headings())
        .chain(
            search
                .found()
                .iter()
                .map(|job| match_text(job, columns, style) + &abandoned_line(workflow_of(job))),
        )
        .chain(by_id.map(|job| {
            format!("Job {job} is listed because that is its id, whether or not its args match.")
        }))
        .chain([summary(&search, !others.is_empty()), readings("find", &selection, &others)]);
    invocation.say(&lines.collect::<Vec<_>>().join("\n"), &view)?;
    Ok(ExitCode::SUCCESS)
}

fn match_text(
    JobMatch { row, args_start, reason, .. }: &JobMatch,
    columns: Columns,
    style: Style,
) -> String {
    columns.line(row, style) + &details(row, Some(args_start), reason.as_deref(), style)
}

/// How the terms were read, and a command for each other reading.
pub(super) fn readings(command: &str, selection: &Selection, others: &[Selection]) -> String {
    let commands: String =
        others.iter().map(|other| format!("\n  {}", suggest::on_jobs(command, other))).collect();
    let question = if others.is_empty() { "" } else { " Did you mean:" };
    format!("Read as: {}.{question}{commands}", draw::shown_lines(&selection.describe()))
}

fn summary(search: &JobSearch, has_readings: bool) -> String {
    let found = counted(search.found().len() as i64, "job")
        + if has_readings { " with this reading" } else { "" };
    let extent = match search.reached() {
        None => "The search is complete.".to_owned(),
        Some(job) => format!("The search stopped at its limit: add --before {job} for older jobs."),
    };
    format!(
        "Found {found}. {extent}\nHistory reaches back to {} UTC. Jobs enqueued earlier may have been pruned.",
        search.history_since().utc()
    )
}
