//! The engine of Awa without I/O: its decisions as plain values.
//!
//! Nothing here does I/O, reads a clock or knows the name of a table. An [`Operation`] asks its
//! [`Transaction`] for steps. A driver runs each [`Step`] and gives a [`Reply`]: `awa-driver` on
//! PostgreSQL, `awa-model-tests` on the in-memory World. Both run the same operations.
#![no_std]

extern crate alloc;

pub mod action;
mod activity;
mod admin;
pub mod admission;
#[doc(hidden)]
pub mod attempt;
mod claim;
mod damage;
pub mod death;
mod enqueue;
mod fault;
pub mod flow;
mod home;
mod ids;
mod job;
pub mod json;
mod keys;
pub mod life;
pub mod limits;
pub mod locks;
mod maps;
mod names;
mod numbers;
mod operation;
pub mod ops;
pub mod rates;
pub mod reply;
mod ring;
pub mod rules;
pub mod runtime;
mod schedule;
pub mod sequences;
mod state;
mod step;
mod time;
mod times;
mod visibility;
mod words;
mod worker;
mod workflow;

pub use activity::*;
pub use admin::cancel_request::*;
pub use admin::content::*;
pub use admin::filter::*;
pub use admin::pause::*;
pub use admin::query::{ArgMatch, JobQuery, SoughtValue};
pub use admin::queue::*;
pub use admin::request::*;
pub use admin::surveyed::{Stored, Success, SurveyedJob};
pub use admin::{query, quote};
pub use attempt::identity::*;
pub use damage::*;
pub use enqueue::due::*;
pub use fault::*;
pub use home::*;
pub use ids::*;
pub use job::*;
pub use keys::spare;
pub use keys::types::*;
pub use maps::map_of;
pub use names::*;
pub use numbers::{counted, human_bytes, thousands};
pub use ops::{Operation, Transaction};
pub use reply::{Refusal, Reply};
pub use ring::retention::*;
pub use ring::yielding::*;
pub use ring::*;
pub use schedule::status::*;
pub use schedule::*;
pub use state::*;
pub use step::*;
pub use time::*;
pub use times::*;
pub use visibility::*;
pub use worker::*;
pub use workflow::{correction, doubt, graph, mailbox, overview, promise};
