//! The scripted workload: a few jobs on one worker, whose every step is predicted and compared.
//!
//! The mixed workload lets events race, so its checks must accept many results. Here a scene holds
//! each handler's [`awa::Attempt`] and decides what happens next, so only one result is right.

mod connection;
mod deployment;
mod desk;
mod life;
mod mismatch;
mod probe;
mod reference;
mod scenes;
mod settings;
mod site;
mod verdict;
mod window;

use std::sync::Arc;
use std::time::Duration;

use mismatch::Mismatch;

use super::stage::Stage;

/// The text of a panic that an observer raises on purpose.
pub(super) const OBSERVER_PANIC: &str = "a scripted observer panics";

/// Much more virtual time than any scene takes. Heartbeats would let a stuck scene run forever.
const SCENE_MAX: Duration = Duration::from_secs(12 * 3_600);

/// Plays the seed's scene.
pub(super) async fn play(stage: Arc<Stage>) {
    match tokio::time::timeout(SCENE_MAX, scenes::play(&stage)).await {
        Ok(Ok(())) => {}
        Ok(Err(Mismatch { subject, what })) => stage.oracle.lock().violate(&[subject], what),
        Err(_elapsed) => stage.oracle.lock().violate(&[], "the scene does not end".to_owned()),
    }
}
