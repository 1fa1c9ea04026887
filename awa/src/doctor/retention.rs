//! Leaders and replicas that keep a different history than the installation does.

use awa_driver::Remedy;
use serde::Deserialize;
use serde::de::IgnoredAny;

use super::finding::{Finding, Problem, Severity};
use super::scene::Scene;
use super::words::Command;

/// Reports a leader that ignores the stored retention.
pub(super) fn older_leader(scene: &Scene<'_>, leaders: Vec<IgnoredAny>) -> Vec<Finding> {
    let found = leaders.into_iter().map(|_| {
        let sentence = "The maintenance leader runs an older version of Awa, which ignores the stored retention and may prune failed jobs early. Upgrade all workers, and until then give the older ones the stored values.";
        Finding::new(Problem::OlderLeader, Severity::Warning, scene.schema.as_str(), sentence.to_owned())
            .mended_by(Command::new(scene.schema, "retention"))
    });
    found.collect()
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
