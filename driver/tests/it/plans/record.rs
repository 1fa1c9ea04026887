//! Runs every flow with early and late plans, forced ones and those of the server's choice.

use std::fmt;
use std::sync::LazyLock;

use awa_driver::Statements;

use super::flows::{Flows, plan, plan_claims, work};
use super::ground::Ground;
use super::plan::Executed;
use super::watched::{Seen, Watched};

/// The tables' contents while statements ran.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Rows {
    /// Freshly truncated ring children, with only the flows' own rows.
    Few,
    /// A million jobs waiting and a million in history; a tenth of that in the default tier.
    Millions,
}

/// The tables' contents when the plans were made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Planned {
    /// Nothing: freshly truncated ring children, never analysed.
    Empty,
    /// The current contents, on a connection that had planned on empty tables: truncating a child made it plan again.
    Again,
    /// The current contents, on a new connection.
    Full,
    /// Nothing, and `ANALYZE` had recorded that.
    AnalysedEmpty,
    /// The current contents, which `ANALYZE` had sampled.
    AnalysedFull,
}

impl Planned {
    pub(crate) fn is_analysed(self) -> bool {
        matches!(self, Self::AnalysedEmpty | Self::AnalysedFull)
    }
}

/// The way in which the server gets a plan.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Mode {
    /// Named statements and forced generic plans.
    Forced,
    /// Named statements that were run often enough for the server to choose.
    Auto,
    /// Unnamed statements, as behind a transaction pooler: planned anew each time, for the parameters.
    Unnamed,
}

impl Mode {
    const ALL: [Self; 3] = [Self::Forced, Self::Auto, Self::Unnamed];

    async fn open(self, on: &Ground) -> Watched {
        let (statements, settings) = match self {
            Self::Forced => (Statements::Named, "set plan_cache_mode = force_generic_plan"),
            Self::Auto => (Statements::Named, ""),
            Self::Unnamed => (Statements::Unnamed, ""),
        };
        Watched::open(on.url, &on.sql, &on.plain, statements, settings).await
    }

    /// Runs of a statement until its plan stays the same: PostgreSQL makes five plans for given
    /// parameters before it considers a generic one.
    fn warm_up(self) -> usize {
        match self {
            Self::Forced | Self::Unnamed => 1,
            Self::Auto => 6,
        }
    }
}

/// The conditions under which a flow was run.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Conditions {
    pub(crate) rows: Rows,
    pub(crate) planned: Planned,
    pub(crate) mode: Mode,
}

impl fmt::Display for Conditions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { rows, planned, mode } = self;
        write!(f, "{rows:?} rows, planned on {planned:?}, {mode:?}")
    }
}

/// All recorded flows.
pub(crate) struct Record {
    pub(crate) at: Vec<(Conditions, Flows)>,
    /// Number of claims that a connection still planned after the tables had grown by millions.
    pub(crate) claims_planned: usize,
}

/// A statement that was run, with its conditions and its flow.
#[derive(Clone, Copy)]
pub(crate) struct Run<'a> {
    pub(crate) under: Conditions,
    pub(crate) flow: &'static str,
    pub(crate) statement: &'a Executed,
}

impl fmt::Display for Run<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}, {} ({})", self.flow, self.statement.step, self.under)
    }
}

impl Record {
    /// The record of the calling test's tier, which is made once. Rust names a test's thread after it.
    pub(crate) fn get() -> &'static Self {
        fn made(jobs: i64) -> Record {
            let runtime = tokio::runtime::Builder::new_multi_thread().enable_all().build();
            runtime.unwrap().block_on(record(jobs))
        }
        static SMALL: LazyLock<Record> = LazyLock::new(|| made(100_000));
        static LARGE: LazyLock<Record> = LazyLock::new(|| made(1_000_000));
        let is_slow = std::thread::current().name().is_some_and(|test| test.contains("::slow::"));
        if is_slow { &LARGE } else { &SMALL }
    }

    /// Every statement of every flow.
    pub(crate) fn runs(&'static self) -> impl Iterator<Item = Run<'static>> {
        self.flows().flat_map(|(under, flow, seen)| {
            seen.executed.iter().map(move |statement| Run { under, flow, statement })
        })
    }

    /// Every flow.
    pub(crate) fn flows(
        &'static self,
    ) -> impl Iterator<Item = (Conditions, &'static str, &'static Seen)> {
        self.at.iter().flat_map(|(at, flows)| flows.iter().map(|(flow, seen)| (*at, *flow, seen)))
    }
}

async fn record(jobs: i64) -> Record {
    let mut on = Ground::new().await;
    let mut at = Vec::new();
    let mut kept = Vec::new();
    for mode in Mode::ALL {
        let mut session = mode.open(&on).await;
        for _ in 0..mode.warm_up() {
            plan(&on, &mut session).await;
        }
        on.truncate_all().await;
        plan(&on, &mut session).await;
        let under = Conditions { rows: Rows::Few, planned: Planned::Empty, mode };
        at.push((under, work(&on, &mut session).await));
        if mode != Mode::Unnamed {
            kept.push((mode, session));
        }
    }
    on.truncate_all().await;
    for (_, session) in &mut kept {
        plan(&on, session).await;
    }
    on.fill(jobs).await;
    let mut claims_planned = 0;
    for planned in [Planned::Empty, Planned::Again] {
        for (mode, session) in &mut kept {
            if (planned, *mode) == (Planned::Again, Mode::Auto) {
                claims_planned = plan_claims(&on, session, 64).await;
            }
            let under = Conditions { rows: Rows::Millions, planned, mode: *mode };
            at.push((under, work(&on, session).await));
        }
        on.truncate_an_empty_slot().await;
    }
    for mode in Mode::ALL {
        let mut session = mode.open(&on).await;
        for _ in 0..mode.warm_up() {
            plan(&on, &mut session).await;
        }
        let under = Conditions { rows: Rows::Millions, planned: Planned::Full, mode };
        at.push((under, work(&on, &mut session).await));
    }
    on.analyze().await;
    at.push(after_analyze(&mut on, Planned::AnalysedFull).await);
    drop(kept);
    // Few jobs are enough to tell a scan from a probe. The columns keep the statistics of the full tables.
    on.reset().await;
    at.push(after_analyze(&mut on, Planned::AnalysedEmpty).await);
    Record { at, claims_planned }
}

/// Runs the flows on a new connection with default settings.
async fn after_analyze(on: &mut Ground, planned: Planned) -> (Conditions, Flows) {
    let mode = Mode::Auto;
    let mut session = mode.open(on).await;
    for _ in 0..mode.warm_up() {
        plan(on, &mut session).await;
    }
    if planned == Planned::AnalysedEmpty {
        on.truncate_all().await;
        on.analyze().await;
        plan(on, &mut session).await;
        on.fill(40_000).await;
    }
    (Conditions { rows: Rows::Millions, planned, mode }, work(on, &mut session).await)
}
