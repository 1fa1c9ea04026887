//! Names a job together with its installation.

use std::fmt;
use std::str::FromStr;

use awa_driver::core::{JobId, UserError};

use super::check_name;
use crate::attempt::Attempt;
use crate::client::Client;

/// A job's id with the name of its installation, written as `eu/42`. Ids repeat between
/// installations. Without a name, it is written as the id alone.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct JobRef {
    installation: Option<String>,
    job: JobId,
}

impl JobRef {
    /// The installation's name in its [list](crate::Installations).
    #[must_use]
    pub fn installation(&self) -> Option<&str> {
        self.installation.as_deref()
    }

    /// The job's id in that installation.
    #[must_use]
    pub const fn job(&self) -> JobId {
        self.job
    }
}

impl fmt::Display for JobRef {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.installation {
            Some(name) => write!(f, "{name}/{}", self.job.0),
            None => write!(f, "{}", self.job.0),
        }
    }
}

impl FromStr for JobRef {
    type Err = UserError;

    fn from_str(text: &str) -> Result<Self, UserError> {
        let (name, id) = text.split_once('/').map_or((None, text), |(name, id)| (Some(name), id));
        let job = id.parse().map_err(|_| UserError::NotJobRef { text: text.to_owned() })?;
        name.map(check_name).transpose()?;
        Ok(Self { installation: name.map(str::to_owned), job: JobId(job) })
    }
}

impl Client {
    /// Refers to a job of this installation.
    #[must_use]
    pub fn job_ref(&self, job: JobId) -> JobRef {
        JobRef { installation: self.installation().map(str::to_owned), job }
    }
}

impl Attempt {
    /// The job's id with its installation's name. Use it instead of [`Attempt::job`] as an
    /// idempotency key if a worker serves several installations.
    #[must_use]
    pub fn job_ref(&self) -> JobRef {
        self.client().job_ref(self.job())
    }
}
