//! Plays many histories, and checks that they reach every writing step, stored function and table, and every outcome of those.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::{Arc, Mutex};

use awa::tokio_postgres::Client;
use awa_model_tests::history::Op;
use awa_model_tests::history::random::{
    Clock, as_text, directed_histories, history, mixed_history,
};
use awa_model_tests::{random_tests, samples};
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

/// A search for new seeds neither repeats the directed histories nor checks what it has reached.
fn is_default_sample() -> bool {
    let variables = ["AWA_TEST_SEED", "AWA_TEST_CASES", "AWA_TEST_SECONDS"];
    variables.iter().all(|name| std::env::var_os(name).is_none())
}

/// Plays the directed histories, and so many random ones of each kind.
fn play(suite: &Conformance, plain: u32, mixed: u32) -> OnPostgres {
    let postgres = RefCell::new(None);
    let play = |ops: Vec<Op>| {
        let open = postgres.take().unwrap_or_else(|| suite.on_postgres());
        let (used, played) = conform(Mutation::None, open, &ops);
        postgres.replace(Some(used));
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
    };
    for ops in directed_histories().into_iter().filter(|_| is_default_sample()) {
        play(ops).unwrap_or_else(|why| panic!("{why}"));
    }
    random_tests::run(plain, REGRESSIONS, &history(Clock::Goes, 10..=40), play);
    random_tests::try_run(mixed, None, &mixed_history(5), play)
        .unwrap_or_else(|why| panic!("{why}"));
    postgres.take().unwrap()
}

/// A `*` in the pattern stands for any text.
fn matches(pattern: &str, name: &str) -> bool {
    let Some((start, rest)) = pattern.split_once('*') else { return pattern == name };
    let Some(name) = name.strip_prefix(start) else { return false };
    (0..=name.len()).any(|skipped| matches(rest, &name[skipped..]))
}

pub(super) fn check() {
    let mut direct = play(&Conformance::new(probed_driver), 40, 50);
    let mut pooled = play(&tokio_postgres(true), 6, 4);
    let mut chained = play(&sqlx_without_a_cache(), 2, 2);
    if !is_default_sample() {
        return;
    }
    let unused = direct.unreached();
    let unused_behind_pooler = pooled.unreached();
    let mut unreached = &unused & &chained.unreached();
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
