//! Concurrency limits, rate limits, groups and ordering. See
//! [`Client::declare_limits`](crate::Client::declare_limits).

pub use awa_driver::core::flow::{
    Fairness, GroupStatus, Halt, HaltedKey, Limit, LimitedQueue, Limits, Rate, WaitReason,
};
pub use awa_driver::core::rates::NamedRate;
