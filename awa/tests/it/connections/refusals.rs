//! Clients and workers behind a proxy that admits two connections, and refuses more in a way of its own.

use std::sync::Arc;
use std::time::Duration;

use awa::tokio_postgres::{Config, config::Host};
use awa::{Client, Worker};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream, UnixStream};
use tokio::sync::Semaphore;
use tokio::task::JoinSet;

use crate::common::faults::soon;
use crate::common::{Bench, WAIT_MAX, job};

#[derive(Clone, Copy)]
enum Refusal {
    Error(&'static str, &'static str),
    HangUp,
    /// Accepts the login, and answers no query.
    Queue,
}

async fn refuse(mut client: TcpStream, refusal: Refusal) -> std::io::Result<()> {
    let length = client.read_u32().await?;
    client.read_exact(&mut vec![0; length as usize - 4]).await?;
    match refusal {
        Refusal::Error(code, message) => {
            let fields = format!("SFATAL\0C{code}\0M{message}\0\0");
            let length = (fields.len() as u32 + 4).to_be_bytes();
            client.write_all(&[b"E", &length[..], fields.as_bytes()].concat()).await
        }
        Refusal::HangUp => Ok(()),
        Refusal::Queue => {
            client.write_all(b"R\0\0\0\x08\0\0\0\0Z\0\0\0\x05I").await?;
            client.read_to_end(&mut Vec::new()).await.map(drop)
        }
    }
}

/// Starts the proxy, which ends with the test's runtime, and returns its connection string.
async fn proxy(bench: &Bench, refusal: Refusal) -> String {
    let config: Config = bench.url.parse().unwrap();
    let Host::Unix(directory) = &config.get_hosts()[0] else { panic!("the server is private") };
    let socket = directory.join(format!(".s.PGSQL.{}", config.get_ports()[0]));
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let (port, sessions) = (listener.local_addr().unwrap().port(), Arc::new(Semaphore::new(2)));
    tokio::spawn(async move {
        loop {
            let (mut client, _) = listener.accept().await.unwrap();
            let (session, socket) = (Arc::clone(&sessions).try_acquire_owned(), socket.clone());
            tokio::spawn(async move {
                let Ok(_session) = session else { return refuse(client, refusal).await };
                client.set_nodelay(true)?;
                let mut server = UnixStream::connect(socket).await?;
                tokio::io::copy_bidirectional(&mut client, &mut server).await.map(drop)
            });
        }
    });
    format!(
        "host=127.0.0.1 port={port} user=postgres dbname={} sslmode=disable connect_timeout=2",
        bench.database()
    )
}

async fn works_with_two_connections(refusal: Refusal) {
    let bench = Bench::new().await;
    let client = Client::connect(proxy(&bench, refusal).await, &bench.schema).await.unwrap();
    // The pool is empty, so some of these are refused while others are still connecting.
    let count = |client: Client| async move { client.counts("q").await };
    let calls: JoinSet<_> = (0..6).map(|_| count(client.clone())).collect();
    for counts in soon("the calls", calls.join_all()).await {
        assert_eq!(counts.unwrap().total(), 0);
    }

    // Only a leader promotes these.
    let later = (0..10).map(|n| job(n).run_in(Duration::from_millis(50)));
    bench.client.enqueue_many(later).await.unwrap();
    let worker = Worker::new(client).queue("q", 8).fallback(|_| async { Ok(()) });
    let working = worker.start().await.unwrap();
    soon("all jobs run", working.watch().wait_for(|s| s.completed == 10)).await.unwrap();
    assert!(working.health().is_ready());
    working.shutdown(WAIT_MAX).await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn an_error_of_any_code_falls_back_on_existing_connections() {
    tokio::join!(
        works_with_two_connections(Refusal::Error("XX000", "max clients reached in session mode")),
        works_with_two_connections(Refusal::Error("08004", "busy")),
        works_with_two_connections(Refusal::Error("28P01", "the token has expired")),
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_hang_up_falls_back_on_existing_connections() {
    works_with_two_connections(Refusal::HangUp).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "slow tier"]
async fn a_wait_for_a_session_falls_back_on_existing_connections() {
    works_with_two_connections(Refusal::Queue).await;
}
