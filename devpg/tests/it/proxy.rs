//! Tests the proxy: forwarding, and faults at chosen messages.

use std::io::{ErrorKind, Read, Write};
use std::net::TcpStream;
use std::sync::{OnceLock, mpsc};
use std::time::Duration;

use awa_devpg::proxy::Direction::{ToClient, ToServer};
use awa_devpg::proxy::{Connections, Flow, Proxy, Trigger};
use awa_devpg::{Options, Server};
use tokio::time::timeout;
use tokio_postgres::{Client, NoTls};

use crate::common::{ask, try_to_ask, until_blocking};

const MINUTE: Duration = Duration::from_secs(60);

/// One server for all tests: each test has its own proxy and table.
fn server() -> &'static Server {
    static SERVER: OnceLock<Server> = OnceLock::new();
    SERVER.get_or_init(private)
}

fn private() -> Server {
    Server::acquire(&Options { ignore_database_url: true, ..Options::default() }).unwrap()
}

async fn connect(proxy: &Proxy) -> Client {
    let (client, connection) = tokio_postgres::connect(&proxy.url(), NoTls).await.unwrap();
    tokio::spawn(connection);
    client
}

/// Runs a query that doesn't go through the proxy.
async fn ask_directly(sql: &str) -> String {
    let sql = sql.to_owned();
    tokio::task::spawn_blocking(move || ask(server().url(), &sql)).await.unwrap()
}

async fn fired(trigger: &Trigger) {
    timeout(MINUTE, trigger.fired()).await.expect("the rule has not fired within a minute");
    assert_eq!(trigger.times(), 1);
}

/// Opens a session without a client library, and reads the server's first messages.
fn raw_session(proxy: &Proxy) -> TcpStream {
    let mut stream = TcpStream::connect(("127.0.0.1", proxy.port())).unwrap();
    stream.set_read_timeout(Some(MINUTE)).unwrap();
    // Asks for TLS, as most clients do, and is told that there is none.
    stream.write_all(&[0, 0, 0, 8, 4, 210, 22, 47]).unwrap();
    let mut answer = [0];
    stream.read_exact(&mut answer).unwrap();
    assert_eq!(&answer, b"N");
    stream.write_all(b"\0\0\0\x17\0\x03\0\0user\0postgres\0\0").unwrap();
    let mut greeting = Vec::new();
    while !greeting.ends_with(b"Z\0\0\0\x05I") {
        stream.read_exact(&mut answer).unwrap();
        greeting.extend(answer);
    }
    stream
}

#[tokio::test]
async fn everything_passes_at_first() {
    let proxy = Proxy::to(server()).unwrap();
    let client = connect(&proxy).await;
    let long = "x".repeat(5_000_000);
    let row = client.query_one("select $1 || '!', pg_backend_pid()", &[&long]).await.unwrap();
    assert_eq!(row.get::<_, String>(0), long + "!");
    let rows = client.query("select generate_series(1, 100000)", &[]).await.unwrap();
    assert_eq!(rows.len(), 100_000);
    // A cancel request is a separate connection with a single message.
    let cancel = client.cancel_token();
    let sleep = client.batch_execute("select pg_sleep(600)");
    let cancelling = async {
        let busy = format!(
            "select count(*) from pg_stat_activity where pid = {} and query like '%pg_sleep(600)'",
            row.get::<_, i32>(1)
        );
        while ask_directly(&busy).await != "1" {
            tokio::time::sleep(std::time::Duration::from_millis(10)).await
        }
        cancel.cancel_query(NoTls).await.unwrap();
    };
    let (slept, ()) = timeout(MINUTE, async { tokio::join!(sleep, cancelling) }).await.unwrap();
    let error = slept.unwrap_err();
    assert_eq!(error.code(), Some(&tokio_postgres::error::SqlState::QUERY_CANCELED));
}

#[tokio::test]
#[ignore = "slow tier"]
async fn a_commit_succeeds_and_its_answer_never_arrives() {
    ask_directly("create table unheard ()").await;
    let proxy = Proxy::to(server()).unwrap();
    let unheard = proxy.on(ToClient, |m| m.completes("COMMIT"), Flow::Cut);
    let client = connect(&proxy).await;
    client.batch_execute("begin").await.unwrap();
    client.execute("insert into unheard default values", &[]).await.unwrap();
    assert_eq!(unheard.times(), 0);
    let error = timeout(MINUTE, client.batch_execute("commit")).await.unwrap().unwrap_err();
    assert!(error.code().is_none(), "the server has not said anything: {error:?}");
    fired(&unheard).await;
    assert_eq!(ask_directly("select count(*) from unheard").await, "1");
    // The rule fires only once.
    connect(&proxy).await.batch_execute("begin; commit").await.unwrap();
}

/// Outside a transaction the server answers before it commits. The proxy reads the answer to its end.
#[tokio::test]
async fn a_statement_commits_by_itself_and_nothing_of_its_answer_arrives() {
    ask_directly("create table implicit (a int)").await;
    let proxy = Proxy::to(server()).unwrap();
    let begin = proxy.on(ToClient, |m| m.transaction_ran("insert into implicit"), Flow::Swallow);
    let end = proxy.on(ToClient, |m| m.is_swallowed() && m.ends_transaction(), Flow::Cut);
    let client = connect(&proxy).await;
    client.batch_execute("select 'other'").await.unwrap();
    let insert = client.prepare("insert into implicit values (1) returning a").await.unwrap();
    assert_eq!(begin.times(), 0, "it was only prepared");
    assert!(timeout(MINUTE, client.query(&insert, &[])).await.unwrap().is_err());
    fired(&begin).await;
    fired(&end).await;
    assert_eq!(ask_directly("select a from implicit").await, "1");
}

#[tokio::test]
async fn everything_after_a_statement_is_swallowed() {
    ask_directly("create table lost (a int)").await;
    let proxy = Proxy::to(server()).unwrap();
    let client = connect(&proxy).await;
    let insert = client.prepare("insert into lost values ($1)").await.unwrap();
    // Matches the second run of the prepared statement.
    let mut runs = 0;
    let second = move |m: &awa_devpg::proxy::Message<'_>| {
        runs += i32::from(m.tag() == 'B' && m.sql().contains("insert into lost"));
        runs == 2
    };
    let swallowed = proxy.on(ToServer, second, Flow::Swallow);
    client.execute(&insert, &[&1]).await.unwrap();
    assert_eq!(swallowed.times(), 0);
    let hanging = async { client.execute(&insert, &[&2]).await };
    let cutting = async {
        fired(&swallowed).await;
        proxy.set(Connections::Open, ToServer, Flow::Cut);
    };
    let (result, ()) = timeout(MINUTE, async { tokio::join!(hanging, cutting) }).await.unwrap();
    assert!(result.is_err());
    assert_eq!(ask_directly("select a from lost").await, "1");
    // Other connections are not affected.
    connect(&proxy).await.execute("insert into lost values (3)", &[]).await.unwrap();
}

#[tokio::test]
async fn what_was_stalled_arrives_later() {
    let proxy = Proxy::to(server()).unwrap();
    let client = connect(&proxy).await;
    let other = connect(&proxy).await;
    let stalled = proxy.on(ToClient, |m| m.tag() == 'D', Flow::Stall);
    let answer =
        tokio::spawn(async move { client.query("select generate_series(1, 9)", &[]).await });
    fired(&stalled).await;
    assert!(!answer.is_finished());
    assert_eq!(other.query("select 1", &[]).await.unwrap().len(), 1, "another connection");
    proxy.set(Connections::Open, ToClient, Flow::Pass);
    assert_eq!(timeout(MINUTE, answer).await.unwrap().unwrap().unwrap().len(), 9);
}

/// A rule that changes nothing reports what has been forwarded, each time.
#[tokio::test]
async fn messages_are_counted() {
    let proxy = Proxy::to(server()).unwrap();
    let rows = proxy.on_each(ToClient, |m| m.tag() == 'D', Flow::Pass);
    let client = connect(&proxy).await;
    assert_eq!(client.query("select generate_series(1, 9)", &[]).await.unwrap().len(), 9);
    assert_eq!(rows.times(), 9);
}

#[test]
fn a_stalled_sender_is_blocked_and_a_swallowed_one_is_not() {
    let proxy = Proxy::to(server()).unwrap();
    // A query of 100 MB: more than all buffers hold.
    let megabyte = vec![b' '; 1 << 20];
    let mut swallowed = raw_session(&proxy);
    proxy.set(Connections::Open, ToServer, Flow::Swallow);
    let mut stalled = raw_session(&proxy);
    proxy.set(Connections::New, ToServer, Flow::Stall);
    for stream in [&mut swallowed, &mut stalled] {
        stream.write_all(b"Q\x06\x40\0\x04").unwrap();
    }
    // Messages are read and dropped: each write ends.
    swallowed.set_write_timeout(Some(MINUTE)).unwrap();
    (0..100).for_each(|_| swallowed.write_all(&megabyte).unwrap());
    proxy.set(Connections::Open, ToServer, Flow::Stall);
    stalled.set_write_timeout(Some(Duration::from_millis(100))).unwrap();
    let blocked = (0..100).find_map(|_| stalled.write_all(&megabyte).err()).unwrap();
    assert!(matches!(blocked.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut), "{blocked}");
}

#[test]
#[ignore = "slow tier"]
fn a_connection_is_closed_or_reset() {
    for (flow, expected) in [(Flow::Cut, Ok(0)), (Flow::Reset, Err(ErrorKind::ConnectionReset))] {
        let proxy = Proxy::to(server()).unwrap();
        let mut idle = raw_session(&proxy);
        proxy.set(Connections::Open, ToClient, flow);
        assert_eq!(idle.read(&mut [0]).map_err(|e| e.kind()), expected, "set {flow:?}");
        let trigger = proxy.on(ToServer, |m| m.sql() == "select 1", flow);
        let mut asking = raw_session(&proxy);
        asking.write_all(b"Q\0\0\0\x0dselect 1\0").unwrap();
        assert!(trigger.wait(MINUTE));
        assert_eq!(asking.read(&mut [0]).map_err(|e| e.kind()), expected, "on {flow:?}");
    }
}

#[test]
fn new_connections_are_refused_and_open_ones_stay() {
    let proxy = Proxy::to(server()).unwrap();
    let mut open = raw_session(&proxy);
    proxy.set(Connections::New, ToClient, Flow::Cut);
    assert!(try_to_ask(&proxy.url(), "select 1").is_err());
    open.write_all(b"Q\0\0\0\x0dselect 1\0").unwrap();
    open.read_exact(&mut [0]).unwrap();
    proxy.set(Connections::New, ToClient, Flow::Pass);
    assert_eq!(ask(&proxy.url(), "select 1"), "1");
}

/// The server keeps the session of a client that has vanished without closing it.
#[test]
fn a_server_does_not_learn_that_a_swallowed_client_has_gone() {
    let proxy = Proxy::to(server()).unwrap();
    let mut client = raw_session(&proxy);
    let sql = b"begin; select 'vanished'\0";
    client.write_all(&[b"Q\0\0\0\x1d", &sql[..]].concat()).unwrap();
    let sessions = || {
        let sql = "select count(*) from pg_stat_activity \
            where query like 'begin; select ''vanished%' and state = 'idle in transaction'";
        ask(server().url(), sql)
    };
    until_blocking("the session is there", || sessions() == "1");
    let swallowed = proxy.on(ToServer, |m| m.sql() == "gone", Flow::Swallow);
    client.write_all(b"Q\0\0\0\x09gone\0").unwrap();
    assert!(swallowed.wait(MINUTE));
    drop(client);
    assert_eq!(sessions(), "1");
    proxy.set(Connections::Open, ToServer, Flow::Pass);
    until_blocking("the server has learnt it", || sessions() == "0");
}

#[test]
#[ignore = "slow tier"]
fn new_connections_go_to_another_server() {
    let (first, second) = (private(), private());
    let proxy = Proxy::to(&first).unwrap();
    let which = || ask(&proxy.url(), "show data_directory");
    assert_eq!(which(), first.data_dir().unwrap().to_str().unwrap());
    proxy.redirect(&second).unwrap();
    assert_eq!(which(), second.data_dir().unwrap().to_str().unwrap());
    second.kill().unwrap();
    assert!(try_to_ask(&proxy.url(), "select 1").is_err());
}

#[test]
fn an_observer_sees_each_message_and_its_connection() {
    let proxy = Proxy::to(server()).unwrap();
    let (seen, queries) = mpsc::channel();
    proxy.observe(ToServer, move |m| {
        if m.tag() == 'Q' {
            seen.send((m.connection(), m.body().to_vec())).unwrap();
        }
    });
    for (connection, sql) in ["select 1", "select 2"].into_iter().enumerate() {
        ask(&proxy.url(), sql);
        assert_eq!(queries.try_recv(), Ok((connection, format!("{sql}\0").into_bytes())));
    }
}

#[test]
fn a_port_is_forwarded_to() {
    let proxy = Proxy::to(server()).unwrap();
    let second = Proxy::to_port(proxy.port()).unwrap();
    assert_eq!(ask(&second.url(), "select 1"), "1");
}

#[test]
fn dropping_closes_the_port_and_all_connections() {
    let proxy = Proxy::to(server()).unwrap();
    let (mut idle, port) = (raw_session(&proxy), proxy.port());
    let mut stalled = raw_session(&proxy);
    proxy.set(Connections::All, ToServer, Flow::Stall);
    drop(proxy);
    assert_eq!(idle.read(&mut [0]).unwrap(), 0);
    assert_eq!(stalled.read(&mut [0]).unwrap(), 0);
    let refused = TcpStream::connect(("127.0.0.1", port)).unwrap_err();
    assert_eq!(refused.kind(), ErrorKind::ConnectionRefused);
}
