//! When a forecast of the rings replaces their measurement.

use awa_core::runtime::ring_forecast::{RingCheck, RingForecast};

use super::*;

const EMPTY: i64 = 16_384;

fn check(now_s: u64, digest: i64, queue_bytes: i64) -> RingCheck {
    RingCheck { now: at(now_s), digest, open_bytes: vec![queue_bytes, EMPTY, EMPTY, EMPTY] }
}

/// The forecast size of the queue ring's open slot, if `queue` was measured at second `since_s`.
fn forecast(
    queue: &RingObservation,
    since_s: u64,
    retention_s: u64,
    now: &RingCheck,
) -> Option<i64> {
    let measured =
        Ring::ALL.map(|of| (of, if of == Ring::Queue { queue.clone() } else { ring(16) }));
    let last =
        RingForecast::new(check(since_s, 1, EMPTY), measured.into(), Span::from_secs(retention_s));
    let rings = last.at(now, &Ring::ALL.map(|of| (of, queue_policy())).into())?;
    Some(rings[&Ring::Queue].loads[0].bytes)
}

#[test]
fn a_forecast_lasts_until_a_change_or_the_audit() {
    let at = |retention_s, now| forecast(&ring(16), 100, retention_s, &now);
    assert_eq!(at(72 * HOUR, check(399, 1, 1 << 20)), Some(1 << 20));
    assert_eq!(at(72 * HOUR, check(400, 1, EMPTY)), None, "the audit");
    assert_eq!(at(600, check(110, 1, EMPTY)), None, "a short retention");
    assert_eq!(at(72 * HOUR, check(110, 2, EMPTY)), None, "another process has rotated");
    assert_eq!(at(72 * HOUR, check(99, 1, EMPTY)), None, "the clock was set back");
}

#[test]
fn no_rotation_or_prune_is_decided_on_a_forecast() {
    let day = 24 * HOUR;
    let mut queue = ring(16);
    assert_eq!(forecast(&queue, 0, day, &check(10, 1, 1 << 30)), None, "a full slot");
    assert_eq!(forecast(&queue, day, day, &check(day + 10, 1, EMPTY)), Some(EMPTY));
    assert_eq!(
        forecast(&queue, day, day, &check(day + 10, 1, 2 * EMPTY)),
        None,
        "an old slot's first job"
    );
    hold(&mut queue, 1, 10, 0);
    seal(&mut queue, 1, at(20));
    assert_eq!(forecast(&queue, day, day, &check(day + 19, 1, EMPTY)), Some(EMPTY));
    assert_eq!(forecast(&queue, day, day, &check(day + 20, 1, EMPTY)), None, "a ripe slot");
}
