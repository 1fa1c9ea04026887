//! Lists and finds jobs by their args, tags and keys.

use std::collections::BTreeSet;

use awa_core::{ContentFilter, FoundJob, JobId, JobKey, JobQuery, JobRow, ListFilter, Reply};

use crate::world::flow::parking::keys_of;
use crate::world::flow::sha256::sha256;
use crate::world::job::Found;
use crate::world::json::{has_arg, has_tag, has_value, member_text, printed};
use crate::world::lock::SessionId;
use crate::world::{Done, World};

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

fn fits(content: &ContentFilter, row: &JobRow) -> bool {
    let in_args = |text: &String| {
        let args = printed(row.args.as_deref().unwrap_or_default());
        args.contains(text) && without_secrets(&args).contains(text)
    };
    let in_tags = |tag: &String| row.payload.as_ref().is_some_and(|payload| has_tag(payload, tag));
    let args = row.args.as_deref().unwrap_or_default();
    content.args.as_ref().is_none_or(in_args)
        && content.tag.as_ref().is_none_or(in_tags)
        && content.exact_args.iter().all(|arg| has_arg(args, arg))
}

fn digest(kind: &str, key: &str) -> JobKey {
    let hex = sha256(&format!("{kind}\n{key}"));
    JobKey(std::array::from_fn(|at| u8::from_str_radix(&hex[2 * at..2 * at + 2], 16).unwrap_or(0)))
}

impl World {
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
        let fits = |Found { job, key, row, .. }: &&Found| {
            let Some(row) = row else { return false };
            let args = printed(row.args.as_deref().unwrap_or_default());
            let is_tagged =
                |tag: &str| row.payload.as_ref().is_some_and(|payload| has_tag(payload, tag));
            let has_key = |text: &str| {
                let sought = digest(&row.kind, text);
                *key == Some(sought)
                    || self
                        .tables
                        .keys
                        .one(&view, |k| k.key == sought)
                        .is_some_and(|k| k.job == Some(*job))
            };
            query.queue.as_ref().is_none_or(|queue| queue.as_str() == row.queue)
                && query.kind.as_ref().is_none_or(|kind| kind.as_str() == row.kind)
                && !(query.reads_content() && query.hidden_kinds.contains(&row.kind))
                && query.args.iter().all(|arg| has_arg(&args, arg))
                && query.tag.as_deref().is_none_or(is_tagged)
                && query.key.as_deref().is_none_or(has_key)
                && query.word.as_ref().is_none_or(|word| {
                    has_value(&args, word) || is_tagged(word.text()) || has_key(word.text())
                })
        };
        let jobs: BTreeSet<_> = all.iter().filter(fits).map(|found| found.job).collect();
        Ok(Reply::JobsFound(jobs.into_iter().rev().take(limit.max(0) as usize).collect()))
    }

    pub(crate) fn search(
        &mut self,
        s: SessionId,
        filter: &ListFilter,
        content: &ContentFilter,
    ) -> Done<Reply> {
        let found = |(mut row, carries_key): (JobRow, bool)| {
            let args = row.args.take().map(|args| printed(&args));
            let args = args.filter(|args| args.len() <= FoundJob::ARGS_READ_BYTES_MAX);
            let start = args.map(|args| args.chars().take(FoundJob::ARGS_START_CHARS).collect());
            let turn = row.payload.take().and_then(|payload| member_text(&payload, "turn"));
            FoundJob::new(row, start, carries_key || turn.is_some())
        };
        let view = self.view(s);
        let limits = filter.jobs.queue.as_ref().and_then(|queue| self.limits(&view, queue));
        let limits = limits.filter(|limits| limits.group_arg().is_some());
        let in_group = |row: &JobRow, name: &String| {
            let keys = row.args.as_ref().zip(limits.as_ref()).map(|(args, of)| keys_of(args, of));
            keys.is_some_and(|(group, _)| group == *name)
        };
        let page = self.page(s, filter, |row| {
            fits(content, row) && content.group.as_ref().is_none_or(|name| in_group(row, name))
        })?;
        Ok(Reply::JobsSearched(page.into_iter().map(|listed| listed.map(found)).collect()))
    }
}
