//! Settings and replicas that keep a different history than the installation should.

use awa_driver::Remedy;
use awa_driver::core::ShortRetention;
use serde::Deserialize;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::Command;

/// Reports a dead-letter retention that is the shorter one. That may be intended, so it must not change the exit code.
pub(super) fn short(scene: &Scene<'_>) -> Option<Finding> {
    let warning =
        ShortRetention::of(scene.options.failed_retention, scene.options.dead_letter_retention)?;
    let found = Finding::new(
        Problem::DeadLettersExpireEarly,
        Severity::Note,
        scene.schema.as_str(),
        warning.to_string(),
    );
    Some(found.mended_by(Command::new(scene.schema, "retention")))
}

/// A publication of the rings with `publish_via_partition_root`.
#[derive(Debug, Deserialize)]
pub(super) struct Publication {
    name: String,
}

/// Reports publications that omit prunes. Changing the option would also affect their other tables, so the command only lists those.
pub(super) fn publications(_: &Scene<'_>, publications: Vec<Publication>) -> Vec<Finding> {
    let found = publications.into_iter().map(|Publication { name }| {
        let sentence = format!(
            "Publication {name:?} has publish_via_partition_root on, so prunes are not replicated: subscribers keep pruned rows, and can show a job in two states. Turn the option off, or publish Awa's tables separately."
        );
        Finding::new(Problem::Publication, Severity::Warning, &name, sentence)
            .mended_by(Remedy::ListPublished { name: &name })
    });
    found.collect()
}
