//! Lists and finds jobs by their args, tags and keys.

use std::collections::BTreeSet;

use awa_core::ops::TryPart;
use awa_core::promise::Promise;
use awa_core::quote::before_quote;
use awa_core::{
    ContentFilter, FoundJob, Instant, JobFilter, JobId, JobKey, JobQuery, JobRow, JobState,
    ListFilter, Reply,
};

use super::operator::fits;
use crate::flow::parking::keys_of;
use crate::flow::sha256::sha256;
use crate::job::Found;
use crate::json::{
    has_arg, has_tag, has_value, last_detail, last_error, member_text, path_text, printed,
};
use crate::lock::{Rel, SessionId};
use crate::table::View;
use crate::{Done, World};

/// Hexadecimal digits in the random part of a handle or signal token.
const SECRET_DIGITS: usize = 32;

fn without_secrets(mut text: &str) -> String {
    let mut kept = String::new();
    while let Some((before, after)) = text.split_once('_') {
        kept += before;
        let name = kept.trim_end_matches(|c: char| c.is_ascii_digit());
        let is_handle = name.len() < kept.len()
            && ["job_", "batch_", "signal_"].iter().any(|prefix| name.ends_with(prefix));
        let digits = after.bytes().take_while(u8::is_ascii_hexdigit).count();
        text = if is_handle && digits >= SECRET_DIGITS { &after[SECRET_DIGITS..] } else { after };
        kept.push('_');
    }
    kept + text
}

fn reason(row: &JobRow) -> Option<String> {
    let payload = row
        .payload
        .as_deref()
        .filter(|_| matches!(row.state, JobState::Scheduled | JobState::Available))?;
    let is_current = path_text(payload, &["snoozed", "lease"])? == row.run_lease.0.to_string();
    path_text(payload, &["snoozed", "why"]).filter(|_| is_current)
}

/// The step and the error of the failed try that an entry records, if any.
fn try_error(entry: &Promise) -> Option<String> {
    if TryPart::of(&entry.name) != Some(TryPart::End) {
        return None;
    }
    let error_of = |end| path_text(entry.value.as_deref()?, &[end, "error"]);
    let error = error_of("failed").or_else(|| error_of("unknown")).unwrap_or_default();
    Some(format!("step \"{}\": {error}", entry.step_name()))
}

/// The World's stand-in for the hash of a unique key.
pub fn digest(kind: &str, key: &str) -> JobKey {
    let digits = sha256(&format!("{kind}\n{key}"));
    JobKey(hex::FromHex::from_hex(digits).expect("a SHA-256 digest has 64 hex digits"))
}

impl World {
    /// Whether a job that carries `key` meets the conditions.
    pub(super) fn fits_content(
        &self,
        view: &View,
        (jobs, content): (&JobFilter, &ContentFilter),
        row: &JobRow,
        key: Option<JobKey>,
    ) -> bool {
        if content.is_empty() {
            return true;
        }
        let args = printed(row.args.as_deref().unwrap_or_default());
        let is_tagged =
            |tag: &str| row.payload.as_ref().is_some_and(|payload| has_tag(payload, tag));
        let has_key = |text: &str| {
            let sought = digest(&row.kind, text);
            key == Some(sought) || self.newest_of_key(view, sought).contains(&row.job)
        };
        let in_group = |name: &String| {
            let limits = jobs.queue.as_ref().and_then(|queue| self.limits(view, queue));
            limits.is_some_and(|of| of.group_arg().is_some() && keys_of(&args, &of).0 == *name)
        };
        let is_own = |error: &str, text: &str| before_quote(error).unwrap_or(error).contains(text);
        let is_visible = |error: &str, text: &str| {
            if content.hidden_kinds.is_empty() { error.contains(text) } else { is_own(error, text) }
        };
        let has_own_error = |text: &str| {
            let errors = [last_error, last_detail].map(|read| read(row.payload.as_deref()?));
            errors.iter().flatten().any(|error| is_own(error, text))
        };
        let has_try_error = |text: &str| {
            let own = self.tables.promises.seen(view).filter(|it| it.promise.job == row.job);
            own.filter_map(|it| try_error(&it.promise)).any(|error| is_visible(&error, text))
        };
        !content.hidden_kinds.contains(&row.kind)
            && content
                .args
                .as_ref()
                .is_none_or(|text| args.contains(text) && without_secrets(&args).contains(text))
            && content.exact_args.iter().all(|arg| has_arg(&args, arg))
            && content.tag.as_deref().is_none_or(is_tagged)
            && content.key.as_deref().is_none_or(has_key)
            && content.group.as_ref().is_none_or(in_group)
            && content.try_error.as_deref().is_none_or(has_try_error)
            && content.own_error.as_deref().is_none_or(has_own_error)
            && content
                .reason
                .as_ref()
                .is_none_or(|text| reason(row).is_some_and(|why| is_visible(&why, text)))
            && content.word.as_ref().is_none_or(|word| {
                has_value(&args, word) || is_tagged(word.text()) || has_key(word.text())
            })
    }

    /// Judges each job by its current state, where the SQL reads bodies that may be out of date.
    pub(crate) fn find_jobs(
        &mut self,
        s: SessionId,
        query: &JobQuery,
        (low, high): (JobId, JobId),
        limit: i64,
    ) -> Done<Reply> {
        let (all, view) =
            (self.found(s, |found| low < found.job && found.job < high)?, self.view(s));
        let (jobs, content) = query.filters();
        let fits = |Found { key, row, .. }: &&Found| {
            let Some(row) = row else { return false };
            query.queue.as_ref().is_none_or(|queue| queue.as_str() == row.queue)
                && query.kind.as_ref().is_none_or(|kind| kind.as_str() == row.kind)
                && self.fits_content(&view, (&jobs, &content), row, *key)
        };
        let jobs: BTreeSet<_> = all.iter().filter(fits).map(|found| found.job).collect();
        Ok(Reply::JobsFound(jobs.into_iter().rev().take(limit.max(0) as usize).collect()))
    }

    pub(crate) fn search(
        &mut self,
        s: SessionId,
        filter: &ListFilter,
        also: &[JobState],
        content: &ContentFilter,
    ) -> Done<Reply> {
        let page = self.page(s, filter, also, content, filter.limit.into())?;
        Ok(Reply::JobsSearched(page.into_iter().map(|listed| listed.map(found)).collect()))
    }

    pub(crate) fn select_ids(
        &mut self,
        s: SessionId,
        filter: &ListFilter,
        also: &[JobState],
        content: &ContentFilter,
    ) -> Done<Reply> {
        let page = self.page(s, filter, also, content, filter.limit.into())?.into_iter();
        Ok(Reply::JobsFound(
            page.map(|listed| listed.map_or_else(|bad| bad.job, |(row, _)| row.job)).collect(),
        ))
    }

    pub(crate) fn select_kept(
        &mut self,
        s: SessionId,
        filter: &ListFilter,
        content: &ContentFilter,
        undecided: bool,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Done])?;
        let view = self.view(s);
        let (low, high) = filter.bounds();
        let is_wanted = |Found { job, state, key, row, .. }: &Found| {
            let Some(row) = row else { return false };
            let ended_at = row.finalized_at.unwrap_or(row.created_at);
            let newest = |sought| self.newest_of_key(&view, sought).contains(job);
            low < *job
                && *job < high
                && *state == filter.state
                && filter.key.is_none_or(|sought| *key == Some(sought) || newest(sought))
                && filter.jobs.queue.as_ref().is_none_or(|queue| queue.as_str() == row.queue)
                && fits(&filter.jobs, &row.kind, ended_at, row.payload.as_deref())
                && self.fits_content(&view, (&filter.jobs, content), row, *key)
        };
        let kept = self.kept_places(&view).into_iter().filter(|it| !undecided && is_wanted(it));
        let mut jobs = BTreeSet::from_iter(kept.map(|found| found.job));
        let matched = self.match_terms(&view, filter, content, undecided).into_iter();
        jobs.extend(matched.filter(|job| low < *job && *job < high));
        Ok(Reply::JobsFound(jobs.into_iter().take(filter.limit.into()).collect()))
    }

    pub(crate) fn list_due(
        &mut self,
        s: SessionId,
        (filter, content): (&ListFilter, &ContentFilter),
        after: Option<(Instant, JobId)>,
    ) -> Done<Reply> {
        let mut all =
            Vec::from_iter(self.page(s, filter, &[], content, usize::MAX)?.into_iter().flatten());
        all.retain(|(row, _)| {
            matches!(row.state, JobState::Scheduled | JobState::Retryable)
                && Some((row.run_at, row.job)) > after
        });
        all.sort_by_key(|(row, _)| (row.run_at, row.job));
        Ok(Reply::JobsSearched(
            all.into_iter().take(filter.limit.into()).map(found).map(Ok).collect(),
        ))
    }
}

fn found((mut row, carries_key): (JobRow, bool)) -> FoundJob {
    let (reason, args) = (reason(&row), row.args.take().map(|args| printed(&args)));
    let args = args.filter(|args| args.len() <= FoundJob::ARGS_READ_BYTES_MAX);
    let start = args.map(|args| args.chars().take(FoundJob::ARGS_START_CHARS).collect());
    let turn = row.payload.take().and_then(|payload| member_text(&payload, "turn"));
    FoundJob::new(row, start, carries_key || turn.is_some()).with_reason(reason)
}
