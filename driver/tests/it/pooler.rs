//! Tests the messages that a transaction pooler gets (H57), and their order.

use std::collections::BTreeSet;
use std::future::{Future as _, poll_fn};
use std::mem;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use awa_core::ask::{DeclareQueue, FindLanes};
use awa_core::ops::{Claim, EnqueueAll, EnqueueCopy, Promote};
use awa_core::{Kind, NewJob, QueueName, SchemaName, Window, limits};
use awa_devpg::Server;
use awa_devpg::proxy::{Direction, Message, Proxy};
use awa_driver::tokio_postgres::{self, NoTls};
use awa_driver::{Connector, Session, Sql, Statements, migrate};

/// The recorded traffic between a session and its server.
#[derive(Default)]
struct Seen {
    /// Names of prepared statements that are not closed yet.
    named: BTreeSet<String>,
    /// Transactions that ended, and names that were still open at the end of one.
    ended: usize,
    left: BTreeSet<String>,
    copies: usize,
    /// Sent messages: the text of a script, the tag of any other message.
    sent: Vec<String>,
}

impl Seen {
    fn request(&mut self, message: &Message<'_>) {
        let tag = message.tag();
        self.sent.push(if tag == 'Q' { message.sql().to_owned() } else { tag.to_string() });
        match (tag, message.body()) {
            // Parse, with a name.
            ('P', name) if name[0] != 0 => drop(self.named.insert(text(name))),
            // Close, of a statement.
            ('C', [b'S', name @ ..]) => drop(self.named.remove(&text(name))),
            ('c', _) => self.copies += 1,
            _ => {}
        }
    }

    fn response(&mut self, message: &Message<'_>) {
        // From here on another server connection may be used.
        if message.ends_transaction() {
            self.ended += 1;
            self.left.extend(self.named.clone());
        }
    }
}

/// The text that ends with a NUL.
fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.split(|b| *b == 0).next().unwrap().to_vec()).unwrap()
}

/// A session on a new installation, its recorded traffic, and the proxy that records it.
async fn watched(schema: &str, statements: Statements) -> (Session, Arc<Mutex<Seen>>, Proxy) {
    let server = Server::exclusive().unwrap();
    let connector = Connector::from_text(server.url()).unwrap();
    let schema = SchemaName::new(schema).unwrap();
    migrate(&mut connector.connect().await.unwrap(), &schema).await.unwrap();
    let proxy = Proxy::to(server).unwrap();
    let seen = Arc::new(Mutex::new(Seen::default()));
    let requests = Arc::clone(&seen);
    proxy.observe(Direction::ToServer, move |message| requests.lock().unwrap().request(message));
    let responses = Arc::clone(&seen);
    proxy.observe(Direction::ToClient, move |message| responses.lock().unwrap().response(message));
    let (client, connection) = tokio_postgres::connect(&proxy.url(), NoTls).await.unwrap();
    tokio::spawn(connection);
    (Session::new(client, Sql::new(schema), statements), seen, proxy)
}

/// H57: behind a pooler no transaction leaves a named statement on a server connection: another
/// process uses the same names, and would get an error that the statement exists.
#[tokio::test]
async fn no_name_outlives_its_transaction() {
    let (mut session, seen, _proxy) = watched("pooled", Statements::Unnamed).await;
    let queue = || QueueName::new("mail").unwrap();
    for _ in 0..2 {
        session.run(DeclareQueue::new(queue(), 1).unwrap()).await.unwrap().unwrap();
        let lanes = session.run(FindLanes { queue: queue() }).await.unwrap().unwrap();
        let kind = Kind::new("send").unwrap();
        let job = NewJob::new(lanes[0].lane, kind, "1".to_owned(), 1, None).unwrap();
        let one = EnqueueAll::new(vec![job.clone()], Vec::new()).unwrap();
        session.run(one).await.unwrap().unwrap();
        let copied = session.run(EnqueueCopy::new(vec![job; 3]).unwrap()).await.unwrap();
        assert_eq!(copied.unwrap().rows, 3);
        session.run(Promote::new(10).unwrap()).await.unwrap().unwrap();
    }
    let seen = seen.lock().unwrap();
    assert!(seen.copies == 2 && seen.ended > 10, "it was seen");
    assert_eq!(seen.left, BTreeSet::new());
}

/// A claim is one round trip (`docs/internals/claim-protocol.md`): all of it, from BEGIN to COMMIT, is sent before its first answer
/// is read.
#[tokio::test]
async fn a_claim_is_sent_before_an_answer_is_read() {
    let (mut session, seen, _proxy) = watched("pipelined", Statements::Named).await;
    let sent = || mem::take(&mut seen.lock().unwrap().sent);
    let queue = QueueName::new("mail").unwrap();
    session.run(DeclareQueue::new(queue.clone(), 1).unwrap()).await.unwrap().unwrap();
    let lane = session.run(FindLanes { queue }).await.unwrap().unwrap()[0].lane;
    let claim = || Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    // The first one asks for the types of parameters, too.
    session.run(claim()).await.unwrap().unwrap();
    sent();
    session.run(claim()).await.unwrap().unwrap();
    let whole = sent();
    assert!(whole[0].contains("begin") && whole.last().unwrap() == "commit", "{whole:?}");
    {
        // Polled only once, without letting other tasks run: it can't have read an answer, and never goes on.
        let mut claiming = pin!(session.run(claim()));
        let polled = poll_fn(|context| Poll::Ready(claiming.as_mut().poll(context).is_pending()));
        assert!(polled.await);
    }
    // The next statement arrives after everything that the claim has sent.
    let next = "select 'next'";
    session.client().batch_execute(next).await.unwrap();
    assert_eq!(sent(), [whole, vec![next.to_owned()]].concat());
}

/// Behind a pooler the COMMIT of a claim is sent only after its answer: a busy pooler may run
/// messages long after the client has given up, and those jobs would wait for their deadline.
#[tokio::test]
async fn behind_a_pooler_a_claim_commits_when_its_answer_is_there() {
    let (mut session, seen, _proxy) = watched("answered", Statements::Unnamed).await;
    let queue = QueueName::new("mail").unwrap();
    session.run(DeclareQueue::new(queue.clone(), 1).unwrap()).await.unwrap().unwrap();
    let lane = session.run(FindLanes { queue }).await.unwrap().unwrap()[0].lane;
    let claim = || Claim::new(lane, Window::default(), 1, limits::CLAIM_BYTES_MAX, None).unwrap();
    session.run(claim()).await.unwrap().unwrap();
    mem::take(&mut seen.lock().unwrap().sent);
    {
        let mut claiming = pin!(session.run(claim()));
        let polled = poll_fn(|context| Poll::Ready(claiming.as_mut().poll(context).is_pending()));
        assert!(polled.await);
    }
    // Arrives after everything that the claim had sent before an answer was read.
    session.client().batch_execute("select 'next'").await.unwrap();
    let sent = mem::take(&mut seen.lock().unwrap().sent);
    assert!(sent[0].contains("begin") && sent.last().unwrap() == "select 'next'", "{sent:?}");
    assert!(!sent.contains(&"commit".to_owned()), "{sent:?}");
}
