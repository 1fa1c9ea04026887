//! Claims jobs from lanes (docs/VISIBILITY.md).

pub(crate) mod history;
pub(crate) mod lane;
pub(crate) mod poll;
