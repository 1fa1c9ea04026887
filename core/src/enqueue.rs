//! Enqueues jobs, and promotes deferred jobs when they are due.

pub(crate) mod append;
pub(crate) mod declare;
pub(crate) mod due;
pub(crate) mod due_cursor;
pub(crate) mod promote;
