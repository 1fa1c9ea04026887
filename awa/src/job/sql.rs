//! Renders a job as a statement that any PostgreSQL client can execute.

use std::time::Duration;

use awa_driver::Sql;
use awa_driver::core::{Field, SchemaName, Until, UserError};
use serde_json::Value;

use super::{Due, Job, JobParts, object};

impl Job {
    /// Returns a statement that enqueues this job in `schema`, and its only parameter, which is
    /// `text`. It needs no [`Client`](crate::Client) or async runtime, so it works with any
    /// PostgreSQL library, such as Diesel or SeaORM.
    ///
    /// The statement depends only on `schema`, so it can be prepared once. It returns one row:
    /// `job_id` (`bigint`) and `outcome` (`text`). The outcome is `new`, or `exists` if another job
    /// holds the unique key; `job_id` is then that job's id.
    ///
    /// ```no_run
    /// # async fn place(transaction: &awa::tokio_postgres::Transaction<'_>) -> Result<(), Box<dyn std::error::Error>> {
    /// let (sql, json) = awa::Job::new("send_mail", "ada@example.org").to_sql("awa")?;
    /// let id: i64 = transaction.query_one(&sql, &[&json]).await?.get("job_id");
    /// # Ok(()) }
    /// ```
    ///
    /// The statement calls the SQL function `enqueue_expiring`, which notifies workers at your commit
    /// and requires READ COMMITTED for a job with a unique key. The function rejects undeclared
    /// queues.
    ///
    /// # Errors
    /// Returns the job's first invalid setting, an error for an invalid schema name, or
    /// [`UserError::NotInSql`] if the job has a [`trace_parent`](Job::trace_parent). Also rejects a
    /// job with parents or a failure hook, which needs [`Client::track`](crate::Client::track).
    pub fn to_sql(&self, schema: &str) -> Result<(String, String), UserError> {
        let json = self.clone().parts()?.to_json()?;
        Ok((Sql::enqueue_json(&SchemaName::new(schema)?), json))
    }
}

impl JobParts {
    /// The parameter of [`Sql::enqueue_json`].
    fn to_json(&self) -> Result<String, UserError> {
        // No `..`, so that a new setting cannot be dropped silently.
        let Self {
            queue,
            kind,
            args,
            priority,
            shard,
            max_attempts,
            due,
            deadline,
            expires_in,
            unique,
            metadata,
            tags,
            trace_parent,
            // `Job::parts` has rejected any.
            links: _,
        } = self;
        if trace_parent.is_some() {
            return Err(UserError::NotInSql { field: Field::TraceParent });
        }
        let mut members = vec![
            ("queue", string(queue.as_str())),
            ("kind", string(kind.as_str())),
            ("args", args.clone()),
            ("priority", priority.to_string()),
            ("shard", shard.to_string()),
            ("max_attempts", max_attempts.to_string()),
        ];
        match *due {
            Due::After(delay) if !delay.is_zero() => {
                members.push(("delay", interval(delay.into())))
            }
            // Earlier times have passed, and RFC 3339 cannot represent all of them.
            Due::At(at) if at.unix_us() > 0 => members.push(("run_at", string(&at.rfc3339()))),
            Due::Now | Due::After(_) | Due::At(_) => {}
        }
        members.extend(deadline.map(|deadline| ("deadline", interval(deadline))));
        members.extend(expires_in.map(|span| ("expires_in", interval(span))));
        members.extend(unique.key.as_deref().map(|key| ("key", string(key))));
        if let Some((_, until)) = self.held_key()? {
            members.push(("until", string(mode(until))));
            if let Until::For(period) = until {
                members.push(("period", interval(period)));
            }
        }
        if !metadata.is_empty() {
            members.push(("metadata", self.metadata_text()));
        }
        if !tags.is_empty() {
            members.push(("tags", Value::from(tags.clone()).to_string()));
        }
        Ok(object(members.iter().map(|(name, value)| (*name, value.as_str()))))
    }
}

fn string(text: &str) -> String {
    Value::from(text).to_string()
}

/// An interval as a JSON string. It has no days, whose length depends on the session's time zone.
fn interval(span: Duration) -> String {
    let (s, us) = (span.as_secs(), span.subsec_micros());
    format!("\"{}:{:02}:{:02}.{us:06}\"", s / 3_600, s / 60 % 60, s % 60)
}

/// The `until` argument of the SQL functions.
pub(crate) fn mode(until: Until) -> &'static str {
    match until {
        Until::Started => "started",
        Until::InTurn => "in_turn",
        Until::Replaced => "replaced",
        Until::Done => "done",
        Until::For(_) => "period",
        Until::Forever => "forever",
    }
}
