//! Concurrency limits, rate limits, groups and ordering. See
//! [`Client::set_limits`](crate::Client::set_limits).

pub use awa_driver::core::flow::{
    Fairness, GroupStatus, Limit, LimitedQueue, Limits, Rate, WaitReason,
};
