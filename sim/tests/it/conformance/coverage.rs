//! Plays many random histories, and checks that they reach every writing step, stored function and table.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::sync::Mutex;

use awa_model_tests::history::Op;
use awa_model_tests::history::random::{Clock, as_text, history, mixed_history};
use awa_model_tests::{random_tests, samples};

use super::*;

/// The names of the steps that were sent.
static SENT: Mutex<BTreeSet<&str>> = Mutex::new(BTreeSet::new());

/// These meet conditions that a sample of random histories can miss.
const RARE: [&str; 3] = [
    "maintain dead_letters=true retention_s=150; maintain dead_letters=true as_v057=true; \
    maintain dead_letters=true only_raises=true; maintain dead_letters=true; \
    maintain dead_letters=true retention_s=150 as_v057=true; maintain only_raises=true; maintain",
    "beat 1; fill jobs=3; work; progress 1 of all; record kind=Step suspends=false; fail all; rewind fresh=true; \
    limit running=2; poll-limited; advance 200s; rescue silent; rescue silent",
    "beat 1; fill jobs=3; work; request cancel any 0; advance 200s; force cancels",
];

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
        SENT.lock().unwrap().extend(flush.steps().iter().map(|step| step.name()));
        self.0.flush(flush)
    }

    fn query<'a>(&'a mut self, text: &'a str) -> BoxFuture<'a, Result<Vec<TextRow>, ClientError>> {
        self.0.query(text)
    }

    fn discard(&mut self) {
        self.0.discard();
    }
}

/// Plays so many histories of each kind, and returns the functions and tables that they missed.
fn play(behind_pooler: bool, plain: u32, mixed: u32) -> BTreeSet<String> {
    let suite =
        Conformance::new(move |url| async move { Recording(sessions(&url, behind_pooler)) });
    let postgres = RefCell::new(None);
    let play = |ops: Vec<Op>| {
        let open = postgres.take().unwrap_or_else(|| suite.on_postgres());
        let (used, played) = conform(Mutation::None, open, &ops);
        postgres.replace(Some(used));
        played.map_err(|wrong| format!("{wrong}\n{}", as_text(&ops)))
    };
    for rare in RARE {
        play(rare.split("; ").map(|op| op.parse().unwrap()).collect()).unwrap();
    }
    random_tests::run(plain, REGRESSIONS, &history(Clock::Goes, 10..=40), play);
    random_tests::try_run(mixed, None, &mixed_history(5), play)
        .unwrap_or_else(|why| panic!("{why}"));
    postgres.take().unwrap().unreached()
}

pub(super) fn check() {
    let mut unreached = &play(false, 40, 50) & &play(true, 6, 4);
    // The list describes the default sample.
    if ["AWA_TEST_SEED", "AWA_TEST_CASES", "AWA_TEST_SECONDS"]
        .iter()
        .any(|name| std::env::var_os(name).is_some())
    {
        return;
    }
    let (steps, sent) = (samples::one_of_each().unwrap(), SENT.lock().unwrap());
    let unsent = steps.iter().filter(|step| !step.is_read() && !sent.contains(step.name()));
    unreached.extend(unsent.map(|step| step.name().to_owned()));
    let mut listed = BTreeSet::new();
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/it/conformance/unreached.txt");
    for paragraph in std::fs::read_to_string(path).unwrap().split_terminator("\n\n") {
        assert!(paragraph.starts_with("# "), "no reason is given for {paragraph}");
        let names = paragraph.lines().filter(|line| !line.starts_with('#'));
        listed.extend(names.flat_map(str::split_whitespace).map(str::to_owned));
    }
    let (missing, stale) = (&unreached - &listed, &listed - &unreached);
    assert!(
        missing.is_empty() && stale.is_empty(),
        "no history reaches {missing:?}: extend the histories, or give a reason in {path}\nstale entries: {stale:?}"
    );
}
