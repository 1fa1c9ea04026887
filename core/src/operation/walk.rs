//! Writes the plan of an operation as text: runs it against answers from any source, and writes
//! down each step by its `Display`.

use alloc::string::String;
use alloc::vec::Vec;
use core::fmt::Write as _;

use crate::operation::Operation;
use crate::operation::replay::{Replay, Turn};
use crate::reply::{Refusal, Reply};
use crate::step::Step;

/// Runs `operation` to its end against `answer` and gives its steps, one a line, with a line for
/// each flush; `say` formats the outcome. A step that is refused ends its flush, as with a driver.
#[must_use]
pub fn walk<O: Operation + Clone>(
    operation: O,
    mut answer: impl FnMut(&Step) -> Reply,
    say: impl Fn(&Result<O::Outcome, Refusal>) -> String,
) -> String {
    let mut text = String::new();
    let mut replay = Replay::new(operation);
    let mut turn = replay.turn();
    let mut number = 0;
    loop {
        number += 1;
        // Writing to a String can't fail.
        let (steps, title) = match turn {
            Turn::Ask(steps) => (steps, "ask"),
            Turn::Last(steps) => (steps, "last, with COMMIT"),
            Turn::Commit(outcome) => {
                let _ = writeln!(text, "commit: {}", say(&outcome));
                return text;
            }
            Turn::Rollback(outcome) => {
                let _ = writeln!(text, "roll back: {}", say(&outcome));
                return text;
            }
            Turn::Bug(fault) => {
                let _ = writeln!(text, "roll back and report: {fault}");
                return text;
            }
        };
        let _ = writeln!(text, "turn {number}, {title}");
        let mut replies = Vec::with_capacity(steps.len());
        for step in &steps {
            let _ = write!(text, "  {step}");
            let reply = answer(step);
            if let Reply::Probed { held_by: Some(witness) } = &reply {
                let _ = write!(text, " -- held by {witness}");
            }
            let refused = if let Reply::Refused(refusal) = &reply {
                let _ = write!(text, " -- refused: {refusal}");
                true
            } else {
                false
            };
            text.push('\n');
            replies.push(reply);
            if refused {
                break;
            }
        }
        turn = replay.resume(replies);
    }
}
