//! Steps that find, cancel, retry, move and pause jobs, and manage queues.

mod cancel;
mod content;
mod dead_letter;
mod moves;
mod operator;
mod pause;
mod removal;
mod request;
mod scrub;
mod survey;

pub use content::digest as key_digest;
pub(crate) use scrub::erased_address;
