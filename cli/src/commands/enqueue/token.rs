//! The idempotency token of an input that is sent in several statements.
//!
//! It is stored as `Client::enqueue_once` stores it, with a digest of all jobs and their ids, so each
//! can repeat the other's call. That call takes a limited number of jobs. Further ids are stored in
//! pages under keys derived from the token, which expire after it.

use awa::engine::token_digest;
use awa::tokio_postgres::Transaction;
use awa::{Client, EnqueueOutcome, UserError};
use awa_core::ask::{EnqueueKeyed, ReadToken};
use awa_core::limits::ENQUEUE_ROWS_MAX;
use awa_core::{JobKey, JobsDigest, KeptToken, ToldJob};

use super::keys;
use super::report::Report;
use crate::output::Failed;

pub(super) struct Token<'a> {
    pub(super) text: &'a str,
    pub(super) digest: JobsDigest,
    pub(super) jobs: usize,
}

impl Token<'_> {
    fn page_key(&self, page: usize) -> JobKey {
        match page {
            0 => token_digest(self.text),
            // No token contains a line feed.
            _ => token_digest(&format!("{}\n{page}", self.text)),
        }
    }

    /// Locks the token. If it was already used for these jobs, reports their ids and returns `true`.
    pub(super) async fn is_repeated(
        &self,
        client: &Client,
        transaction: &Transaction<'_>,
        report: &mut Report,
    ) -> Result<bool, Failed> {
        if keys::take(client, transaction, vec![self.page_key(0)]).await? {
            return Ok(false);
        }
        for page in 0..self.jobs.div_ceil(ENQUEUE_ROWS_MAX) {
            let read = ReadToken { token: self.page_key(page) };
            match client.embedded().drive(transaction, read).await? {
                Some((digest, ids)) if digest == self.digest => {
                    report.add(ids.into_iter().map(EnqueueOutcome::Repeated))?;
                }
                Some(_) => return Err(UserError::TokenReused.into()),
                None => {
                    let why = "it expired while it was being read, and nothing was enqueued";
                    return Err(Failed::other("repeat the enqueue with this token", why));
                }
            }
        }
        Ok(true)
    }

    /// Stores the token, which [`Token::is_repeated`] has locked, with the report's ids.
    pub(super) async fn store(
        &self,
        client: &Client,
        transaction: &Transaction<'_>,
        report: &mut Report,
    ) -> Result<(), Failed> {
        let mut ids = report.ids()?;
        for page in 0..self.jobs.div_ceil(ENQUEUE_ROWS_MAX) {
            let told = ids.by_ref().take(ENQUEUE_ROWS_MAX).map(|id| id.map(ToldJob::Exists));
            let told = told.collect::<Result<_, _>>().map_err(Report::failed)?;
            let key = self.page_key(page);
            // This creates the page's row. The token's lock protects a row that already exists.
            keys::take(client, transaction, vec![key]).await?;
            let token = Some(KeptToken { token: key, of: self.digest, told });
            client.embedded().drive(transaction, EnqueueKeyed { jobs: Vec::new(), token }).await?;
        }
        Ok(())
    }
}
