//! Makes a form act once, however often it is submitted, and only on what its page showed.
//!
//! A form's address names the page that it came from. The same request is then answered with its first response. Scripts
//! don't send that name, so each of their requests acts.

use std::collections::VecDeque;
use std::fmt::Debug;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

use awa::Client;
use awa_core::ops::Seen;
use axum::body::{Body, Bytes, to_bytes};
use axum::extract::{FromRequest as _, Query, Request, State};
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse as _, Response};
use sha2::{Digest as _, Sha256};
use tokio::sync::OnceCell;
use tokio::time::Instant;

use crate::App;
use crate::conditions::Fields;
use crate::layout::Viewer;

const PAGE: &str = "form";
const SEEN: &str = "seen";
const KEEP_FOR: Duration = Duration::from_secs(30 * 60);
const KEPT_MAX: usize = 500;

impl Viewer {
    /// The address of a form that changes something. `path` is below the first page.
    pub(crate) fn action(&self, path: &str) -> String {
        let separator = if path.contains('?') { '&' } else { '?' };
        format!("{}{path}{separator}{PAGE}={:x}", self.root, self.page)
    }

    /// Like [`Viewer::action`], for a form that must do nothing once `state` has changed.
    pub(crate) fn action_on(&self, path: &str, state: &impl Debug) -> String {
        format!("{}&{SEEN}={}", self.action(path), fingerprint(state))
    }
}

pub(crate) fn fingerprint(state: &impl Debug) -> String {
    let digest = Sha256::digest(format!("{state:?}"));
    format!("{:x}", u64::from_le_bytes(std::array::from_fn(|at| digest[at])))
}

/// Whether the form at this address was made for another state.
pub(crate) fn is_stale(address: &Fields, state: &impl Debug) -> bool {
    address.get(SEEN).is_some_and(|seen| *seen != fingerprint(state))
}

/// The client with which a form writes once it has passed [`is_stale`] on what was `seen`. Another change may still come
/// first, even from another process, so the write compares the state again under its lock.
pub(crate) fn writer(client: &Client, address: &Fields, seen: Seen) -> Client {
    if address.contains_key(SEEN) { client.expecting(seen) } else { client.clone() }
}

type Answer = (StatusCode, HeaderMap, Bytes);

struct Submission {
    digest: [u8; 32],
    received_at: Instant,
    answer: Arc<OnceCell<Answer>>,
}

/// The latest submissions, oldest first.
#[derive(Default)]
pub(crate) struct Submissions(Mutex<VecDeque<Submission>>);

impl Submissions {
    fn answer_to(&self, digest: [u8; 32]) -> Arc<OnceCell<Answer>> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|it| it.received_at.elapsed() < KEEP_FOR);
        if let Some(earlier) = all.iter().find(|it| it.digest == digest) {
            return Arc::clone(&earlier.answer);
        }
        if all.len() == KEPT_MAX {
            all.pop_front();
        }
        let answer = Arc::default();
        all.push_back(Submission {
            digest,
            received_at: Instant::now(),
            answer: Arc::clone(&answer),
        });
        answer
    }
}

pub(crate) async fn once(State(app): State<Arc<App>>, request: Request, next: Next) -> Response {
    let is_from_page = Query::<Fields>::try_from_uri(request.uri())
        .is_ok_and(|Query(address)| address.contains_key(PAGE));
    if request.method() != Method::POST || !is_from_page {
        return next.run(request).await;
    }
    let sender = format!("{:?} {}\n", Viewer::of(&request).user, request.uri());
    let (parts, body) = request.into_parts();
    let form = match Bytes::from_request(Request::from_parts(parts.clone(), body), &()).await {
        Ok(form) => form,
        Err(rejection) => return rejection.into_response(),
    };
    let digest = Sha256::new_with_prefix(sender).chain_update(&form).finalize();
    let answer = app.submissions.answer_to(digest.into());
    let request = Request::from_parts(parts, Body::from(form));
    // A browser drops its first request when it sends the second, which must not end the change halfway.
    let first = async move { answer.get_or_init(|| respond(request, next)).await.clone() };
    match tokio::spawn(first).await {
        Ok(answer) => answer.into_response(),
        Err(ended) => std::panic::resume_unwind(ended.into_panic()),
    }
}

async fn respond(request: Request, next: Next) -> Answer {
    let (parts, body) = next.run(request).await.into_parts();
    match to_bytes(body, usize::MAX).await {
        Ok(body) => (parts.status, parts.headers, body),
        Err(error) => {
            (StatusCode::INTERNAL_SERVER_ERROR, HeaderMap::new(), error.to_string().into())
        }
    }
}
