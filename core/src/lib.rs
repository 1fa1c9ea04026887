//! The engine of Awa without I/O: its decisions as plain values.
//!
//! Nothing here does I/O, reads a clock or knows the name of a table. An [`Operation`] asks its
//! [`Transaction`] for steps. A driver runs each [`Step`] and gives a [`Reply`]: `awa-driver` on
//! PostgreSQL, `awa-model-tests` on the in-memory World. Both run the same operations.
#![no_std]

extern crate alloc;

mod activation;
mod activity;
pub mod admission;
#[doc(hidden)]
pub mod attempt;
mod cancel_request;
mod compat;
mod content;
mod damage;
pub mod death;
mod due;
mod filter;
pub mod flow;
mod home;
mod identity;
pub mod json;
mod key;
pub mod life;
pub mod limits;
pub mod locks;
pub mod ops;
mod pause;
pub mod promise;
mod queue;
pub mod reply;
mod request;
mod retention;
pub mod rules;
pub mod runtime;
mod schedule;
mod schedule_status;
pub mod sequences;
mod size;
mod times;
mod words;
mod worker;
mod yielding;

// Their items are documented at the root. Release `3714838` also had them under these paths.
#[doc(hidden)]
pub mod fault;
#[doc(hidden)]
pub mod ids;
#[doc(hidden)]
pub mod job;
#[doc(hidden)]
pub mod names;
#[doc(hidden)]
pub mod ring;
#[doc(hidden)]
pub mod state;
#[doc(hidden)]
pub mod step;
#[doc(hidden)]
pub mod time;
#[doc(hidden)]
pub mod visibility;

pub use activation::*;
pub use activity::*;
pub use cancel_request::*;
#[allow(deprecated)]
pub use compat::machine;
pub use content::*;
pub use damage::*;
pub use due::*;
pub use fault::*;
pub use filter::*;
pub use home::*;
pub use identity::*;
pub use ids::*;
pub use job::*;
pub use key::*;
pub use names::*;
pub use ops::{Operation, Transaction};
pub use pause::*;
pub use queue::*;
pub use reply::{Refusal, Reply};
pub use request::*;
pub use retention::*;
pub use ring::*;
pub use schedule::*;
pub use schedule_status::*;
pub use size::human_bytes;
pub use state::*;
pub use step::*;
pub use time::*;
pub use times::*;
pub use visibility::*;
pub use worker::*;
pub use yielding::*;
