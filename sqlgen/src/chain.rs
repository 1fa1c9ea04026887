//! Renders several steps as one statement, for clients that cannot pipeline (docs/internals/drivers.md).

mod literal;
mod record;

use std::sync::LazyLock;

use awa_core::{SchemaName, Slot, Step};

use crate::cached::{self, Function, Inlining};
use crate::template::template;
use crate::{Answer, Misshapen, Mode, Row, Sql, Statement, Values};
use literal::{has_texts, literal};
pub use record::Record;

static IS_ALONE: LazyLock<String> = LazyLock::new(|| template!("session/IsAlone").spell_alone(&[]));

/// Calls of the functions that execute some statements.
#[derive(Debug)]
pub struct Chain<'a> {
    schema: &'a SchemaName,
    links: Vec<Link<'a>>,
}

#[derive(Debug)]
struct Link<'a> {
    function: &'static Function,
    values: &'a Values,
    slot: Option<Slot>,
}

impl Link<'_> {
    fn is_inlinable(&self) -> bool {
        match self.function.inlining {
            Inlining::Never => false,
            Inlining::WithoutNames => !self.values.iter().any(|(ty, value)| has_texts(ty, value)),
            Inlining::Always => true,
        }
    }
}

impl Sql {
    /// Adds the column `is_alone`, which is false inside a transaction block, and sometimes behind a pooler.
    #[doc(hidden)]
    #[must_use]
    pub fn reporting_alone(statement: Statement) -> Statement {
        static REPORT: LazyLock<String> = LazyLock::new(|| {
            template!("session/ReportAlone").spell_alone(&[("is_alone", &*IS_ALONE)])
        });
        Statement { sql: REPORT.replacen("{statement}", &statement.sql, 1).into(), ..statement }
    }

    /// A simple query that returns whether a transaction block is open.
    #[doc(hidden)]
    #[must_use]
    pub const fn is_in_transaction() -> &'static str {
        include_str!("../sql/session/IsInTransaction.sql")
    }

    /// Returns the isolation level of a chain that is sent without BEGIN.
    #[doc(hidden)]
    #[must_use]
    pub const fn default_isolation() -> &'static str {
        include_str!("../sql/session/DefaultIsolation.sql")
    }

    /// Whether the steps are worth rendering for [`Sql::chain`].
    #[doc(hidden)]
    #[must_use]
    pub fn can_chain(steps: &[Step]) -> bool {
        let has_function = |step: &Step| cached::of_file(step.name()).next().is_some();
        !steps.is_empty() && steps.iter().all(has_function) && !Step::lack_a_fence(steps)
    }

    /// Chains statements that `self` has rendered. `None` if one of them has no function.
    #[doc(hidden)]
    #[must_use]
    pub fn chain<'a>(&'a self, statements: &'a [Statement]) -> Option<Chain<'a>> {
        let link = |statement: &'a Statement| match &statement.mode {
            Mode::Bind(values) | Mode::PlanAndBind(values) => {
                let (function, slot) = self.texts.link(statement)?;
                Some(Link { function, values, slot })
            }
            Mode::Script | Mode::CopyIn(_) => None,
        };
        let links = statements.iter().map(link).collect::<Option<_>>()?;
        Some(Chain { schema: self.schema(), links })
    }
}

impl Chain<'_> {
    /// The chain with bound parameters. With `needs_writable`, it fails on a read-only server.
    #[must_use]
    pub fn statement(&self, needs_writable: bool) -> Statement {
        let mut values = Values::default();
        let mut rows = Vec::with_capacity(self.links.len() + 1);
        for link in &self.links {
            let first = values.len() + 1;
            values = values.followed_by(link.values);
            if link.function.per_slot {
                values = values.one(link.slot.map(|slot| slot.0));
            }
            let arguments = (first..=values.len()).map(|n| format!("${n}")).collect();
            rows.push(self.row(link.function, arguments));
        }
        let check = cached::link("CheckWritable", "").filter(|_| needs_writable);
        rows.extend(check.map(|check| self.row(check, Vec::new())));
        Statement { sql: select("step.records", &rows).into(), mode: Mode::Bind(values) }
    }

    /// The chain with literals, for a simple query in a transaction of the engine. `None` if an argument must be bound.
    #[must_use]
    pub fn inlined(&self) -> Option<String> {
        if !self.links.iter().all(Link::is_inlinable) {
            return None;
        }
        let row = |link: &Link<'_>| {
            let slot = Values::default().one(link.slot.map(|slot| slot.0));
            let values = link.values.iter().chain(slot.iter().filter(|_| link.function.per_slot));
            let arguments = values.map(|(ty, value)| literal(ty, value)).collect::<Option<_>>()?;
            Some(self.row(link.function, arguments))
        };
        let rows: Vec<_> = self.links.iter().map(row).collect::<Option<_>>()?;
        // The text of a bytea depends on the session's settings.
        Some(select("pg_catalog.encode(step.records, 'hex')", &rows))
    }

    /// Makes a [`Chain::statement`] return no row inside a transaction block, and sometimes behind a pooler.
    #[must_use]
    pub fn only_alone(statement: Statement) -> Statement {
        Statement { sql: format!("{}   and {}", statement.sql, *IS_ALONE).into(), ..statement }
    }

    /// Turns the rows of [`Chain::statement`] into an answer for each statement.
    ///
    /// # Errors
    /// The rows don't fit the chain.
    pub fn read(&self, rows: &[impl Row]) -> Result<Vec<Answer<Record>>, Misshapen> {
        self.answers(rows.iter().map(|row| Ok(row.at::<Option<Vec<u8>>>(0)?.unwrap_or_default())))
    }

    /// Likewise for [`Chain::inlined`], given the only column of each row.
    ///
    /// # Errors
    /// The rows don't fit the chain.
    pub fn read_text<'t>(
        &self,
        rows: impl Iterator<Item = Option<&'t str>>,
    ) -> Result<Vec<Answer<Record>>, Misshapen> {
        self.answers(rows.map(|text| record::from_hex(text.unwrap_or_default())))
    }

    fn answers(
        &self,
        rows: impl Iterator<Item = Result<Vec<u8>, Misshapen>>,
    ) -> Result<Vec<Answer<Record>>, Misshapen> {
        let mut rows = rows.skip(1);
        let answer = |link: &Link<'_>| {
            let bytes = rows.next().ok_or_else(|| Misshapen::new("too few rows for a chain"))??;
            Record::all(&bytes.into(), &link.function.column_names).map(Answer::Rows)
        };
        self.links.iter().map(answer).collect()
    }

    fn row(&self, function: &Function, arguments: Vec<String>) -> String {
        static LINK: LazyLock<String> =
            LazyLock::new(|| template!("session/ChainLink").spell_alone(&[]));
        LINK.trim_end().replacen("{call}", &function.call(self.schema, arguments), 1)
    }
}

fn select(records: &str, rows: &[String]) -> String {
    static CHAIN: LazyLock<String> = LazyLock::new(|| template!("session/Chain").spell_alone(&[]));
    CHAIN.replacen("{records}", records, 1).replacen("{links}", &rows.join(",\n"), 1)
}
