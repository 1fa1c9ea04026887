//! Privileges that differ from what `awa grants` gives.

use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::Command;

/// A role that lacks privileges.
#[derive(Debug, Deserialize)]
pub(super) struct Lacking {
    role: String,
    access: String,
    missing: usize,
    first: String,
    /// Whether the role can serve another purpose as it is, such as reports or backups.
    is_optional: bool,
}

/// Reports roles that have only some of their access level's privileges.
pub(super) fn missing(scene: &Scene<'_>, roles: Vec<Lacking>) -> Vec<Finding> {
    let found = roles.into_iter().map(|Lacking { role, access, missing, first, is_optional }| {
        let privileges = listed(&[first], missing);
        let severity = if is_optional { Severity::Note } else { Severity::Warning };
        let sentence = if is_optional {
            format!(
                "Role {role:?} lacks the privilege to {privileges}. This matters only if it runs Awa as a {access}."
            )
        } else {
            format!("Role {role:?} is used as a {access} but lacks the privilege to {privileges}.")
        };
        let sentence = format!("{sentence} Apply the grants as the schema's owner.");
        let grants = Command::new(scene.schema, &format!("grants {access}")).option("to", &role);
        Finding::new(Problem::GrantMissing, severity, &role, sentence)
            .mended_by(grants.run_by_psql())
    });
    found.collect()
}

/// A role with privileges beyond its access level.
#[derive(Debug, Deserialize)]
pub(super) struct Excess {
    /// `None` for `PUBLIC`.
    role: Option<String>,
    extra: usize,
    examples: Vec<String>,
    /// Whether the functions have lost their restrictions.
    is_restored: bool,
}

/// Reports excess privileges. An owner may have granted them on purpose, so they are only notes, unless a restore caused them.
pub(super) fn excess(scene: &Scene<'_>, roles: Vec<Excess>) -> Vec<Finding> {
    let found = roles.into_iter().map(|Excess { role, extra, examples, is_restored }| {
        let (subject, privileges) = (role.as_deref().unwrap_or("PUBLIC"), listed(&examples, extra));
        if is_restored {
            let sentence = format!(
                "Any role that may use the schema can change jobs, because PUBLIC has {privileges}. A restore with --no-acl can cause this."
            );
            return Finding::new(Problem::GrantExcess, Severity::Warning, subject, sentence)
                .mended_by(Command::new(scene.schema, "migrate"));
        }
        let holder = if role.is_some() { format!("Role {subject:?}") } else { subject.to_owned() };
        let sentence = format!(
            "{holder} has privileges that `awa grants` would not give it: {privileges}. Revoke them unless they are intended."
        );
        Finding::new(Problem::GrantExcess, Severity::Note, subject, sentence)
    });
    found.collect()
}

fn listed(examples: &[String], total: usize) -> String {
    match total - examples.len() {
        0 => examples.join(", "),
        more => format!("{} and {more} more", examples.join(", ")),
    }
}
