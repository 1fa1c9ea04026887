//! Options that choose among several installations.

use std::collections::BTreeSet;
use std::path::PathBuf;

use awa::JobRef;
use clap::{ArgMatches, Args};

use super::COMMON;

#[derive(Debug, Args)]
pub(crate) struct Selection {
    /// File that lists several installations, one `NAME = URL` per line. Default: `$AWA_INSTALLATIONS`,
    /// unless --database-url is given.
    #[arg(long, global = true, value_name = "FILE", help_heading = COMMON)]
    pub(crate) installations: Option<PathBuf>,
    /// Use only this installation of the list. Can be repeated. A job can also be written as `NAME/ID`.
    #[arg(long, global = true, value_name = "NAME", help_heading = COMMON)]
    pub(crate) on: Vec<String>,
    /// The installation of each job among the arguments; `None` for a bare id.
    #[arg(skip)]
    pub(crate) of_jobs: BTreeSet<Option<String>>,
}

impl Selection {
    /// Collects the names that [`job_id`] has left out.
    pub(crate) fn read_job_refs(&mut self, matches: &ArgMatches) {
        let Some((_, command)) = matches.subcommand() else { return };
        for name in ["job", "jobs"] {
            if matches!(command.try_get_many::<i64>(name), Ok(Some(_))) {
                let texts = command.get_raw(name).into_iter().flatten();
                let refs = texts.filter_map(|text| text.to_str()?.parse::<JobRef>().ok());
                self.of_jobs.extend(refs.map(|job| job.installation().map(str::to_owned)));
            }
        }
    }
}

/// Reads the id in `42` or `eu/42`.
pub(super) fn job_id(text: &str) -> Result<i64, awa::UserError> {
    Ok(text.parse::<JobRef>()?.job().0)
}
