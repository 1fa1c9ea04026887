//! Sends signals.

use std::future::IntoFuture;

use awa_driver::core::ops::WAKE_UP_LANE;
use awa_driver::core::promise::{Handle, SignalOutcome, check_address};
use awa_driver::core::{Operation, UserError, Xid, ask};
use awa_driver::{BoxFuture, Error, Executor};

use crate::client::{Client, OwnTransaction};

pub(super) enum Recipient {
    /// `None` for text that is not a token.
    Token(Option<Handle>),
    Address(String),
}

/// A pending [`Client::signal`] or [`Client::signal_at`]. Await it, optionally after attaching your own transaction.
#[must_use = "nothing is sent until this is awaited"]
pub struct SendSignal<'a, Tx = OwnTransaction> {
    client: &'a Client,
    to: Recipient,
    value: Result<String, UserError>,
    transaction: Option<Tx>,
}

impl<'a> SendSignal<'a> {
    pub(super) fn new(client: &'a Client, to: Recipient, value: Result<String, UserError>) -> Self {
        Self { client, to, value, transaction: None }
    }

    /// Sends in the caller's transaction, so the job receives the value only if that commits. Until
    /// then the wait cannot time out, and other senders of the same signal wait. See
    /// [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> SendSignal<'a, Tx> {
        let Self { client, to, value, transaction: _ } = self;
        SendSignal { client, to, value, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for SendSignal<'a, Tx> {
    type Output = Result<SignalOutcome, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { client, to, value, transaction } = self;
        Box::pin(async move {
            let value = value?;
            match to {
                Recipient::Token(None) => Ok(SignalOutcome::UnknownToken),
                Recipient::Token(Some(token)) => {
                    send(client, transaction, ask::SendSignal { token, value }).await
                }
                Recipient::Address(address) => {
                    check_address(&address)?;
                    send(client, transaction, ask::SignalAddress { address, value }).await
                }
            }
        })
    }
}

async fn send(
    client: &Client,
    transaction: Option<impl Executor>,
    signal: impl Operation<Outcome = (SignalOutcome, Option<Xid>)> + Clone,
) -> Result<SignalOutcome, Error> {
    let lanes = vec![WAKE_UP_LANE];
    let Some(transaction) = transaction else {
        let (outcome, xid) = client.run_settled(signal).await?;
        if xid.is_some() {
            client.wake(lanes);
        }
        return Ok(outcome);
    };
    let (outcome, xid) = client.embedded().drive(transaction, signal).await?;
    if let Some(xid) = xid {
        client.wake_on_commit(xid, lanes);
    }
    Ok(outcome)
}
