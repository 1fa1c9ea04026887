//! Sends signals and messages.

use std::future::IntoFuture;

use awa_driver::core::mailbox::{Recipient, SendOutcome, check_message_id};
use awa_driver::core::ops::WAKE_UP_LANE;
use awa_driver::core::promise::{SignalOutcome, check_address};
use awa_driver::core::{Operation, UserError, Xid, ask};
use awa_driver::{BoxFuture, Error, Executor};

use crate::client::{Client, OwnTransaction};

/// A value on its way to a signal or a mailbox.
pub(super) struct Delivery<'a> {
    client: &'a Client,
    /// `None` for text that is not a token.
    to: Option<Recipient>,
    value: Result<String, UserError>,
}

impl<'a> Delivery<'a> {
    pub(super) fn by_token(
        client: &'a Client,
        token: &str,
        value: Result<String, UserError>,
    ) -> Self {
        Self { client, to: token.parse().ok().map(Recipient::Token), value }
    }

    pub(super) fn by_address(
        client: &'a Client,
        address: &str,
        value: Result<String, UserError>,
    ) -> Self {
        let value = value.and_then(|value| check_address(address).map(|()| value));
        Self { client, to: Some(Recipient::Address(address.to_owned())), value }
    }

    pub(super) const fn signal(self) -> SendSignal<'a> {
        SendSignal { delivery: self, transaction: None }
    }

    pub(super) const fn message(self) -> SendMessage<'a> {
        SendMessage { delivery: self, id: None, transaction: None }
    }
}

/// A pending [`Client::signal`] or [`Client::signal_at`]. Await it, optionally after attaching your own transaction.
#[must_use = "nothing is sent until this is awaited"]
pub struct SendSignal<'a, Tx = OwnTransaction> {
    delivery: Delivery<'a>,
    transaction: Option<Tx>,
}

impl<'a> SendSignal<'a> {
    /// Sends in the caller's transaction, so the job receives the value only if that commits. Until
    /// then the wait cannot time out, and other senders of the same signal wait. See
    /// [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> SendSignal<'a, Tx> {
        SendSignal { delivery: self.delivery, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for SendSignal<'a, Tx> {
    type Output = Result<SignalOutcome, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { delivery: Delivery { client, to, value }, transaction } = self;
        Box::pin(async move {
            let value = value?;
            match to {
                None => Ok(SignalOutcome::UnknownToken),
                Some(Recipient::Token(token)) => {
                    send(client, transaction, ask::SendSignal { token, value }).await
                }
                Some(Recipient::Address(address)) => {
                    send(client, transaction, ask::SignalAddress { address, value }).await
                }
            }
        })
    }
}

/// A pending [`Client::send`] or [`Client::send_by_token`]. Await it, optionally after giving it an id or your own transaction.
#[must_use = "nothing is sent until this is awaited"]
pub struct SendMessage<'a, Tx = OwnTransaction> {
    delivery: Delivery<'a>,
    id: Option<String>,
    transaction: Option<Tx>,
}

impl<Tx> SendMessage<'_, Tx> {
    /// Makes sending idempotent: a mailbox queues one message for each id, such as that of a webhook's event. The rules for addresses
    /// apply. Without this call, the id is random.
    pub fn id(self, id: impl Into<String>) -> Self {
        Self { id: Some(id.into()), ..self }
    }
}

impl<'a> SendMessage<'a> {
    /// Sends in the caller's transaction, so the job receives the message only if that commits. Until then, other senders wait,
    /// and the job can neither time out nor close its mailbox. See [`Enqueue::tx`](crate::Enqueue::tx) for the accepted types.
    pub fn tx<Tx: Executor>(self, transaction: Tx) -> SendMessage<'a, Tx> {
        SendMessage { delivery: self.delivery, id: self.id, transaction: Some(transaction) }
    }
}

impl<'a, Tx: Executor + 'a> IntoFuture for SendMessage<'a, Tx> {
    type Output = Result<SendOutcome, Error>;
    type IntoFuture = BoxFuture<'a, Self::Output>;

    fn into_future(self) -> Self::IntoFuture {
        let Self { delivery: Delivery { client, to, value }, id, transaction } = self;
        Box::pin(async move {
            let value = value?;
            let id = id.unwrap_or_else(|| random_id(client));
            check_message_id(&id)?;
            let Some(to) = to else { return Ok(SendOutcome::UnknownToken) };
            send(client, transaction, ask::SendMessage { to, id, value }).await
        })
    }
}

fn random_id(client: &Client) -> String {
    format!("{:016x}{:016x}", client.process().random(), client.process().random())
}

async fn send<Outcome>(
    client: &Client,
    transaction: Option<impl Executor>,
    step: impl Operation<Outcome = (Outcome, Option<Xid>)> + Clone,
) -> Result<Outcome, Error> {
    let lanes = vec![WAKE_UP_LANE];
    let Some(transaction) = transaction else {
        let (outcome, xid) = client.run_settled(step).await?;
        if xid.is_some() {
            client.wake(lanes);
        }
        return Ok(outcome);
    };
    let (outcome, xid) = client.embedded().drive(transaction, step).await?;
    if let Some(xid) = xid {
        client.wake_on_commit(xid, lanes);
    }
    Ok(outcome)
}
