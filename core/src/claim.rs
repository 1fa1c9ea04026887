//! Claims jobs from lanes (docs/internals/claim-protocol.md).

pub(crate) mod confirmation;
pub(crate) mod history;
pub(crate) mod lane;
pub(crate) mod poll;
pub(crate) mod sampling_poll;
