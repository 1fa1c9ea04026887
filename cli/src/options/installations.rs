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
    /// Collects the installations in `NAME/ID`, which the commands leave out.
    pub(crate) fn read_job_refs(&mut self, matches: &ArgMatches) {
        let mut command = matches;
        while let Some((_, inner)) = command.subcommand() {
            command = inner;
        }
        for name in ["job", "jobs", "handle", "after"] {
            // Other commands have arguments of another type with these names.
            let has_refs = match name {
                "jobs" => {
                    matches!(command.try_get_many::<super::select::Target>(name), Ok(Some(_)))
                }
                "job" => matches!(command.try_get_many::<i64>(name), Ok(Some(_))),
                _ => matches!(command.try_get_many::<String>(name), Ok(Some(_))),
            };
            if has_refs {
                let texts = command.get_raw(name).into_iter().flatten();
                let refs = texts.filter_map(|text| {
                    text.to_str()?.trim_start_matches("id:").parse::<JobRef>().ok()
                });
                self.of_jobs.extend(refs.map(|job| job.installation().map(str::to_owned)));
            }
        }
    }
}

/// Reads the id in `42` or `eu/42`.
pub(super) fn job_id(text: &str) -> Result<i64, String> {
    // Its id may be another job's in this installation, so a handle is not accepted in its place.
    if let Ok(handle) = text.parse::<awa::Handle>() {
        return Err(format!("this is a handle or a token; give the id in it, {}", handle.id()));
    }
    text.parse::<JobRef>().map(|job| job.job().0).map_err(|error| error.to_string())
}
