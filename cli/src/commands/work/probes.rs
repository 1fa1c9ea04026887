//! Answers the probes of Kubernetes and the scrapes of Prometheus over HTTP: `awa work --health`.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::Router;
use axum::extract::State;
use axum::http::StatusCode;
use axum::http::header::{CONNECTION, CONTENT_TYPE};
use axum::middleware::map_response;
use axum::response::Response;
use axum::routing::any;
use axum::serve::Listener;
use tokio::io::DuplexStream;
use tokio::net::TcpListener;
use tokio::task::JoinSet;

use super::exec_pool::ExecPool;
use super::metrics::{self, Exporter};
use super::working::View;
use crate::output::Failed;

/// Time limit of a connection: a probe that takes longer has failed.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Maximum number of connections at a time; others wait.
const CONNECTIONS: usize = 16;
const BUFFER_BYTES: usize = 64 << 10;

/// What the probes report on.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) view: View,
    /// `None` until the command has started.
    pub(super) pool: Option<Arc<ExecPool>>,
}

/// Listens at the address. The socket outlives each [`serve`], so no probe is refused between them.
pub(super) fn listen(address: SocketAddr) -> Result<std::net::TcpListener, Failed> {
    let socket = std::net::TcpListener::bind(address)
        .and_then(|socket| socket.set_nonblocking(true).map(|()| socket));
    socket.map_err(|error| Failed::other(&format!("listen on {address} for --health"), error))
}

/// Answers probes until the returned set is dropped.
pub(super) fn serve(
    socket: &std::net::TcpListener,
    subject: Subject,
    exporter: Exporter,
) -> Result<JoinSet<()>, Failed> {
    let listener = socket.try_clone().and_then(TcpListener::from_std);
    let listener = listener.map_err(|error| Failed::other("listen for --health", error))?;
    let mut tasks = JoinSet::from_iter([exporter.clone().keep_up()]);
    let scrape = move || {
        let metrics = ([(CONTENT_TYPE, metrics::CONTENT_TYPE)], exporter.render());
        std::future::ready(metrics)
    };
    let unknown = (StatusCode::NOT_FOUND, "not found: use /livez, /readyz or /metrics\n");
    let router = Router::new()
        .route("/livez", any(live))
        .route("/readyz", any(ready))
        .route("/metrics", any(scrape))
        .fallback(unknown)
        .layer(map_response(async |response: Response| ([(CONNECTION, "close")], response)))
        .with_state(subject);
    let served = axum::serve(Limited { listener, connections: JoinSet::new() }, router);
    // It never ends: axum retries after an error of the listener.
    tasks.spawn(async { drop(served.await) });
    Ok(tasks)
}

async fn live(State(Subject { view, .. }): State<Subject>) -> (StatusCode, String) {
    (status(view.is_live()), format!("{view}\n"))
}

async fn ready(State(Subject { view, pool }): State<Subject>) -> (StatusCode, String) {
    if pool.is_some_and(|pool| !pool.can_start()) {
        let why = "cannot start processes of the command: see the worker's log\n";
        return (StatusCode::SERVICE_UNAVAILABLE, why.to_owned());
    }
    (status(view.is_ready()), format!("{view}\n"))
}

const fn status(is_well: bool) -> StatusCode {
    if is_well { StatusCode::OK } else { StatusCode::SERVICE_UNAVAILABLE }
}

/// Limits the number and the duration of connections, for which axum has no setting.
struct Limited {
    listener: TcpListener,
    /// Each task connects a client to axum until the time limit.
    connections: JoinSet<()>,
}

impl Listener for Limited {
    type Io = DuplexStream;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (DuplexStream, SocketAddr) {
        if self.connections.len() >= CONNECTIONS {
            self.connections.join_next().await;
        }
        let (mut client, address) = Listener::accept(&mut self.listener).await;
        let (mut server, served) = tokio::io::duplex(BUFFER_BYTES);
        self.connections.spawn(async move {
            let relay = tokio::io::copy_bidirectional(&mut client, &mut server);
            // An error is the client's: it went away, or sent no HTTP.
            let _ = tokio::time::timeout(ANSWER_WITHIN, relay).await;
        });
        (served, address)
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        self.listener.local_addr()
    }
}
