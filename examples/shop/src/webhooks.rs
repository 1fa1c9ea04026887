//! Sends webhooks to the shop's partners.
//!
//! - Partners take turns, so one partner's backlog does not delay another's events.
//! - Each endpoint receives its events in order, also across retries.
//! - An event that fails permanently halts its endpoint, until an operator retries it or resumes the endpoint.
//! - A 429 pauses all of that partner's endpoints for as long as `Retry-After` asks.
//!
//! Enqueue a [`Webhook`] in the transaction that causes its event, or try one from the command line:
//!
//! ```sh
//! echo '{"kind":"webhook","args":{"tenant":"acme","endpoint":"http://127.0.0.1:9000/events","body":"{}"}}' |
//!   awa enqueue --queue webhooks
//! ```

use std::time::Duration;

use anyhow::Context as _;
use awa::{Attempt, Client, Failure, Fairness, JobArgs, JobId, Limit, Limits, Rate};
use axum::http::Uri;
use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpStream;

/// The pause after a 429 without a `Retry-After` in seconds.
const PAUSE_DEFAULT: Duration = Duration::from_secs(30);
/// The longest pause that an endpoint can request.
const PAUSE_MAX: Duration = Duration::from_secs(3_600);
const HEAD_BYTES_MAX: u64 = 16 << 10;

/// One event for one endpoint. A failing event blocks its endpoint.
#[derive(Debug, Serialize, Deserialize, JobArgs)]
#[job(kind = "webhook", queue = "webhooks", max_attempts = 10, deadline = Duration::from_secs(30))]
pub struct Webhook {
    /// The partner, and the job's group.
    pub tenant: String,
    /// An `http` URL, and the job's ordering key.
    pub endpoint: String,
    /// JSON text.
    pub body: String,
}

/// Declares the queue and its limits. A restart keeps an operator's changes.
pub(crate) async fn declare(jobs: &Client) -> Result<(), awa::Error> {
    jobs.declare_queue("webhooks", 1).await?;
    let limits = Limits::new()
        .running(200)
        .group_by_arg("tenant")
        .fair_by(Fairness::Running)
        .each_group(Limit::running(5).and_rate(Rate::per_second(50).burst(10)))
        .order_by_arg("endpoint")
        .halt_on_failure();
    jobs.declare_limits("webhooks", limits).await
}

pub(crate) async fn send(attempt: Attempt, webhook: Webhook) -> Result<(), Failure> {
    let url: Uri = webhook.endpoint.parse().map_err(Failure::permanent)?;
    let (Some("http"), Some(host)) = (url.scheme_str(), url.host()) else {
        return Err(Failure::permanent("the endpoint is not an http URL"));
    };
    let response = post(host, &url, attempt.job(), &webhook.body).await.map_err(Failure::retry)?;
    let error = format!("the endpoint responded with {}", response.status);
    match response.status {
        200..300 => Ok(()),
        429 => {
            let pause = response.retry_after.unwrap_or(PAUSE_DEFAULT).min(PAUSE_MAX);
            Err(Failure::retry_after(error, pause).for_group())
        }
        408 | 500.. => Err(Failure::retry(error)),
        _ => Err(Failure::permanent(error)),
    }
}

struct Response {
    status: u16,
    retry_after: Option<Duration>,
}

/// A minimal HTTP client. A real service needs one with TLS, and must keep partners' URLs away from its internal network.
///
/// An event can be delivered twice, so the request carries the job's id for the receiver to deduplicate by.
async fn post(host: &str, url: &Uri, id: JobId, body: &str) -> anyhow::Result<Response> {
    let address = format!("{host}:{}", url.port_u16().unwrap_or(80));
    let target =
        url.query().map_or(url.path().to_owned(), |query| format!("{}?{query}", url.path()));
    let request = format!(
        "POST {target} HTTP/1.1\r\nhost: {address}\r\nconnection: close\r\nwebhook-id: {id}\r\n\
         content-type: application/json\r\ncontent-length: {}\r\n\r\n{body}",
        body.len()
    );
    let mut stream = TcpStream::connect(&address).await?;
    stream.write_all(request.as_bytes()).await?;

    let mut lines = BufReader::new(stream.take(HEAD_BYTES_MAX)).lines();
    let first = lines.next_line().await?.context("no response")?;
    let status = first.split(' ').nth(1).context("no status")?.parse()?;
    let mut retry_after = None;
    while let Some(line) = lines.next_line().await?.filter(|line| !line.is_empty()) {
        if let Some(seconds) = line.to_ascii_lowercase().strip_prefix("retry-after:") {
            retry_after = seconds.trim().parse().ok().map(Duration::from_secs);
        }
    }
    Ok(Response { status, retry_after })
}
