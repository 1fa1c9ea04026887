//! `awa find`: one search of all states.

use std::process::ExitCode;

use awa::{JobId, JobMatch, JobQuery, JobSearch};
use clap::Args;
use serde::Serialize;

use super::show::state_of;
use super::{Done, Place};
use crate::draw::{self, Style};
use crate::output::{JobView, instant, job_line, json_shown, listed_error};
use crate::progress::Unit;
use crate::wording::counted;

pub(crate) const HELP: &str = "\
Terms, all of which must hold:
  order=17          an argument: the number 17 or the string \"17\", but not 170
  customer.id=7     a nested argument; in an array, any element may match
  tag:vip           a tag
  key:order-17      a unique key
  kind:ship         a kind
  queue:mail        a queue
  id:17, a handle   that job or batch
  any other text    a job id, a tag, a unique key or the value of any argument

Nothing is indexed, so a search reads the args of all stored jobs, newest first, until it
has enough. It exits with 0 whether or not a job matches.";

/// Characters of args that a result shows.
const ARGS_WIDTH: usize = 160;

#[derive(Debug, Args)]
pub(crate) struct Find {
    /// What to look for, such as order=17.
    #[arg(required = true, value_name = "TERM", allow_negative_numbers = true)]
    terms: Vec<String>,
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
}

#[derive(Serialize)]
struct MatchView<'a> {
    #[serde(flatten)]
    job: JobView<'a>,
    args_start: &'a str,
}

#[derive(Serialize)]
struct TrackedView {
    kind: &'static str,
    id: i64,
    state: &'static str,
}

pub(super) async fn find(place: &Place, options: &Find) -> Done {
    let query = JobQuery::from_terms(options.terms.iter().map(String::as_str))?;
    let client = place.client().await?;
    let mut search = client.start_find(query, options.before.map(JobId), options.limit).await?;
    let ids = search.reached().map_or(0, |first| first.0.unsigned_abs().saturating_sub(1));
    let bar = place.progress.bar("Searching", Some(ids), Unit::Jobs);
    while !search.is_finished() {
        search.advance().await?;
        bar.set_position((search.progress() * ids as f64) as u64);
        bar.set_message(format!("{} found", search.found().len()));
    }
    bar.finish_and_clear();

    let jobs = search
        .found()
        .iter()
        .map(|job| MatchView { job: JobView::head(&job.row), args_start: &job.args_start });
    let view = View {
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
    let lines = tracked
        .chain(search.found().iter().map(|job| match_text(job, style)))
        .chain([summary(&search)]);
    place.say(&lines.collect::<Vec<_>>().join("\n"), &view)?;
    Ok(ExitCode::SUCCESS)
}

fn match_text(JobMatch { row, args_start, .. }: &JobMatch, style: Style) -> String {
    let args = draw::shown(&json_shown(args_start, style), ARGS_WIDTH, style);
    [job_line(row, style), args]
        .into_iter()
        .chain(listed_error(row, style))
        .collect::<Vec<_>>()
        .join(&format!("\n{:14}", ""))
}

fn summary(search: &JobSearch) -> String {
    let found = counted(search.found().len() as i64, "job");
    let extent = match search.reached() {
        None => "The search is complete.".to_owned(),
        Some(job) => format!("The search stopped at its limit: add --before {job} for older jobs."),
    };
    format!(
        "Found {found}. {extent}\nHistory reaches back to {} UTC. Jobs enqueued earlier may have been pruned.",
        search.history_since().utc()
    )
}
