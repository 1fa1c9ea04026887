//! Reads completed jobs for a rerun, and gives their copies keys and tokens.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use awa_core::{
    JobId, JobKey, JobState, JobsDigest, KeptToken, Kind, NewJob, Reply, Stored, Success, ToldJob,
    Until,
};

use super::{held_until, keys_read};
use crate::job::Found;
use crate::lock::{Rel, SessionId};
use crate::table::View;
use crate::{Done, World, json};

impl World {
    pub(crate) fn read_successes(
        &mut self,
        s: SessionId,
        jobs: &[JobId],
        copies: bool,
    ) -> Done<Reply> {
        self.read(s, &[Rel::Ready, Rel::Done, Rel::Compact, Rel::Hidden])?;
        let view = self.view(s);
        let named = BTreeSet::from_iter(jobs);
        let mut places = self.places_of(&view, &|job| named.contains(&job));
        places.retain(|found| found.state == JobState::Completed);
        places.sort_by_key(|found| found.job);
        Ok(Reply::SuccessesRead(places.iter().map(|it| self.success(&view, it, copies)).collect()))
    }

    fn success(&self, view: &View, found: &Found, copies: bool) -> Success {
        let payload = found.row.as_ref().and_then(|row| row.payload.as_deref()).unwrap_or("{}");
        let tracked = json::member_text(payload, "tracked");
        let mut kept = json::only(payload, &Success::COPIED);
        if tracked.is_some() {
            kept = json::with_member(Some(&kept), "tracked", "true");
        }
        let copied = json::with_member(Some(&kept), "rerun_of", &found.job.0.to_string());
        let copy = found.row.as_ref().and_then(|row| {
            Some(NewJob {
                lane: found.lane,
                kind: Kind::existing(&row.kind).ok()?,
                args: json::printed(row.args.as_ref()?),
                max_attempts: row.max_attempts,
                payload: Some(copied.clone()),
            })
        });
        let mut row = self.surveyed(view, found);
        if copy.is_none() {
            row.stored = Stored::HistoryWithoutArgs;
        }
        let mut modes = [Until::Started, Until::InTurn, Until::Done].into_iter();
        let until = modes.find(|mode| Some(held_until(*mode)) == found.until);
        let mut promises = self.tables.promises.seen(view).map(|entry| &entry.promise);
        let error = json::first_failed_attempt(payload);
        let failed_start = error.and_then(|(at, ms)| Success::start_of_error(&at, &ms));
        let last_start = found.row.as_ref().and_then(|row| row.attempted_at);
        Success {
            row,
            at: found.at,
            source: json::member_text(payload, "rerun_of")
                .and_then(|id| id.parse().ok())
                .map(JobId),
            key: found.key.zip(until).or_else(|| Some((replaced_key(payload)?, Until::Replaced))),
            has_steps: promises.any(|promise| promise.job == found.job && !promise.name.is_empty()),
            is_tracked: tracked.is_some(),
            has_parents: tracked.as_deref() == Some("after"),
            first_started_at: failed_start.or(last_start),
            bytes: copy.as_ref().map_or(0, |copy| (copy.args.len() + copied.len()) as i64),
            copy: copy.filter(|_| copies),
        }
    }

    pub(crate) fn find_lasting_keys(
        &self,
        s: SessionId,
        jobs: RangeInclusive<JobId>,
        limit: i64,
    ) -> Reply {
        let view = self.view(s);
        let keys = self.tables.keys.seen(&view);
        let lasting = keys.filter(|row| row.call.is_none() && row.free_at > Some(self.now));
        let holders = lasting.filter_map(|row| row.job).filter(|job| jobs.contains(job));
        Reply::JobsFound(BTreeSet::from_iter(holders).into_iter().take(limit as usize).collect())
    }

    pub(crate) fn read_copied_keys(&self, s: SessionId, keys: &[(JobId, JobKey)]) -> Done<Reply> {
        self.pass(s)?;
        Ok(keys_read(self.with_holders(s, keys.to_vec())))
    }

    pub(crate) fn lock_copied_keys(
        &mut self,
        s: SessionId,
        keys: &[(JobId, JobKey)],
    ) -> Done<Reply> {
        self.retake(s, self.with_holders(s, keys.to_vec())).map(Reply::KeysRetaken)
    }

    pub(crate) fn keep_tokens(&mut self, s: SessionId, tokens: &[(JobId, JobKey)]) -> Reply {
        for &(job, token) in tokens {
            let told = vec![ToldJob::Exists(job)];
            self.keep_token(s, &KeptToken { token, of: JobsDigest(token.0), told }, &[]);
        }
        Reply::Executed
    }
}

fn replaced_key(payload: &str) -> Option<JobKey> {
    json::path_text(payload, &["turn", "replaced"]).filter(|replaced| replaced == "true")?;
    let digits = json::path_text(payload, &["turn", "key"])?;
    hex::decode(digits).ok()?.try_into().ok().map(JobKey)
}
