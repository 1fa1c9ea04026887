//! What operations cost the server.

mod costs;
mod idle;
mod reference_load;
mod scaling;
