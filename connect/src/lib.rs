//! Opens and monitors Awa's PostgreSQL connections: libpq-style connection strings, TLS, host
//! selection, and probes that distinguish a slow server from a lost connection.

mod backend;
mod client_error;
mod connector;
mod environment;
mod error;
mod failure;
mod link;
mod lock_holder;
#[cfg(any(test, not(feature = "tls")))]
mod no_tls;
mod parameters;
mod passwords;
mod plan;
mod reach;
mod repeats;
#[doc(hidden)]
pub mod response;
mod rows;
mod secrecy;
mod settings;
mod sqlx_tls;
pub mod stalled;
mod stream;
mod text;
#[cfg(feature = "tls")]
mod tls;
mod warning;
mod watch;

pub use backend::Backend;
pub use client_error::{ClientError, ServerError};
pub use connector::{ANSWER_WITHIN, Connector};
pub use error::{Error, is_own_cause, write_causes};
pub use failure::Tried;
pub use link::{Closer, Link};
pub use lock_holder::LockHolder;
#[doc(hidden)]
pub use reach::Reach;
pub use repeats::Repeats;
pub use rows::{TextRow, first_row};
#[doc(hidden)]
pub use sqlx_tls::SqlxTls;
pub use stream::Stream;
pub use text::Unusable;
pub use watch::{FROZEN_AFTER, Watch};
