//! Sends signals.

use std::future::IntoFuture;

use awa_driver::core::ops::WAKE_UP_LANE;
use awa_driver::core::promise::{Handle, SignalOutcome};
use awa_driver::core::{UserError, ask};
use awa_driver::{BoxFuture, Error, Executor};

use crate::client::{Client, OwnTransaction};

/// A pending [`Client::signal`]. Await it, optionally after attaching your own transaction.
#[must_use = "nothing is sent until this is awaited"]
pub struct SendSignal<'a, Tx = OwnTransaction> {
    client: &'a Client,
    token: Option<Handle>,
    value: Result<String, UserError>,
    transaction: Option<Tx>,
}

impl<'a> SendSignal<'a> {
    pub(super) fn new(client: &'a Client, token: &str, value: Result<String, UserError>) -> Self {
        Self { client, token: token.parse().ok(), value, transaction: None }
    }

    /// Sends in the caller's transaction, so the job receives the value only if that commits. Until
    /// then the wait cannot time out, and other senders of the same token wait. See
    /// [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> SendSignal<'a, Tx> {
        let Self { client, token, value, transaction: _ } = self;
        SendSignal { client, token, value, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for SendSignal<'a, Tx> {
    type Output = Result<SignalOutcome, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, token, value, transaction } = self;
        Box::pin(async move {
            let (value, Some(token)) = (value?, token) else {
                return Ok(SignalOutcome::UnknownToken);
            };
            let (send, lanes) = (ask::SendSignal { token, value }, vec![WAKE_UP_LANE]);
            let Some(transaction) = transaction else {
                let (outcome, xid) = client.run_settled(send).await?;
                if xid.is_some() {
                    client.wake(lanes);
                }
                return Ok(outcome);
            };
            let (outcome, xid) = client.embedded().drive(transaction, send).await?;
            if let Some(xid) = xid {
                client.wake_on_commit(xid, lanes);
            }
            Ok(outcome)
        })
    }
}
