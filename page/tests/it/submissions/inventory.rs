//! Checks that the search for forms has reached every route and action that changes something.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use super::Control;
use crate::common::Site;
use crate::common::forms::encoded;

/// Only scripts post to these: no page has a form for them.
const FOR_SCRIPTS: [&str; 3] = ["/jobs//cancel", "/jobs//discard", "/jobs//run"];
/// These change nothing in the database.
const OF_SESSIONS: [&str; 2] = ["/sign-in", "/sign-out"];

/// The path of a route without its parameters, if it accepts posts. `call` begins with the arguments of `Router::route`.
fn post_route(call: &str) -> Option<String> {
    let (path, rest) = call.trim_start().strip_prefix('"')?.split_once('"')?;
    let handlers = rest.split([';', '}']).next()?;
    let segments = path.split('/').map(|it| if it.starts_with('{') { "" } else { it });
    handlers.contains("post(").then(|| Vec::from_iter(segments).join("/"))
}

fn post_routes(path: &Path) -> BTreeSet<String> {
    if path.is_dir() {
        let entries = fs::read_dir(path).unwrap();
        return entries.flat_map(|entry| post_routes(&entry.unwrap().path())).collect();
    }
    let source = fs::read_to_string(path).unwrap();
    source.split(".route(").skip(1).filter_map(post_route).collect()
}

pub(super) async fn assert_complete(site: Site, forms: &[&Control]) {
    let mut routes = post_routes(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src"));
    routes.retain(|it| !FOR_SCRIPTS.contains(&it.as_str()) && !OF_SESSIONS.contains(&it.as_str()));
    let reached = BTreeSet::from_iter(forms.iter().map(|form| form.route()));
    assert_eq!(reached, routes, "give the shop what each form needs");

    // The dashboard lists its actions when it rejects another.
    let rejection = site.get("/jobs/change?job=1&do=unknown").await.body;
    let (_, listed) = rejection.split_once("Use one of ").unwrap();
    for action in listed.split('.').next().unwrap().split(", ") {
        let field = format!("do={}", encoded(action));
        let mut posted = forms.iter().filter_map(|form| form.posted.as_deref());
        let is_reached = posted.any(|fields| fields.split('&').any(|it| it == field));
        assert!(is_reached, "give the shop a job for the action {action}");
    }
}
