//! Plays mailboxes. They share their addresses and tokens with signals, so each also gets the other's values.

use awa_core::mailbox::{MailboxUse, Recipient};
use awa_core::ops::Record;
use awa_core::promise::{Entry, PromiseKind};
use awa_core::{Span, Step};

use super::{DELAY, nothing, recent};
use crate::history::operate::heard;
use crate::history::play::{Player, Said};
use crate::history::{Acts, Storage};

const MAILBOX: &str = "mailbox";

/// The number 2 stands for no address.
fn address_of(number: u8) -> Option<String> {
    (number != 2).then(|| format!("order/{number}"))
}

fn entry(name: &str, mailbox_use: MailboxUse) -> Entry {
    let mut entry = Entry::new(name, PromiseKind::Signal);
    entry.mailbox = Some(mailbox_use);
    entry
}

impl<S: Storage> Player<S> {
    pub(super) fn open_mailbox(
        &mut self,
        attempt: u16,
        address: u8,
        is_signal: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mut mailbox = entry(if is_signal { "signal" } else { MAILBOX }, MailboxUse::Open);
        mailbox.address = address_of(address);
        self.write(&job, |attempt| Record::new(attempt, mailbox), acts)
    }

    pub(super) fn send_message(
        &mut self,
        address: u8,
        id: u32,
        token: u16,
        acts: &mut Acts,
    ) -> Said {
        let token = recent(&self.memory.signals, token).map(Recipient::Token);
        let Some(to) = address_of(address).map(Recipient::Address).or(token) else {
            return nothing();
        };
        let value = format!("[{id},{}.50]", self.vary(100));
        self.send(vec![Step::SendMessage { to, id: format!("id {id}"), value }], acts)
    }

    pub(super) fn receive(
        &mut self,
        attempt: u16,
        name: u32,
        after: i64,
        is_hasty: bool,
        acts: &mut Acts,
    ) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let mailbox = MAILBOX.to_owned();
        let mut receive = entry(&format!("receive {name}"), MailboxUse::Receive { mailbox, after });
        receive.timeout = Some(if is_hasty { Span::ZERO } else { DELAY });
        self.write(&job, |attempt| Record::new(attempt, receive).restarting(), acts)
    }

    pub(super) fn close_mailbox(&mut self, attempt: u16, after: i64, acts: &mut Acts) -> Said {
        let Some(job) = recent(&self.ever, attempt) else { return nothing() };
        let close = entry(MAILBOX, MailboxUse::Close);
        let closed = heard!(self.write(&job, |attempt| Record::new(attempt, close), acts)?);
        let read = Step::ReadMessages { job: job.receipt.job, mailbox: MAILBOX.to_owned(), after };
        let unread = heard!(self.send(vec![read], acts)?);
        Ok(Ok(format!("{closed}\n{unread}")))
    }
}
