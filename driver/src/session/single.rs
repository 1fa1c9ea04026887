//! Sends the claim or the completion of a single job as one statement.

use awa_core::{Reply, Step};
use awa_sqlgen::{Answer, Single};

use super::pooled::UNAVAILABLE;
use super::{Session, Statements};
use crate::checkout::unexpected;
use crate::error::Error;
use crate::executor::{Executor, Pipeline};
use crate::flush::{Flush, Replies, read_answers};

/// After a claim of several jobs, this many claims in a row must take at most one before the shortcut is retried. Each
/// that it declines costs a round trip.
const SINGLE_CLAIMS_MIN: u8 = 3;

impl Session {
    /// `piece` must be a whole transaction. `None`: nothing has happened, and its steps must be sent.
    pub(super) async fn send_single(&mut self, piece: Flush<'_>) -> Result<Option<Replies>, Error> {
        let claim = piece.steps.iter().position(|step| matches!(step, Step::ClaimReady { .. }));
        if !self.has_single_functions || (claim.is_some() && self.general_claims_left > 0) {
            return Ok(None);
        }
        let Some(statement) = piece.sql.single(piece.steps) else { return Ok(None) };
        let named = (self.statements == Statements::Named).then_some(&mut self.named);
        let mut pipeline = Pipeline { client: &self.client, named };
        let exchange = pipeline.execute(vec![statement]);
        let mut answers = match &self.watch {
            Some(watch) => watch.answered_unblocking(false, Some(piece.sql), exchange).await,
            None => exchange.await,
        };
        if let Some((_, error)) = &answers.failed
            && error.code().is_some_and(|code| UNAVAILABLE.contains(code))
        {
            tracing::debug!(%error, "single jobs are sent as separate statements on this connection");
            self.has_single_functions = false;
            return Ok(None);
        }
        // Errors name the step that does the work.
        let step = &piece.steps[claim.unwrap_or(piece.steps.len() - 1)];
        let (Some(Answer::Rows(rows)), None) = (answers.given.pop(), &answers.failed) else {
            let refused = read_answers(std::slice::from_ref(step), answers, false, Some(0));
            return refused.map(Some).map_err(|broken| piece.error(broken));
        };
        let read = Single::read(piece.steps, &rows)
            .map_err(|error| unexpected(&step.to_string(), error.what))?;
        self.is_strict = matches!(read, Single::WrongIsolation);
        let Single::Done(replies) = read else { return Ok(None) };
        Ok(Some(Replies { replies, aborted: false, is_cut_short: false }))
    }

    pub(super) fn note_claim_size(&mut self, replies: &[Reply]) {
        for reply in replies {
            if let Reply::Claimed(claimed) = reply {
                self.general_claims_left = match claimed.jobs.len() {
                    0 | 1 => self.general_claims_left.saturating_sub(1),
                    2.. => SINGLE_CLAIMS_MIN,
                };
            }
        }
    }
}
