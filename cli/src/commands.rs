//! Runs each command: calls `awa` and reports the result.

mod absent;
mod actions;
mod blocker;
mod cancel;
mod completions;
pub(crate) mod copies;
pub(crate) mod dead_letter;
pub(crate) mod doctor;
pub(crate) mod drain;
mod enqueue;
pub(crate) mod erase;
pub(crate) mod find;
pub(crate) mod hold;
mod installations;
mod limits;
mod list;
mod moves;
mod pause;
mod prune;
mod queues;
mod rates;
mod removal;
mod repair;
mod rerun;
mod reschedule;
pub(crate) mod retention;
mod schedules;
pub(crate) mod script;
mod serve;
mod show;
mod version;
mod work;
mod workers;
mod workflows;

use std::process::ExitCode;

use awa::engine::ops::RotateOutcome;
use awa::engine::{BelowZero, Miscount, Ring, WrongCounts};
use awa::{Client, ClientOptions, JobId, QueueCounts};
use serde::Serialize;
use serde_json::{Value, json};

use crate::draw::{self, Style};
use crate::options::{Command, Explain, Options};
use crate::output::{Failed, NOT_ALLOWED, is_terminal, say};
use crate::progress::Progress;
use crate::suggest;
use crate::wording::counted;
use absent::{no_such, not_a_job, not_found, why_absent};

type Done = Result<ExitCode, Failed>;

/// The installation to connect to, and the form of the answer.
struct Invocation {
    url: Option<String>,
    /// The installations that are selected from a list, if one is in use.
    list: Vec<installations::list::Listed>,
    /// Takes the answer instead of standard output, if the command runs on several installations.
    answer: Option<installations::Answer>,
    behind_pooler: bool,
    connections: usize,
    schema: String,
    json: bool,
    progress: Progress,
}

impl Invocation {
    /// The connection string; empty if none is set, which leaves it to the environment and
    /// defaults.
    fn url(&self) -> String {
        let listed = self.list.first().map(|listed| listed.url.clone());
        listed
            .or_else(|| self.url.clone())
            .or_else(|| std::env::var("DATABASE_URL").ok())
            .unwrap_or_default()
    }

    fn client_options(&self) -> ClientOptions {
        let Self { behind_pooler, connections, .. } = *self;
        ClientOptions { behind_pooler, connections, ..ClientOptions::default() }
    }

    async fn client(&self) -> Result<Client, Failed> {
        Ok(Client::connect_with(self.url(), &self.schema, self.client_options()).await?)
    }

    fn say(&self, text: &str, value: &impl Serialize) -> Result<(), Failed> {
        let Some(answer) = &self.answer else { return say(self.json, text, value) };
        let value = serde_json::value::to_raw_value(value)
            .map_err(|e| Failed::other("write the output", e))?;
        answer.set(text, value);
        Ok(())
    }
}

/// A whole name, safe to print.
fn shown(name: &str) -> String {
    draw::name(name, Style::of_stdout())
}

pub(crate) async fn run(options: Options) -> Done {
    let invocation = Invocation {
        list: installations::list::select(&options.selection, options.database_url.is_some())?,
        answer: None,
        url: options.database_url,
        behind_pooler: options.behind_pooler,
        connections: options.connections as usize,
        schema: options.schema,
        json: options.json,
        progress: Progress::new(options.json, options.quiet),
    };
    if invocation.list.len() > 1 && !installations::takes_list(&options.command) {
        return installations::run_each(&invocation, &options.command).await;
    }
    let (url, schema, client_options) =
        (invocation.url(), invocation.schema.clone(), invocation.client_options());
    match run_on(invocation, options.command).await {
        Err(failed) => Err(absent::with_nearest_queue(
            failed,
            Client::connect_with(url, &schema, client_options),
        )
        .await),
        done => done,
    }
}

async fn run_on(invocation: Invocation, command: Command) -> Done {
    match command {
        Command::Demo(_) if invocation.behind_pooler => {
            let why = "it holds a lock for as long as it runs, which no transaction pooler allows";
            Err(Failed::other("run the demo", format!("{why}: connect to the server directly")))
        }
        Command::Demo(demo) => {
            let listed = invocation.list.into_iter().next().map(|listed| listed.url);
            crate::demo::play(demo.keep, invocation.json, listed.or(invocation.url)).await
        }
        Command::Migrate(options) if options.sql => script::print(&invocation, &options),
        Command::Migrate(_) => migrate(&invocation).await,
        Command::Grants { access, to } => grants(&invocation, access.into(), &to),
        Command::DeclareQueue { queue, shards } => declare_queue(&invocation, &queue, shards).await,
        Command::Completions { shell } => completions::print(&invocation, shell),
        Command::Version => version::print(&invocation),
        Command::RemoveQueue { queue } => removal::remove_queue(&invocation, &queue).await,
        Command::Enqueue { input, dry_run: true, .. } => {
            enqueue::dry_run(&invocation, &input).await
        }
        Command::Enqueue { input, token, dry_run: false } => {
            enqueue::enqueue(&invocation, &input, token.as_deref()).await
        }
        Command::Workflows(command) => workflows::run(&invocation, command).await,
        Command::Work(options) => work::work(&invocation, options).await,
        Command::Serve(options) => serve::serve(&invocation, options).await,
        Command::Counts { queues } if queues.is_empty() => queues::queues(&invocation, false).await,
        Command::Counts { queues } => counts(&invocation, &queues).await,
        Command::Queues { watch } => queues::queues(&invocation, watch).await,
        Command::Doctor(options) => doctor::doctor(&invocation, &options).await,
        Command::Drain(options) => drain::drain(&invocation, &options).await,
        Command::Workers => workers::list(&invocation).await,
        Command::List(list) => list::list(&invocation, list).await,
        Command::Find(options) => find::find(&invocation, &options).await,
        Command::Show { job } => show::show(&invocation, JobId(job)).await,
        Command::Cancel(cancel) => cancel::cancel(&invocation, &cancel).await,
        Command::Reschedule(options) => reschedule::reschedule(&invocation, &options).await,
        Command::Move(options) => moves::move_jobs(&invocation, &options).await,
        Command::Retry(options) => repair::retry(&invocation, &options).await,
        Command::Rerun(options) => rerun::rerun(&invocation, &options).await,
        Command::Discard(options) => repair::discard(&invocation, &options).await,
        Command::Erase(options) => erase::erase(&invocation, &options).await,
        Command::DeadLetter(options) => dead_letter::dead_letter(&invocation, &options).await,
        Command::KeepDeadLetters { queue, completed, off } => {
            keep_dead_letters(&invocation, &queue, completed, !off).await
        }
        Command::Retention(options) => retention::retention(&invocation, &options).await,
        Command::Pause(options) => pause::pause(&invocation, &options).await,
        Command::Resume(options) => pause::resume(&invocation, &options).await,
        Command::Limit(action) => limits::run(&invocation, action).await,
        Command::Rate(action) => rates::run(&invocation, action).await,
        Command::AcceptCopy(options) => copies::accept(&invocation, &options).await,
        Command::Schedules => schedules::list(&invocation).await,
        Command::Schedule(change) => schedules::change(&invocation, change).await,
        Command::Rotate { ring } => rotate(&invocation, ring.into()).await,
        Command::Prune(options) => prune::prune(&invocation, &options).await,
        Command::HoldPruning(options) => hold::hold(&invocation, &options).await,
        Command::RebuildCounts => rebuild_counts(&invocation).await,
        Command::Explain { what: Explain::Prune(options) } => {
            prune::explain(&invocation, &options).await
        }
    }
}

fn grants(invocation: &Invocation, access: awa::Access, role: &str) -> Done {
    let schema = awa::SchemaName::new(&invocation.schema)?;
    let script = awa::grants_script(&schema, &awa::RoleName::new(role)?, access);
    invocation.say(&script, &json!({ "sql": script }))?;
    Ok(ExitCode::SUCCESS)
}

async fn declare_queue(invocation: &Invocation, queue: &str, shards: i64) -> Done {
    let shards = invocation.client().await?.declare_queue(queue, shards).await?;
    invocation.say(
        &format!("Queue {} is declared with {}.", shown(queue), counted(shards, "shard")),
        &json!({ "queue": queue, "shards": shards }),
    )?;
    Ok(ExitCode::SUCCESS)
}

async fn keep_dead_letters(
    invocation: &Invocation,
    queue: &str,
    completed: bool,
    on: bool,
) -> Done {
    let client = invocation.client().await?;
    let (what, key) = if completed {
        client.keep_completed(queue, on).await?;
        ("completed jobs", "keeps_completed")
    } else {
        client.keep_dead_letters(queue, on).await?;
        ("dead letters", "keeps_dead_letters")
    };
    if on {
        retention::warn_if_short(client.retention().await?);
    }
    let does = if on { "keeps" } else { "no longer keeps" };
    invocation.say(
        &format!("Queue {} {does} {what}.", shown(queue)),
        &json!({ "queue": queue, key: on }),
    )?;
    Ok(ExitCode::SUCCESS)
}

async fn rebuild_counts(invocation: &Invocation) -> Done {
    let done = invocation.client().await?.rebuild_counts().await?;
    let mut text = if !is_terminal() {
        format!("Recounted {} of history.", counted(done.rows, "row"))
    } else if done.miscounts.is_empty() {
        "Recounted the finished jobs. No count needed correcting.".to_owned()
    } else {
        "Recounted the finished jobs.".to_owned()
    };
    for miscount in &done.miscounts {
        text += &format!("\nCorrected: {miscount}.");
    }
    let value = json!({ "rows": done.rows, "corrected": corrected_json(&done.miscounts) });
    invocation.say(&text, &value)?;
    Ok(ExitCode::SUCCESS)
}

/// The corrected counters as JSON.
fn corrected_json(miscounts: &[Miscount]) -> Value {
    let one = |Miscount { queue, state, counter, rows }: &Miscount| json!({ "queue": queue, "state": state, "counter": counter, "rows": rows });
    miscounts.iter().map(one).collect()
}

async fn migrate(invocation: &Invocation) -> Done {
    let done = awa::migrate(invocation.url(), &invocation.schema).await?;
    let schema = shown(&invocation.schema);
    let mut text = match (done.from, done.applied.as_slice()) {
        (Some(_), []) if done.to > done.known => format!(
            "Schema {schema} is at v{:03}, which is newer than this program (v{:03}) but still supports it: nothing was changed.",
            done.to, done.known
        ),
        (Some(from), []) => format!("Schema {schema} is already at v{from:03}."),
        (None, _) => format!("Installed Awa v{:03} in schema {schema}.", done.to),
        (Some(_), applied) => {
            let versions: Vec<_> = applied.iter().map(|v| format!("v{v:03}")).collect();
            format!("Applied {} to schema {schema}.", versions.join(", "))
        }
    };
    if !done.renewed.is_empty() {
        let verb = if is_terminal() && !done.applied.is_empty() {
            "Updated"
        } else {
            "Recreated or repaired:"
        };
        text.push_str(&format!(" {verb} {}.", done.renewed.join(", ")));
    }
    let mut value = json!({
        "from": done.from,
        "to": done.to,
        "known": done.known,
        "applied": done.applied,
        "renewed": done.renewed,
    });
    let is_whole = done.missing.is_empty();
    if !is_whole {
        text.push_str(" It has lost tables or sequences, and must be restored from a backup.");
        value["missing"] = done.missing.into();
    }
    invocation.say(&text, &value)?;
    Ok(if is_whole { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

async fn counts(invocation: &Invocation, queues: &[String]) -> Done {
    let client = invocation.client().await?;
    let pauses = client.pauses().await?;
    let restored = client.restored_counts().await?;
    let mut all = serde_json::Map::new();
    let (mut table, mut code) = (Vec::new(), ExitCode::SUCCESS);
    for (queue, counts) in queues.iter().zip(client.counts_many(queues).await?) {
        table.push(shown(queue));
        let (lines, mut fields) = match counts {
            Ok(counts) => counts_told(&counts, restored.get(queue).copied().unwrap_or(0)),
            Err(wrong) => {
                code = ExitCode::from(1);
                wrong_counts_told(&wrong)
            }
        };
        table.extend(lines);
        let covering = || pauses.iter().filter(|pause| pause.covers(queue));
        table.extend(covering().map(|pause| format!("  {}", pause::pause_text(pause))));
        fields["paused"] = covering().map(pause::pause_json).collect();
        all.insert(queue.clone(), fields);
    }
    invocation.say(&table.join("\n"), &Value::Object(all))?;
    Ok(code)
}

/// In JSON, `total` is always the sum of the counts, because scripts compare them.
fn counts_told(counts: &QueueCounts, restored: i64) -> (Vec<String>, Value) {
    let named = counts.named().into_iter().map(|(name, n)| (name.to_owned(), json!(n)));
    let mut fields: serde_json::Map<_, _> = named.collect();
    fields.insert("total".to_owned(), json!(counts.total()));
    let enqueued = counts.total() - restored;
    fields.insert("restored".to_owned(), json!(restored));
    fields.insert("enqueued".to_owned(), json!(enqueued));
    let shown =
        counts.named().into_iter().chain([("restored", -restored)]).filter(|(_, n)| *n != 0);
    let mut lines: Vec<_> = shown.map(|(name, n)| format!("  {name:<17} {n:>12}")).collect();
    if let Some(line) = lines.last_mut().filter(|_| restored != 0 && is_terminal()) {
        line.push_str("  (retried after pruning, so counted twice above)");
    }
    lines.push(format!("  {:<17} {enqueued:>12}", "total"));
    (lines, Value::Object(fields))
}

/// Like [`counts_told`] for counts of which some are below zero. These and the total are `null` in
/// JSON, and `wrong` has the reason.
fn wrong_counts_told(counts: &WrongCounts) -> (Vec<String>, Value) {
    let named = counts.named().into_iter().map(|(name, n)| (name.to_owned(), json!(n.ok())));
    let mut fields: serde_json::Map<_, _> = named.collect();
    fields.extend(["total", "restored", "enqueued"].map(|name| (name.to_owned(), Value::Null)));
    fields.insert("wrong".to_owned(), json!(suggest::in_text(&counts.to_string())));
    let shown = counts.named().into_iter().filter(|(_, n)| *n != Ok(0));
    let mut lines: Vec<_> = shown
        .map(|(name, n)| match n {
            Ok(n) => format!("  {name:<17} {n:>12}"),
            Err(BelowZero(_)) => format!("  {name:<17} {:>12}", "invalid"),
        })
        .collect();
    lines.push(suggest::in_text(&format!("  {counts}")));
    (lines, Value::Object(fields))
}

async fn rotate(invocation: &Invocation, ring: Ring) -> Done {
    let (text, value, code) = match invocation.client().await?.rotate(ring).await? {
        RotateOutcome::Rotated { sealed, opened } => (
            format!("Sealed {sealed} of the {ring} ring, opened {opened}."),
            json!({
                "sealed_slot": sealed.slot.0,
                "opened_slot": opened.slot.0,
                "generation": opened.generation.0,
            }),
            0,
        ),
        RotateOutcome::AlreadyRotated { current } => (
            format!("{current} is already open."),
            json!({ "current_slot": current.slot.0 }),
            NOT_ALLOWED,
        ),
        RotateOutcome::RingFull { current } => (
            format!("The {ring} ring is full: prune first. {current} stays open."),
            json!({ "current_slot": current.slot.0, "full": true }),
            NOT_ALLOWED,
        ),
    };
    invocation.say(&text, &value)?;
    Ok(ExitCode::from(code))
}
