//! The id in a page's path.

use std::sync::Arc;

use axum::extract::{FromRequestParts, Path};
use axum::http::StatusCode;
use axum::http::request::Parts;
use axum::response::Response;

use crate::App;
use crate::layout::{self, Section, Viewer};

/// The id of a job, a batch or a change.
pub(crate) struct Id(pub(crate) i64);

impl FromRequestParts<Arc<App>> for Id {
    type Rejection = Response;

    async fn from_request_parts(parts: &mut Parts, app: &Arc<App>) -> Result<Self, Response> {
        let typed = Path::<String>::from_request_parts(parts, app).await;
        if let Some(id) = typed.ok().and_then(|Path(typed)| typed.parse().ok()) {
            return Ok(Self(id));
        }
        let Ok(viewer) = Viewer::from_request_parts(parts, app).await;
        let why = "This address needs an id, which is a number such as 17.";
        let page = layout::failed(Section::Jobs, StatusCode::BAD_REQUEST, "Invalid address", why);
        Err(layout::whole(app, &viewer, &page, false))
    }
}
