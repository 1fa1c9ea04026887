//! Plays the directed histories, and checks that they reach every writing step, stored function and table, and every outcome of those.

use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};
use std::thread;

use awa::tokio_postgres::Client;
use awa_model_tests::history::random::{as_text, directed_histories};
use awa_model_tests::samples;
use awa_sim::OnPostgres;

use super::*;

/// The names and texts of the steps that were sent.
static SENT: Mutex<BTreeSet<(&str, Arc<str>)>> = Mutex::new(BTreeSet::new());

/// The URL of the database that reports what it does.
static PROBED: Mutex<String> = Mutex::new(String::new());

/// A driver, or one of its own connections, that fills [`SENT`].
struct Recording<T>(T);

impl Driver for Recording<Sessions> {
    fn acquire(&self, need: Need) -> BoxFuture<'_, Result<Box<dyn Connection + '_>, Error>> {
        Driver::acquire(&self.0, need)
    }

    fn connect(&self, within: Duration) -> BoxFuture<'_, Result<Box<dyn Connection>, Error>> {
        Box::pin(
            async move { Ok(Box::new(Recording(Driver::connect(&self.0, within).await?)) as _) },
        )
    }
}

impl Connection for Recording<Box<dyn Connection>> {
    fn flush<'a>(&'a mut self, flush: Flush<'a>) -> BoxFuture<'a, Result<Flushed, Error>> {
        let sent = flush.steps().iter().map(|step| (step.name(), flush.sql().render(step).sql));
        SENT.lock().unwrap().extend(sent);
        self.0.flush(flush)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.0.query(text)
    }

    fn era(&self) -> Option<awa::engine::Era> {
        self.0.era()
    }

    fn discard(&mut self) {
        self.0.discard();
    }
}

async fn connect(url: &str) -> Client {
    Connector::from_text(url).unwrap().connect().await.unwrap().into_client()
}

async fn probed_driver(url: String) -> Recording<Sessions> {
    connect(&url).await.batch_execute(include_str!("probes.sql")).await.unwrap();
    PROBED.lock().unwrap().clone_from(&url);
    Recording(sessions(&url, false))
}

/// The writes, columns and outcomes that the probes have not reported.
#[tokio::main(flavor = "current_thread")]
async fn missed_by_probes() -> BTreeSet<String> {
    let (url, sent) = (PROBED.lock().unwrap().clone(), SENT.lock().unwrap().clone());
    let (names, texts): (Vec<_>, Vec<_>) = sent.iter().map(|(name, text)| (*name, &**text)).unzip();
    let rows = connect(&url).await.query(include_str!("missed.sql"), &[&names, &texts]).await;
    rows.unwrap().iter().map(|row| row.get(0)).collect()
}

/// Plays the directed histories, and returns the functions and tables that they have not reached.
fn play(suite: &Conformance) -> (OnPostgres, BTreeSet<String>) {
    let mut postgres = suite.on_postgres();
    for ops in directed_histories() {
        let (used, played) = conform(Mutation::None, postgres, &ops);
        played.unwrap_or_else(|wrong| panic!("{wrong}\n{}", as_text(&ops)));
        postgres = used;
    }
    let unreached = postgres.unreached();
    (postgres, unreached)
}

/// A `*` in the pattern stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let Some(name) = name.strip_prefix(start) else { return false };
    (0..=name.len()).any(|skipped| matches(rest, &name[skipped..]))
}

/// With prepared statements, with the cached functions and with chains, each on its own server.
#[test]
#[ignore = "slow tier"]
fn postgres_does_what_the_world_does() {
    let (_probed_server, unused, unused_behind_pooler, unused_in_chains) = thread::scope(|scope| {
        let pooled = scope.spawn(|| play(&tokio_postgres(true)).1);
        let chained = scope.spawn(|| play(&sqlx_without_a_cache()).1);
        let (probed, unused) = play(&Conformance::new(probed_driver));
        (probed, unused, pooled.join().unwrap(), chained.join().unwrap())
    });
    let mut unreached = &unused & &unused_in_chains;
    // Which chains a pipelining session sends depends on the machine's speed.
    unreached.retain(|name| name.starts_with("chained_") || unused_behind_pooler.contains(name));
    // A function that was never called is listed once. The cached functions repeat the statements of steps.
    let is_called =
        |name: &String| name.split_once(':').is_some_and(|(of, _)| !unused.contains(of));
    unreached.extend(missed_by_probes().into_iter().filter(is_called));
    let sent = BTreeSet::from_iter(SENT.lock().unwrap().iter().map(|(name, _)| *name));
    let steps = samples::one_of_each().unwrap();
    let unsent = steps.iter().filter(|step| !step.is_read() && !sent.contains(step.name()));
    unreached.extend(unsent.map(|step| step.name().to_owned()));

    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/conformance/unreached.txt");
    let (text, mut listed) = (std::fs::read_to_string(path).unwrap(), Vec::new());
    for paragraph in text.split_terminator("\n\n") {
        assert!(paragraph.starts_with("# "), "no reason is given for {paragraph}");
        let names = paragraph.lines().filter(|line| !line.starts_with('#'));
        listed.extend(names.flat_map(str::split_whitespace));
    }
    let missing = unreached.iter().filter(|name| !listed.iter().any(|it| matches(it, name)));
    let stale = listed.iter().filter(|it| !unreached.iter().any(|name| matches(it, name)));
    let (missing, stale) = (Vec::from_iter(missing), Vec::from_iter(stale));
    assert!(
        missing.is_empty() && stale.is_empty(),
        "no history reaches {missing:?}: add a directed episode, or give a reason in {path}\nstale entries: {stale:?}"
    );
}
