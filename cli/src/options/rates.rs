//! Options of `awa rate`.

use awa::Rate;
use clap::Subcommand;

#[derive(Debug, Subcommand)]
pub(crate) enum Action {
    /// Show all named rates, or one. Exits with 3 if that rate does not exist.
    Show {
        /// Name of the rate.
        name: Option<String>,
    },
    /// Create or change a named rate. The change survives restarts until the code declares another rate.
    Set {
        /// Name of the rate.
        name: String,
        /// Cost per period, across all workers, such as 50/s or 90000/m.
        #[arg(value_parser = super::limits::rate)]
        rate: Rate,
        /// Cost that may be taken at once, which must cover the costliest call. Default: the current
        /// burst, or for a new rate one plus a tenth of a second's share.
        #[arg(long, value_name = "COST")]
        burst: Option<u32>,
    },
    /// Remove a named rate, so that attempts which take it fail. Exits with 3 if it does not exist.
    Remove {
        /// Name of the rate.
        name: String,
    },
}
