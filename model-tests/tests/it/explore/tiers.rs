//! Runs each large scene at two sizes. Its own test explores the interleavings in which at most one operation is
//! interrupted, and its twin in the module `slow` explores all of them.

use awa_model_tests::explore::scene::{Action, Doing, Scene, State};
use awa_model_tests::explore::{Broken, Model, Witness};

/// Lists the tests of a module whose scenes are large, and adds each to the slow tier.
macro_rules! large {
    ($($test:ident),+ $(,)?) => {
        pub const LARGE: &[&str] = &[$(concat!(module_path!(), "::", stringify!($test))),+];

        mod slow {
            $(
                #[test]
                #[ignore = "slow tier"]
                fn $test() {
                    super::$test();
                }
            )+
        }
    };
}
pub(super) use large;

/// Whether the calling test is the reduced run of a large scene. Rust names a test's thread after it.
pub fn is_reduced() -> bool {
    use super::{cancels, dead_letters, keys, waiting};
    let test = format!("it::{}", std::thread::current().name().unwrap_or_default());
    let large = [super::LARGE, cancels::LARGE, dead_letters::LARGE, keys::LARGE, waiting::LARGE];
    large.concat().contains(&test.as_str())
}

/// A scene in which actors take turns between tasks, when one of them is blocked, and once at any statement.
pub struct OneInterruption<'a>(pub &'a Scene);

#[derive(Clone, PartialEq, Eq, Hash)]
pub struct Run {
    state: State,
    /// The actor that acted last, if it is in the middle of a task.
    busy: Option<u8>,
    interrupted: bool,
}

fn actor(action: &Action) -> u8 {
    let (Action::Go(actor) | Action::Abort(actor) | Action::Crash(actor) | Action::Unheard(actor)) =
        action;
    *actor
}

impl Model for OneInterruption<'_> {
    type State = Run;
    type Action = Action;

    fn initial(&self) -> Vec<Run> {
        let start = |state| Run { state, busy: None, interrupted: false };
        self.0.initial().into_iter().map(start).collect()
    }

    fn actions(&self, run: &Run, actions: &mut Vec<Action>) {
        self.0.actions(&run.state, actions);
    }

    fn next(&self, run: &Run, action: &Action) -> Option<Run> {
        let actor = actor(action);
        let can_continue = |busy| self.0.next(&run.state, &Action::Go(busy)).is_some();
        let interrupts = run.busy.is_some_and(|busy| busy != actor && can_continue(busy));
        if interrupts && run.interrupted {
            return None;
        }
        let state = self.0.next(&run.state, action)?;
        let busy = (state.actors[usize::from(actor)].doing != Doing::Nothing).then_some(actor);
        Some(Run { state, busy, interrupted: run.interrupted || interrupts })
    }

    fn check(&self, before: Option<&Run>, run: &Run) -> Result<(), Broken> {
        self.0.check(before.map(|before| &before.state), &run.state)
    }

    fn at_rest(&self, run: &Run) -> bool {
        self.0.at_rest(&run.state)
    }

    /// The scene's own witnesses may need more interruptions, so the full run checks those.
    fn sometimes(&self) -> Vec<Witness<Run>> {
        vec![("an operation is interrupted", |_, run| run.interrupted)]
    }

    fn narrate(&self, before: &Run, action: &Action, after: &Run) -> String {
        self.0.narrate(&before.state, action, &after.state)
    }
}
