//! Liveness probes, which `awa-connect` implements.

pub(crate) use awa_connect::Watch;
