//! Digests of unique keys, of tokens, and of the jobs that a token was given for.

use std::collections::BTreeMap;

use awa_driver::core::{JobKey, JobsDigest, Kind, UserError};
use serde_json::Value;
use serde_json::value::RawValue;
use sha2::{Digest, Sha256};

use super::{Job, JobParts};

/// Returns the stored form of a unique key, for [`ListFilter::key`](crate::ListFilter::key). The
/// SQL function `enqueue_keyed` computes the same digest.
#[must_use]
pub fn key_digest(kind: &Kind, key: &str) -> JobKey {
    let digest = Sha256::new_with_prefix(kind.as_str()).chain_update("\n").chain_update(key);
    JobKey(digest.finalize().into())
}

/// Returns the stored form of an idempotency token. No kind is empty, so it is the key of no job.
#[must_use]
pub fn token_digest(token: &str) -> JobKey {
    JobKey(Sha256::new_with_prefix("\n").chain_update(token).finalize().into())
}

/// A digest of the jobs' kinds, queues, unique keys and args. Times are left out: they may count from the moment of the call.
/// All releases must compute the same, since a process may be replaced before it repeats its call.
pub(crate) fn jobs_digest(jobs: &[JobParts]) -> Result<JobsDigest, UserError> {
    let mut digester = JobsDigester::default();
    jobs.iter().try_for_each(|job| digester.add_parts(job))?;
    Ok(digester.finish())
}

/// Computes, one job at a time, the digest that [`Client::enqueue_once`](crate::Client::enqueue_once)
/// stores with its token.
#[derive(Clone, Debug, Default)]
pub struct JobsDigester(Sha256);

impl JobsDigester {
    /// Adds the next job.
    ///
    /// # Errors
    /// Fails if the job is invalid.
    pub fn add(&mut self, job: &Job) -> Result<(), UserError> {
        self.add_parts(job.0.as_ref().map_err(Clone::clone)?)
    }

    /// Returns the digest of the jobs so far.
    #[must_use]
    pub fn finish(self) -> JobsDigest {
        JobsDigest(self.0.finalize().into())
    }

    fn add_parts(&mut self, job: &JobParts) -> Result<(), UserError> {
        let digest = &mut self.0;
        for name in [job.kind.as_str(), job.queue.as_str()] {
            digest.update(name);
            digest.update("\n");
        }
        if let Some((JobKey(key), _)) = job.held_key()? {
            digest.update(key);
        }
        add_json(digest, &job.args);
        digest.update("\n");
        Ok(())
    }
}

/// Adds a JSON document, with the members of each object by name: a `HashMap` gives them in another order each time.
fn add_json(digest: &mut Sha256, text: &str) {
    if let Ok(members) = serde_json::from_str::<BTreeMap<String, &RawValue>>(text) {
        digest.update("{");
        for (name, value) in members {
            digest.update(Value::from(name).to_string());
            digest.update(":");
            add_json(digest, value.get());
        }
        digest.update("}");
    } else if let Ok(items) = serde_json::from_str::<Vec<&RawValue>>(text) {
        digest.update("[");
        for item in items {
            add_json(digest, item.get());
            digest.update(",");
        }
        digest.update("]");
    } else {
        digest.update(text.trim());
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The same args in another spelling are the same, and a value at another place is not.
    #[test]
    fn jobs_are_compared_by_their_values() {
        let of = |text: &str| {
            let job = Job::from_json("k", text.to_owned()).parts().unwrap();
            jobs_digest(&[job]).unwrap()
        };
        let same = r#" { "b" : [1, {"d":null,"c":2.50}], "a" : "x" } "#;
        assert_eq!(of(r#"{"a":"x","b":[1,{"c":2.50,"d":null}]}"#), of(same));
        let texts =
            ["[1,23]", "[12,3]", "[[1],2]", "[1,[2]]", "{}", "[]", r#""1""#, "1", r#"{"a":1}"#];
        let digests: std::collections::BTreeSet<_> = texts.map(of).into();
        assert_eq!(digests.len(), texts.len());
    }
}
