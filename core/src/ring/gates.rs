//! Questions whose answers are checked against the question: a whole ring, and gates.

use alloc::vec::Vec;

use crate::fault::Fault;
use crate::operation::books::balance;
use crate::operation::{Ask, Replies, Stop};
use crate::reply::answers;
use crate::ring::{Ring, RingView, SlotState, SlotView};
use crate::step::{Gate, Step};

/// Observes a ring. In the view, the cursor and the slots agree on what is open.
pub(crate) struct WholeRing(pub(crate) Ring);

impl Ask for WholeRing {
    type Answer = RingView;
    type Asked = Ring;

    fn ask(self, steps: &mut Vec<Step>) -> Ring {
        steps.push(Step::ObserveRing { ring: self.0 });
        self.0
    }

    fn read(ring: Ring, replies: &mut Replies) -> Result<RingView, Stop> {
        let view = replies.next::<answers::RingObserved>("ObserveRing")?;
        if view.ring != ring {
            let (step, reply) = ("ObserveRing".into(), alloc::format!("{view:?}"));
            return Err(Fault::UnexpectedReply { step, reply }.into());
        }
        let is_open = |s: &&SlotView| s.state == SlotState::Open;
        let at_cursor = view.slots.iter().filter(|s| s.segment() == view.current);
        balance("slots open at the ring's cursor", 1, at_cursor.filter(is_open).count() as i64)?;
        balance("open slots of the ring", 1, view.slots.iter().filter(is_open).count() as i64)?;
        Ok(view)
    }
}

/// A gate that was found held, and the first thing that holds it.
pub(crate) type Held = (Gate, i64);

/// Probes gates, in this order. The answer: those that are held.
pub(crate) struct Gates(pub(crate) Vec<Gate>);

impl Ask for Gates {
    type Answer = Vec<Held>;
    type Asked = Vec<Gate>;

    fn ask(self, steps: &mut Vec<Step>) -> Vec<Gate> {
        steps.extend(self.0.iter().map(|gate| Step::Probe { gate: *gate }));
        self.0
    }

    fn read(gates: Vec<Gate>, replies: &mut Replies) -> Result<Vec<Held>, Stop> {
        let mut held = Vec::new();
        for gate in gates {
            let witness = replies.next::<answers::Probed>(gate.step_name())?;
            held.extend(witness.map(|witness| (gate, witness)));
        }
        Ok(held)
    }
}
