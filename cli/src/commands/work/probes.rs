//! Answers the probes of Kubernetes and the scrapes of Prometheus over HTTP: `awa work --health`.

use std::convert::Infallible;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use hyper::body::Incoming;
use hyper::header::{CONTENT_TYPE, HeaderValue};
use hyper::server::conn::http1;
use hyper::service::service_fn;
use hyper::{Request, Response, StatusCode};
use hyper_util::rt::TokioIo;
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;

use super::exec_pool::ExecPool;
use super::metrics::{self, Exporter};
use super::working::View;
use crate::output::Failed;

/// Time limit of a connection: a probe that takes longer has failed.
const ANSWER_WITHIN: Duration = Duration::from_secs(5);
/// Maximum number of connections at a time; others wait.
const CONNECTIONS: usize = 16;
/// Pause after a connection that could not be accepted, as when no file descriptor is left.
const PAUSE: Duration = Duration::from_secs(1);

/// What the probes report on.
#[derive(Clone)]
pub(super) struct Subject {
    pub(super) view: View,
    /// `None` until the command has started.
    pub(super) pool: Option<Arc<ExecPool>>,
}

/// Listens at the address.
pub(super) async fn listen(address: SocketAddr) -> Result<TcpListener, Failed> {
    let listener = TcpListener::bind(address).await;
    listener.map_err(|error| Failed::other(&format!("listen on {address} for --health"), error))
}

/// Answers probes for as long as it is awaited.
pub(super) async fn serve(listener: Arc<TcpListener>, subject: Subject, exporter: Exporter) {
    let _upkeep = JoinSet::from_iter([exporter.clone().keep_up()]);
    let mut answering = JoinSet::new();
    loop {
        if answering.len() >= CONNECTIONS {
            answering.join_next().await;
        }
        match listener.accept().await {
            Ok((stream, _)) => {
                answering.spawn(answer_one(stream, subject.clone(), exporter.clone()));
            }
            Err(_) => tokio::time::sleep(PAUSE).await,
        }
        while answering.try_join_next().is_some() {}
    }
}

async fn answer_one(stream: TcpStream, subject: Subject, exporter: Exporter) {
    let answer = service_fn(|request| {
        let response = respond(&request, &subject, &exporter);
        async move { Ok::<_, Infallible>(response) }
    });
    let connection =
        http1::Builder::new().keep_alive(false).serve_connection(TokioIo::new(stream), answer);
    // An error is the caller's: it went away, or sent no HTTP.
    let _ = tokio::time::timeout(ANSWER_WITHIN, connection).await;
}

fn respond(
    request: &Request<Incoming>,
    subject: &Subject,
    exporter: &Exporter,
) -> Response<String> {
    let Subject { view: health, pool } = subject;
    let is_well = match request.uri().path() {
        "/livez" => health.is_live(),
        "/readyz" if pool.as_ref().is_some_and(|pool| !pool.can_start()) => {
            let why = "cannot start processes of the command: see the worker's log\n";
            let mut response = Response::new(why.to_owned());
            *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
            return response;
        }
        "/readyz" => health.is_ready(),
        "/metrics" => {
            let mut response = Response::new(exporter.render());
            let format = HeaderValue::from_static(metrics::CONTENT_TYPE);
            response.headers_mut().insert(CONTENT_TYPE, format);
            return response;
        }
        _ => {
            let mut unknown =
                Response::new("not found: use /livez, /readyz or /metrics\n".to_owned());
            *unknown.status_mut() = StatusCode::NOT_FOUND;
            return unknown;
        }
    };
    let mut response = Response::new(format!("{health}\n"));
    if !is_well {
        *response.status_mut() = StatusCode::SERVICE_UNAVAILABLE;
    }
    response
}
