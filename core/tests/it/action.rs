//! The planner of actions, against a fake database. `facts` describes the notation of states, and `run` that of reports.

mod cancel;
mod default_retry;
mod discard;
mod downstream;
mod facts;
mod fake;
mod leftovers;
mod moves;
mod order;
mod requested;
mod reschedule;
mod retry;
mod rewind;
mod run;
mod totals;
