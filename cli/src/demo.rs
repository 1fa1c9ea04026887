//! The demo: runs a few thousand jobs on a real server, narrates each step and checks the results.

mod audit;
pub(crate) mod handlers;
mod log;
mod play;
mod ring;
mod run;
mod scene;
pub(crate) mod shipped;
mod work;

pub(crate) use log::HideIntentionalFailures;
pub(crate) use play::play;
