//! Each queued message arrives once and in order. A job has at most one mailbox, which it reads for a while and then closes.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use awa::workflow::{Either, Mailbox, SendOutcome};
use awa::{SignalOutcome, StepError};
use serde::{Deserialize, Serialize};
use tokio::time::sleep;

use super::NEVER;
use super::handler::Run;
use super::producer::User;
use crate::fleet::faults::is_transient;
use crate::fleet::oracle::Oracle;
use crate::fleet::producer::end_transaction;
use crate::fleet::scheduler::Process;

const RECEIVES_MAX: u64 = 4;
/// The ids that senders choose from while faults are injected. They are few, so that they repeat.
const LAST_COMMON_ID: u64 = 6;

/// How a job reads its mailbox.
#[derive(Clone, Debug)]
pub(super) struct Reading {
    address: Option<String>,
    receives: Vec<Receive>,
}

#[derive(Clone, Copy, Debug)]
enum Receive {
    Within(Duration),
    /// In a race against a sleep.
    Racing(Duration),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
struct Message {
    id: u64,
    /// The tick at which its call began, which no other call has.
    sent_at: usize,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Target {
    Address(String),
    Token(String),
}

/// What the oracle knows about all mailboxes.
#[derive(Default)]
pub(super) struct Mailboxes {
    /// The ways to reach them, in order, with their jobs.
    targets: Vec<(u64, Target)>,
    by_job: BTreeMap<u64, Known>,
}

#[derive(Default)]
struct Known {
    token: Option<String>,
    /// The ids that were reported as queued or duplicate, each with the tick by which it had committed.
    acknowledged: BTreeMap<u64, usize>,
    /// The longest sequence that a run has read.
    read: Vec<Message>,
    /// Whether that includes what closing has returned.
    is_complete: bool,
    has_begun_closing: bool,
}

impl Mailboxes {
    pub(super) fn rewind(&mut self, tick: usize) {
        for known in self.by_job.values_mut() {
            known.acknowledged.retain(|_, at| *at <= tick);
            known.read.clear();
            known.is_complete = false;
        }
    }

    fn of(&mut self, job: u64) -> &mut Known {
        self.by_job.entry(job).or_default()
    }
}

impl Known {
    fn violation(&self, void: &BTreeSet<usize>) -> Option<String> {
        let mut seen = BTreeSet::new();
        for message in &self.read {
            if !seen.insert(message.id) {
                return Some(format!("received the id of {message:?} twice"));
            }
            if void.contains(&message.sent_at) {
                return Some(format!("received {message:?}, which was rejected or rolled back"));
            }
            let mut earlier = self.acknowledged.iter().filter(|(_, at)| **at < message.sent_at);
            if let Some((id, _)) = earlier.find(|(id, _)| !seen.contains(id)) {
                return Some(format!("received {message:?} before the earlier message {id}"));
            }
        }
        let lost = self.acknowledged.keys().find(|id| self.is_complete && !seen.contains(id));
        lost.map(|id| format!("closed its mailbox without the queued message {id}"))
    }
}

impl Oracle {
    fn check_mailbox(&mut self, job: u64) {
        if let Some(what) = self.workflows.mailboxes.of(job).violation(&self.workflows.void) {
            self.blame(job, job, &what);
        }
    }

    /// All observers must agree on which of the calls with one id has counted.
    fn learn_message(&mut self, era: u64, job: u64, message: Message) {
        self.learn(era, job, &format!("message {}", message.id), format!("{message:?}"));
    }
}

impl Run<'_> {
    pub(super) async fn read_mailbox(
        &self,
        name: &str,
        reading: &Reading,
    ) -> Result<(), StepError> {
        let mut mailbox = match &reading.address {
            Some(address) => self.attempt.mailbox_at(name, address).await?,
            None => self.attempt.mailbox(name).await?,
        };
        self.hand_out(mailbox.token());
        let mut read = Vec::new();
        for (place, receive) in reading.receives.iter().enumerate() {
            let name = format!("{name}, receive {place}");
            let message = self.receive(&mut mailbox, &name, *receive).await?;
            let what =
                if message.is_some() { "received messages" } else { "receives without a message" };
            self.learn(what, &name, format!("{message:?}"));
            read.extend(message);
            self.report(&read, false);
        }
        // Messages that arrive meanwhile stay unread.
        sleep(self.stage.random.millis(0..=self.stage.random.pick(&[0, 1_000]))).await;
        self.stage.oracle.lock().workflows.mailboxes.of(self.number).has_begun_closing = true;
        let unread = mailbox.close::<Message>().await?;
        let what = if unread.is_empty() { "emptied mailboxes" } else { "unread messages" };
        self.learn(what, &format!("the rest of {name}"), format!("{unread:?}"));
        read.extend(unread);
        self.report(&read, true);
        Ok(())
    }

    async fn receive(
        &self,
        mailbox: &mut Mailbox,
        name: &str,
        receive: Receive,
    ) -> Result<Option<Message>, StepError> {
        let delay = match receive {
            Receive::Within(timeout) => return mailbox.next(name, timeout).await,
            Receive::Racing(delay) => delay,
        };
        let timer = self.attempt.sleep(&format!("{name}, timer"), delay);
        let race =
            self.attempt.race_either(&format!("{name}, race"), mailbox.next(name, NEVER), timer);
        Ok(match race.await? {
            Either::Left(message) => message,
            Either::Right(()) => None,
        })
    }

    fn hand_out(&self, token: &str) {
        let mailboxes = &mut self.stage.oracle.lock().workflows.mailboxes;
        let target = (self.number, Target::Token(token.to_owned()));
        if !mailboxes.targets.contains(&target) {
            mailboxes.targets.push(target);
        }
        mailboxes.of(self.number).token = Some(token.to_owned());
    }

    fn report(&self, read: &[Message], is_complete: bool) {
        let mut oracle = self.stage.oracle.lock();
        if oracle.workflows.era != self.era {
            return;
        }
        for message in read {
            oracle.learn_message(self.era, self.number, *message);
        }
        let known = oracle.workflows.mailboxes.of(self.number);
        if read.len() >= known.read.len() {
            known.read = read.to_vec();
            known.is_complete |= is_complete;
        }
        oracle.check_mailbox(self.number);
    }
}

impl User {
    /// Senders learn the address at once, so some messages precede the job.
    pub(super) fn plan_mailbox(&self, job: u64) -> Reading {
        let random = &self.stage.random;
        let address = random.percent(60).then(|| format!("mailbox/{job}"));
        let target = address.clone().map(|address| (job, Target::Address(address)));
        self.stage.oracle.lock().workflows.mailboxes.targets.extend(target);
        let receive = |_| match random.within(1..=4) {
            1 => Receive::Within(NEVER),
            2 => Receive::Racing(random.millis(0..=4_000)),
            _ => Receive::Within(random.millis(0..=4_000)),
        };
        Reading { address, receives: (0..random.within(1..=RECEIVES_MAX)).map(receive).collect() }
    }

    /// Sends up to six messages to each target. Once the faults have stopped, each token gets enough for all waits without a timeout.
    pub(super) async fn fill_mailboxes(self, process: Process) {
        let random = &self.stage.random;
        let mut sent = 0;
        let mut ensured = 0;
        loop {
            sleep(random.millis(1..=600)).await;
            let targets = self.stage.oracle.lock().workflows.mailboxes.targets.clone();
            for (job, target) in &targets[sent..] {
                for _ in 0..random.within(0..=6) {
                    let delay = random.millis(0..=random.pick(&[5, 3_000, 10_000]));
                    process.spawn(self.clone().send_after(delay, *job, target.clone()));
                }
            }
            sent = targets.len();
            if self.stage.is_calm() {
                for (job, target) in &targets[ensured..] {
                    process.spawn(self.clone().send_enough(*job, target.clone()));
                }
                ensured = sent;
            }
        }
    }

    async fn send_after(self, delay: Duration, job: u64, target: Target) {
        sleep(delay).await;
        self.send(job, &target, self.stage.random.within(1..=LAST_COMMON_ID)).await;
    }

    async fn send_enough(self, job: u64, target: Target) {
        if matches!(target, Target::Token(_)) {
            for nth in 1..=RECEIVES_MAX {
                while !self.send(job, &target, LAST_COMMON_ID + nth).await {}
            }
        }
    }

    /// Returns whether a response is known and its transaction has committed.
    async fn send(&self, job: u64, target: &Target, id: u64) -> bool {
        let message = Message { id, sent_at: self.stage.oracle.lock().mark() };
        let era = self.stage.oracle.lock().workflows.era;
        let send = match target {
            Target::Address(address) => self.client.send(address, &message),
            Target::Token(token) => self.client.send_by_token(token, &message),
        };
        let send = send.id(id.to_string());
        let sent = if self.stage.random.percent(25) {
            let mut transaction = self.stage.memory.transaction().await;
            let sent = send.tx(&mut transaction).await;
            end_transaction(&self.stage, transaction, sent).await
        } else {
            send.await.map(Some)
        };
        let mut oracle = self.stage.oracle.lock();
        match &sent {
            Ok(Some(outcome)) => oracle.check_response(era, job, message, *outcome),
            Ok(None) => {}
            Err(error) if is_transient(error) => return false,
            Err(error) => oracle.blame(job, job, &format!("cannot be sent a message: {error:#}")),
        }
        if !matches!(sent, Ok(Some(SendOutcome::Queued))) {
            oracle.workflows.void.insert(message.sent_at);
        }
        oracle.check_mailbox(job);
        !matches!(sent, Ok(None))
    }
}

impl Oracle {
    fn check_response(&mut self, era: u64, job: u64, message: Message, outcome: SendOutcome) {
        let known = self.workflows.mailboxes.of(job);
        let has_begun_closing = known.has_begun_closing;
        let token = known.token.clone();
        match (outcome, token) {
            (SendOutcome::Queued, _) => {
                self.learn_message(era, job, message);
                self.acknowledge(era, job, message.id);
            }
            (SendOutcome::Duplicate, _) => {
                self.workflows.cover("duplicate messages");
                self.acknowledge(era, job, message.id);
            }
            (SendOutcome::Closed, _) if has_begun_closing => self.workflows.cover("late messages"),
            (SendOutcome::UnknownToken, _) if self.workflows.era > 0 => {}
            (SendOutcome::JobCompleted, Some(token)) => {
                self.check_rejection(job, &token, SignalOutcome::JobCompleted)
            }
            (SendOutcome::JobCancelled, Some(token)) => {
                self.check_rejection(job, &token, SignalOutcome::JobCancelled)
            }
            // The job has taken its address, but its handler was stopped before it told the oracle the job's id.
            (SendOutcome::JobCancelled, None) => {}
            _ => self.blame(job, job, &format!("rejects {message:?} as {outcome} without a cause")),
        }
    }

    fn acknowledge(&mut self, era: u64, job: u64, id: u64) {
        if era == self.workflows.era {
            let tick = self.mark();
            self.workflows.mailboxes.of(job).acknowledged.entry(id).or_insert(tick);
        }
    }
}
