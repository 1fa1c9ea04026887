//! Sends a call through each interface.

use std::fs;
use std::process::Command;
use std::sync::{Arc, Mutex};

use awa::tokio_postgres::{self, types::ToSql};
use awa::{Attempt, Client, Failure, Handle, Job, Limits, NewSchedule, Worker};
use serde_json::value::RawValue;
use serde_json::{Value, json};

use super::calls::Call;
use crate::common::{Bench, Ended};

const JOB: &str = r#"{"queue":"q","kind":"k"}"#;

#[derive(Clone, Copy)]
pub enum Way {
    Rust,
    Sql,
    Command,
}

pub struct Setup {
    bench: Bench,
    client: Client,
    pub sql: tokio_postgres::Client,
}

/// `None` if the interface has no such call.
type Outcome = Option<Result<(), String>>;

impl Setup {
    pub async fn new() -> Self {
        let bench = Bench::new();
        let client = Client::connect(bench.url.as_str(), &bench.schema).await.unwrap();
        let sql = awa::connect(bench.url.as_str()).await.unwrap();
        sql.batch_execute(&format!("set search_path = {}", bench.schema)).await.unwrap();
        for queue in ["grouped", "handled"] {
            client.declare_queue(queue, 1).await.unwrap();
        }
        client.set_limits("grouped", Limits::new().group_by_arg("tenant")).await.unwrap();
        Self { bench, client, sql }
    }

    pub async fn send(&self, way: Way, call: Call) -> Outcome {
        match way {
            Way::Rust if matches!(call, Call::RunAt(_)) => None,
            Way::Rust => Some(self.in_rust(call).await.map_err(|error| error.message().to_owned())),
            Way::Sql => self.in_sql(call).await,
            Way::Command => self.in_command(call).await,
        }
    }

    async fn handles(&self, count: usize) -> Vec<String> {
        let query = format!("select track('{JOB}') from generate_series(1, {count})");
        self.sql.query(&query, &[]).await.unwrap().iter().map(|row| row.get(0)).collect()
    }

    async fn in_rust(&self, call: Call) -> Result<(), Failure> {
        let client = &self.client;
        let job = || Job::new("k", &1).queue("q");
        match call {
            Call::Enqueue(field, json) => {
                let value = || serde_json::from_str::<Value>(&json).unwrap();
                let job = match field {
                    "kind" => Job::new(value().as_str().unwrap(), &1).queue("q"),
                    "args" => Job::from_json("k", json).queue("q"),
                    "metadata" => job().metadata_json(&json),
                    "tags" => job().tag(value()[0].as_str().unwrap()),
                    "key" => job().key(value().as_str().unwrap()),
                    "priority" => job().priority(value().as_i64().unwrap()),
                    _ => job().max_attempts(value().as_i64().unwrap()),
                };
                client.enqueue(job).await?;
            }
            Call::EnqueueOnce { token } => _ = client.enqueue_once(&token, [job()]).await?,
            Call::Declare { queue, shards } => {
                _ = client.declare_queue(&queue, shards as i64).await?
            }
            Call::Track { parents } => {
                let handles = self.handles(parents).await;
                let parents =
                    Vec::from_iter(handles.iter().map(|it| it.parse::<Handle>().unwrap()));
                client.track(job().after(&parents)).await?;
            }
            Call::Batch { members } => _ = client.batch(vec![job(); members]).await?,
            Call::Many { jobs } => _ = client.enqueue_many(vec![job(); jobs]).await?,
            Call::Heavy { bytes } => {
                // White space is sent, and is quick to check.
                let whole = bytes / (8 << 20);
                let rest = bytes % (8 << 20);
                let sizes = std::iter::repeat_n(8 << 20, whole).chain((rest > 0).then_some(rest));
                let jobs =
                    sizes.map(|size| Job::from_json("k", " ".repeat(size - 1) + "1").queue("q"));
                if rest > 0 {
                    client.enqueue_many(jobs).await?;
                } else {
                    client.batch(jobs).await?;
                }
            }
            Call::Signal { address, value } => _ = client.signal_at(&address, &raw(value)).await?,
            Call::Schedule { name, expression, catch_up } => {
                let schedule = NewSchedule::new(&expression, "UTC", job());
                client.set_schedule(&name, schedule.catch_up(catch_up as i64)).await?;
            }
            Call::PauseGroup(group) => client.pause_group("grouped", &group, None).await?,
            Call::PauseQueue { reason } => {
                _ = client.pause(Some("grouped"), "me", &reason, None).await?
            }
            Call::Result(_) | Call::Progress(_) | Call::Steps { .. } => {
                self.in_handler(call).await?
            }
            Call::RunAt(_) => unreachable!(),
        }
        Ok(())
    }

    async fn in_handler(&self, call: Call) -> Result<(), Failure> {
        async fn act(attempt: &Attempt, call: &Call) -> Result<(), Failure> {
            match call {
                Call::Result(value) => attempt.set_result_json(value)?,
                Call::Progress(value) => attempt.progress(&raw(value.clone()))?,
                Call::Steps { count, name, value } => {
                    for nth in 0..*count {
                        let name = if nth == 0 { name.clone() } else { nth.to_string() };
                        attempt.step(&name, async || Ok::<_, Failure>(raw(value.clone()))).await?;
                    }
                }
                _ => unreachable!(),
            }
            Ok(())
        }
        let client = awa::testing::client(&["q"]).await.unwrap();
        client.enqueue(Job::new("k", &1).queue("q").max_attempts(1)).await.unwrap();
        let call = Arc::new(call);
        let outcome = Arc::new(Mutex::new(None));
        let seen = outcome.clone();
        let worker = Worker::new(client).queue("q", 1).fallback(move |attempt: Attempt| {
            let call = call.clone();
            let seen = seen.clone();
            async move {
                let acted = act(&attempt, &call).await;
                *seen.lock().unwrap() = Some(acted);
                Ok(())
            }
        });
        awa::testing::drain(worker).await.unwrap();
        outcome.lock().unwrap().take().unwrap()
    }

    async fn in_sql(&self, call: Call) -> Outcome {
        let select = async |call: &str, parameters: &[&(dyn ToSql + Sync)]| {
            let done = self.sql.execute(&format!("select {call}"), parameters).await;
            Some(done.map(drop).map_err(|error| error.as_db_error().unwrap().message().to_owned()))
        };
        match call {
            Call::Enqueue(field, json) => {
                let call = match field {
                    "kind" => "enqueue_job('q', $1::text::jsonb #>> '{}')".to_owned(),
                    "key" => "enqueue_job('q', 'k', key => $1::text::jsonb #>> '{}')".to_owned(),
                    "tags" => {
                        "enqueue_job('q', 'k', tags => array[$1::text::jsonb ->> 0])".to_owned()
                    }
                    "args" | "metadata" => {
                        format!("enqueue_job('q', 'k', {field} => $1::text::jsonb)")
                    }
                    _ => format!("enqueue_job('q', 'k', {field} => $1::text::int)"),
                };
                select(&call, &[&json]).await
            }
            Call::EnqueueOnce { token } => select("enqueue_once($1, 'q', 'k')", &[&token]).await,
            Call::Declare { queue, shards } => {
                select(&format!("declare_queue($1, {shards})"), &[&queue]).await
            }
            Call::Track { parents } => {
                select(&format!("track('{JOB}', $1)"), &[&self.handles(parents).await]).await
            }
            Call::Batch { members } => {
                let members = format!("[{}]", vec![JOB; members].join(","));
                select("batch($1::text::jsonb)", &[&members]).await
            }
            Call::Signal { address, value } => {
                select("signal_at($1, $2::text::jsonb)", &[&address, &value]).await
            }
            Call::Schedule { name, expression, catch_up } => {
                let call = format!("set_schedule($1, $2, '{JOB}', catch_up => {catch_up})");
                select(&call, &[&name, &expression]).await
            }
            Call::PauseGroup(group) => select("pause_group('grouped', $1)", &[&group]).await,
            Call::Many { .. }
            | Call::Heavy { .. }
            | Call::PauseQueue { .. }
            | Call::RunAt(_)
            | Call::Result(_)
            | Call::Progress(_)
            | Call::Steps { .. } => None,
        }
    }

    async fn in_command(&self, call: Call) -> Outcome {
        let ended = match call {
            Call::Enqueue(field, json) => {
                let kind = if field == "kind" { "" } else { r#""kind":"k","# };
                self.capped(&["enqueue"], &format!(r#"{{"queue":"q",{kind}"{field}":{json}}}"#))
            }
            Call::EnqueueOnce { token } => self.capped(&["enqueue", "--token", &token], JOB),
            Call::Declare { queue, shards } => {
                self.capped(&["declare-queue", &queue, "--shards", &shards.to_string()], "")
            }
            Call::Track { parents } => {
                let handles = self.handles(parents).await;
                let flags = handles.iter().flat_map(|handle| ["--after", handle]);
                self.capped(&Vec::from_iter(["track"].into_iter().chain(flags)), JOB)
            }
            Call::Batch { members } => self.capped(&["batch", "create"], &JOB.repeat(members)),
            Call::Signal { address, value } => {
                self.capped(&["signal", "--address", &address, "-"], &value)
            }
            Call::Schedule { name, expression, catch_up } => {
                let flags =
                    ["--cron", &expression, "--job", JOB, "--catch-up", &catch_up.to_string()];
                self.capped(&[&["schedule", "set", &name][..], &flags].concat(), "")
            }
            Call::PauseGroup(group) => self.capped(&["limit", "pause", "grouped", &group], ""),
            Call::PauseQueue { reason } => {
                self.capped(&["pause", "grouped", "--reason", &reason], "")
            }
            Call::RunAt(time) => {
                let job = json!({ "queue": "q", "kind": "k", "run_at": time });
                self.capped(&["enqueue"], &job.to_string())
            }
            Call::Result(value) => {
                let job = json!({ "queue": "handled", "kind": "k", "max_attempts": 1 }).to_string();
                let handle = self.capped(&["track"], &job).done().out;
                let file = tempfile::NamedTempFile::new().unwrap();
                fs::write(&file, value).unwrap();
                let copy = format!("cp '{}' \"$AWA_RESULT_FILE\"", file.path().display());
                self.capped(&["work", "handled", "--drain", "--exec", &copy], "");
                self.capped(&["result", handle.trim()], "")
            }
            Call::Many { .. } | Call::Heavy { .. } | Call::Progress(_) | Call::Steps { .. } => {
                return None;
            }
        };
        Some(if ended.code == Some(0) { Ok(()) } else { Err(ended.out + &ended.err) })
    }

    /// Runs the command in 512 MiB of memory.
    fn capped(&self, args: &[&str], input: &str) -> Ended {
        let file = tempfile::NamedTempFile::new().unwrap();
        fs::write(&file, input).unwrap();
        let awa = self.bench.command(args);
        let mut capped = Command::new("sh");
        capped.args(["-c", "ulimit -d 524288 && exec \"$@\"", "sh"]);
        capped.arg(awa.get_program()).args(awa.get_args()).env("DATABASE_URL", &self.bench.url);
        capped.stdin(file.reopen().unwrap()).output().unwrap().into()
    }
}

fn raw(json: String) -> Box<RawValue> {
    RawValue::from_string(json).unwrap()
}
