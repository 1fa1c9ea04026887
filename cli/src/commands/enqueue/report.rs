//! Counts the outcomes of an enqueue, and prints them.

use std::io::{self, BufReader, BufWriter, Read as _, Write as _};

use awa::{EnqueueOutcome, JobId};

use super::replay::Spool;
use crate::draw::thousands;
use crate::output::{Failed, write_line};
use crate::wording::counted;

pub(super) struct Report {
    as_json: bool,
    has_token: bool,
    new: i64,
    existed: i64,
    repeated: i64,
    /// The ids in input order. Only JSON output and tokens need them.
    ids: Spool,
    last: Option<JobId>,
}

impl Report {
    pub(super) fn new(as_json: bool, has_token: bool) -> Self {
        Self { as_json, has_token, new: 0, existed: 0, repeated: 0, ids: Spool::new(), last: None }
    }

    pub(super) fn failed(error: io::Error) -> Failed {
        Failed::other("spool the jobs' ids", error)
    }

    pub(super) fn add(
        &mut self,
        outcomes: impl IntoIterator<Item = EnqueueOutcome>,
    ) -> Result<(), Failed> {
        for outcome in outcomes {
            self.last = Some(outcome.id());
            match outcome {
                EnqueueOutcome::New(_) => self.new += 1,
                EnqueueOutcome::Exists(_) => self.existed += 1,
                EnqueueOutcome::Repeated(_) => self.repeated += 1,
            }
            if self.as_json || self.has_token {
                self.ids.write(&outcome.id().0.to_le_bytes()).map_err(Self::failed)?;
            }
        }
        Ok(())
    }

    /// Writes out buffered ids, so that a full disk is noticed before the commit.
    pub(super) fn flush(&mut self) -> Result<(), Failed> {
        self.ids.rewound().map(drop).map_err(Self::failed)
    }

    pub(super) fn ids(&mut self) -> Result<impl Iterator<Item = io::Result<JobId>>, Failed> {
        let mut spool = BufReader::new(self.ids.rewound().map_err(Self::failed)?);
        Ok((0..self.new + self.existed + self.repeated).map(move |_| {
            let mut bytes = [0; 8];
            spool.read_exact(&mut bytes).map(|()| JobId(i64::from_le_bytes(bytes)))
        }))
    }

    pub(super) fn print(mut self) -> Result<(), Failed> {
        let Self { new, existed, repeated, .. } = self;
        let printed = if self.as_json {
            let end =
                if self.has_token { format!(r#","repeated":{repeated}"#) } else { String::new() };
            print_json(&format!(r#""enqueued":{new},"existed":{existed}"#), self.ids()?, &end)
        } else if repeated > 0 {
            let jobs = counted(repeated, "job");
            write_line(&format!(
                "Enqueued 0 jobs. This token has already enqueued the input's {jobs}."
            ))
        } else {
            let mut text = format!("Enqueued {}.", counted(new, "job"));
            if existed > 0 {
                text += &format!(" {} already existed (same unique key).", thousands(existed));
            }
            text.extend(
                self.last.filter(|_| new + existed == 1).map(|job| format!(" Its id is {job}.")),
            );
            write_line(&text)
        };
        match printed {
            Err(error) if error.kind() != io::ErrorKind::BrokenPipe => {
                Err(Failed::other("the jobs are enqueued, but the output failed", error))
            }
            Ok(()) | Err(_) => Ok(()),
        }
    }
}

fn print_json(
    fields_before: &str,
    ids: impl Iterator<Item = io::Result<JobId>>,
    fields_after: &str,
) -> io::Result<()> {
    let mut out = BufWriter::new(io::stdout().lock());
    write!(out, r#"{{{fields_before},"jobs":["#)?;
    for (index, id) in ids.enumerate() {
        write!(out, "{}{}", if index == 0 { "" } else { "," }, id?.0)?;
    }
    writeln!(out, "]{fields_after}}}")?;
    out.flush()
}
