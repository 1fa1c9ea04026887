//! The stored retention.

use std::time::Duration;

use awa_core::ops::{ChangeRetention, Replay, Turn};
use awa_core::{Span, Step, StoredRetention};

fn writes(change: ChangeRetention) -> Vec<Step> {
    let Turn::Last(steps) = Replay::new(change).turn() else { panic!("more than one flush") };
    let [Step::LockRetention { .. }, writes @ .., Step::ReadRetention] = &steps[..] else {
        panic!("{steps:?}")
    };
    writes.to_vec()
}

/// R032-18
#[test]
fn a_change_writes_only_its_own_value_in_whole_seconds() {
    for (to, span) in [(None, None), (Some(Duration::from_millis(9_500)), Some(Span::from_secs(9)))]
    {
        let store =
            |dead_letters, only_raises| Step::StoreRetention { dead_letters, span, only_raises };
        assert_eq!(
            writes(ChangeRetention::set_failed(to)),
            [store(false, false), Step::AwaitStandby]
        );
        assert_eq!(
            writes(ChangeRetention::set_dead_letter(to)),
            [store(true, false), Step::AwaitStandby]
        );
        assert_eq!(
            writes(ChangeRetention::set_completed(to)),
            [Step::RetainCompleted { span, only_raises: false }, Step::AwaitStandby]
        );
        let mut raised = StoredRetention::default();
        raised.failed = to;
        assert_eq!(
            writes(ChangeRetention::raise(raised)),
            span.map(|_| store(false, true)).as_slice()
        );
    }
}

/// R032-18
#[test]
fn dead_letters_are_kept_as_long_as_failed_jobs_unless_their_retention_is_explicit() {
    let days = |days: u64| Duration::from_secs(days * 86_400);
    for ((failed, dead_letter), own, expected) in [
        ((None, None), (3, 14), (3, 14)),
        ((Some(30), None), (3, 14), (30, 30)),
        ((None, None), (30, 14), (30, 30)),
        ((Some(1), None), (30, 14), (1, 14)),
        ((Some(30), None), (3, 7), (30, 7)),
        ((Some(30), Some(14)), (3, 14), (30, 14)),
        ((Some(30), Some(7)), (3, 14), (30, 7)),
    ] {
        let mut stored = StoredRetention::default();
        stored.failed = failed.map(days);
        stored.dead_letter = dead_letter.map(days);
        let expected = (days(expected.0), days(expected.1));
        assert_eq!(stored.or_settings(days(own.0), days(own.1)), expected, "{stored:?}, {own:?}");
    }
}

#[test]
fn only_a_shorter_dead_letter_retention_is_a_warning() {
    let warning = |dead_letter_s: Option<u64>| {
        let mut stored = StoredRetention::default();
        stored.failed = Some(Duration::from_secs(60));
        stored.dead_letter = dead_letter_s.map(Duration::from_secs);
        awa_core::ShortRetention::stored(stored)
    };
    assert_eq!([None, Some(60), Some(61)].map(warning), [None; 3]);
    let text = warning(Some(59)).unwrap().to_string();
    assert!(text.contains("(59 s) is shorter") && text.contains("-retention-s 60`"), "{text}");
}
