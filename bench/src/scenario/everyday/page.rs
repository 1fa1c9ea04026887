//! Serves the dashboard, and times requests to it.

use std::net::SocketAddr;
use std::time::{Duration, Instant};

use anyhow::{Result, ensure};
use awa::Client;
use awa_page::{Login, Settings};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

pub(super) async fn serve(
    client: &Client,
    tasks: &mut JoinSet<std::io::Result<()>>,
) -> Result<SocketAddr> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let site = listener.local_addr()?;
    let settings = Settings { login: Login::Anyone, ..Settings::default() };
    let router = awa_page::router(client.clone(), settings);
    tasks.spawn(axum::serve(listener, router).into_future());
    Ok(site)
}

/// Requests a page, and returns the time until its response has ended.
pub(super) async fn get(site: SocketAddr, path: &str) -> Result<Duration> {
    let begun = Instant::now();
    let mut stream = TcpStream::connect(site).await?;
    let head = format!("host: {site}\r\naccept: text/html\r\nconnection: close");
    stream.write_all(format!("GET {path} HTTP/1.1\r\n{head}\r\n\r\n").as_bytes()).await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let is_page = answer.contains("<h1") && !answer.contains("<h1>The database");
    let is_shown = is_page || answer.contains("\nawa_db_jobs{");
    ensure!(answer.starts_with("HTTP/1.1 2") && is_shown, "{path}: {answer}");
    Ok(begun.elapsed())
}
