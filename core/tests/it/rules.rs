//! The rules for retention and compact storage, on both sides of each boundary.

use awa_core::rules::{Floor, is_carried, is_retained};
use awa_core::{Instant, JobState, Span};

/// R032-01, R032-02, R032-11
#[test]
fn a_job_is_retained_for_exactly_its_floor_and_carried_only_if_it_failed() {
    let (ended, hours_72) = (Instant::from_unix_us(0), 72 * 3_600_000_000);
    assert_eq!(Floor::DEFAULT.to_string(), Span::from_us(hours_72).to_string());
    for (floor, age, is_inside) in [
        (Floor::DEFAULT, 0, true),
        (Floor::DEFAULT, hours_72, true),
        (Floor::DEFAULT, hours_72 + 1, false),
        (Floor::new(Span::ZERO), 0, false),
    ] {
        let cutoff = floor.cutoff(ended.after(Span::from_us(age)));
        assert_eq!(is_retained(ended, cutoff), is_inside, "{floor} {age}");
        for state in JobState::ALL {
            assert_eq!(is_carried(state, ended, cutoff), is_inside && state == JobState::Failed);
        }
    }
}
