//! The planner of actions, on the World. `facts` describes the notation of states, and `run` that of reports.

mod cancel;
mod db;
mod default_retry;
mod discard;
mod downstream;
mod erase;
mod facts;
mod leftovers;
mod moves;
mod order;
mod requested;
mod rerun;
mod reschedule;
mod retry;
mod rewind;
mod run;
mod totals;
