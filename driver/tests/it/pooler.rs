//! Tests the messages that a transaction pooler gets (H57), and their order.

use std::collections::BTreeSet;
use std::convert::Infallible;
use std::future::{Future as _, poll_fn};
use std::mem;
use std::pin::pin;
use std::sync::{Arc, Mutex};
use std::task::Poll;

use awa_core::ask::{DeclareQueue, FindLanes};
use awa_core::ops::{Claim, EnqueueAll, EnqueueCopy, Promote};
use awa_core::{Kind, NewJob, QueueName, SchemaName, Window, limits};
use awa_devpg::Server;
use awa_driver::tokio_postgres::config::Host;
use awa_driver::tokio_postgres::{Config, NoTls};
use awa_driver::{Connector, Session, Sql, Statements, migrate};
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};

type From = Box<dyn AsyncRead + Send + Unpin>;
type To = Box<dyn AsyncWrite + Send + Unpin>;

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

/// Forwards a message; the first of a connection has no tag.
async fn pass(from: &mut From, to: &mut To, has_tag: bool) -> std::io::Result<(u8, Vec<u8>)> {
    let tag = if has_tag { from.read_u8().await? } else { 0 };
    let len = from.read_u32().await?;
    let mut body = vec![0; len as usize - 4];
    from.read_exact(&mut body).await?;
    let mut message = if has_tag { vec![tag] } else { Vec::new() };
    message.extend(len.to_be_bytes());
    message.extend(&body);
    to.write_all(&message).await?;
    to.flush().await?;
    Ok((tag, body))
}

/// The text that ends with a NUL.
fn text(bytes: &[u8]) -> String {
    String::from_utf8(bytes.split(|b| *b == 0).next().unwrap().to_vec()).unwrap()
}

async fn asks(mut from: From, mut to: To, seen: Arc<Mutex<Seen>>) -> std::io::Result<Infallible> {
    pass(&mut from, &mut to, false).await?;
    loop {
        let (tag, body) = pass(&mut from, &mut to, true).await?;
        let mut seen = seen.lock().unwrap();
        seen.sent.push(if tag == b'Q' { text(&body) } else { char::from(tag).to_string() });
        match (tag, body.first()) {
            // Parse, with a name.
            (b'P', Some(1..)) => drop(seen.named.insert(text(&body))),
            // Close, of a statement.
            (b'C', Some(b'S')) => drop(seen.named.remove(&text(&body[1..]))),
            (b'c', _) => seen.copies += 1,
            _ => {}
        }
    }
}

async fn answers(
    mut from: From,
    mut to: To,
    seen: Arc<Mutex<Seen>>,
) -> std::io::Result<Infallible> {
    loop {
        let (tag, body) = pass(&mut from, &mut to, true).await?;
        // ReadyForQuery, in no transaction: from here on another server connection may be used.
        if (tag, body.first()) == (b'Z', Some(&b'I')) {
            let mut seen = seen.lock().unwrap();
            seen.ended += 1;
            let named = seen.named.clone();
            seen.left.extend(named);
        }
    }
}

async fn server(config: &Config) -> (From, To) {
    let port = config.get_ports().first().copied().unwrap_or(5432);
    match &config.get_hosts()[0] {
        Host::Unix(directory) => {
            let socket = directory.join(format!(".s.PGSQL.{port}"));
            let (from, to) = tokio::net::UnixStream::connect(socket).await.unwrap().into_split();
            (Box::new(from), Box::new(to))
        }
        Host::Tcp(name) => {
            let address = (name.as_str(), port);
            let (from, to) = tokio::net::TcpStream::connect(address).await.unwrap().into_split();
            (Box::new(from), Box::new(to))
        }
    }
}

/// A session on a new installation, and its recorded traffic.
async fn watched(schema: &str, statements: Statements) -> (Session, Arc<Mutex<Seen>>) {
    let connector = Connector::from_text(Server::shared().unwrap().url()).unwrap();
    let schema = SchemaName::new(schema).unwrap();
    migrate(&mut connector.connect().await.unwrap(), &schema).await.unwrap();
    let config: Config = Server::shared().unwrap().url().parse().unwrap();
    let (near, far) = tokio::io::duplex(1 << 16);
    let (from_session, to_session) = tokio::io::split(far);
    let (from_server, to_server) = server(&config).await;
    let seen = Arc::new(Mutex::new(Seen::default()));
    tokio::spawn(asks(Box::new(from_session), to_server, Arc::clone(&seen)));
    tokio::spawn(answers(from_server, Box::new(to_session), Arc::clone(&seen)));
    let (client, connection) = config.connect_raw(near, NoTls).await.unwrap();
    tokio::spawn(connection);
    (Session::new(client, Sql::new(schema), statements), seen)
}

/// H57: behind a pooler no transaction leaves a named statement on a server connection: another
/// process uses the same names, and would get an error that the statement exists.
#[tokio::test]
async fn no_name_outlives_its_transaction() {
    let (mut session, seen) = watched("pooled", Statements::Unnamed).await;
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
    let (mut session, seen) = watched("pipelined", Statements::Named).await;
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
    let (mut session, seen) = watched("answered", Statements::Unnamed).await;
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
