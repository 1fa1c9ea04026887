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
