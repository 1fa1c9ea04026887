//! Renders each [`Step`] as one hand-written SQL statement: `sql/<feature>/<StepName>.sql`.
//!
//! No decisions are made here. The header of a `.sql` file declares the step's parameters and result
//! columns, as `src/declaration.rs` describes. Rules that several statements share are written once,
//! in `sql/leaf/`, and named in braces: `{is_carried}`.

mod cached;
mod chain;
mod copies;
mod databases;
mod declaration;
mod doctor;
mod encode;
mod hold;
pub mod names;
mod params;
mod pooler;
mod read;
mod registry;
mod render;
mod row;
mod sequences;
mod session;
mod single;
mod standalone;
mod template;

use std::sync::Arc;

use awa_core::ops::PrunePlan;
use awa_core::{SchemaName, Step};
#[doc(hidden)]
pub use chain::{Chain, Record};
pub use doctor::{Inspection, Look, Mend, Remedy, Survey};
pub use encode::Values;
pub use read::read;
pub use registry::{TABLES, Table};
pub use row::{Answer, Misshapen, Row, Timestamptz};
#[doc(hidden)]
pub use single::Single;

/// One statement to send.
#[derive(Debug)]
pub struct Statement {
    /// The text, with the schema and, for a step that names a slot, its child tables filled in.
    pub sql: Arc<str>,
    /// The way to send it.
    pub mode: Mode,
}

impl Statement {
    /// Several statements in one text, without parameters and without an answer.
    #[must_use]
    pub fn script(text: impl Into<Arc<str>>) -> Self {
        Self { sql: text.into(), mode: Mode::Script }
    }

    /// A question without parameters.
    #[must_use]
    pub fn question(text: &str) -> Self {
        Self { sql: text.into(), mode: Mode::PlanAndBind(Values::default()) }
    }

    /// Whether it is one statement with parameters.
    #[must_use]
    pub const fn is_bound(&self) -> bool {
        match self.mode {
            Mode::Bind(_) | Mode::PlanAndBind(_) => true,
            Mode::Script | Mode::CopyIn(_) => false,
        }
    }
}

/// How a statement goes over the wire.
#[derive(Debug)]
pub enum Mode {
    /// Prepared once a connection, then bound to these parameters.
    Bind(Values),
    /// Planned each time: a plan made while a table was empty would scan a full one.
    PlanAndBind(Values),
    /// Several statements without parameters and without an answer, by the simple protocol.
    Script,
    /// COPY FROM STDIN in binary format with this data.
    CopyIn(bytes::Bytes),
}

/// The statements of one installation.
#[derive(Debug, Clone)]
pub struct Sql {
    texts: Arc<render::Texts>,
    /// The texts for [`Sql::through_functions`].
    calls: Arc<render::Texts>,
}

impl Sql {
    /// Statements for the installation in `schema`.
    #[must_use]
    pub fn new(schema: SchemaName) -> Self {
        let calls = Arc::new(render::Texts::new(schema.clone(), true));
        Self { texts: Arc::new(render::Texts::new(schema, false)), calls }
    }

    /// The statements for a connection that cannot prepare them. The most frequent steps are
    /// rendered as calls of functions, whose plans the server caches.
    #[must_use]
    pub fn through_functions(&self) -> Self {
        Self { texts: Arc::clone(&self.calls), calls: Arc::clone(&self.calls) }
    }

    /// The schema.
    #[must_use]
    pub fn schema(&self) -> &SchemaName {
        &self.texts.schema
    }

    /// The statement for `step`. Total: every step has one.
    #[must_use]
    pub fn render(&self, step: &Step) -> Statement {
        render::render(&self.texts, step)
    }

    /// The names and types of the columns that are declared for a statement that `self` has rendered.
    #[doc(hidden)]
    #[must_use]
    pub fn columns(&self, statement: &Statement) -> Option<Vec<(&'static str, &'static str)>> {
        let columns = self.texts.template(statement)?.columns();
        Some(columns.iter().map(|column| (column.name, column.ty)).collect())
    }
}

/// Renders the [preparation](PrunePlan::preparation) and the [steps](PrunePlan::steps) of a plan for reading: each step as a comment that gives
/// its arguments, followed by the statement that is sent for it.
#[must_use]
pub fn render_plan(plan: &PrunePlan, schema: &SchemaName) -> String {
    let sql = Sql::new(schema.clone());
    let render = |step: &Step| {
        format!("-- {step}\n{};\n", sql.render(step).sql.trim().trim_end_matches(';'))
    };
    plan.preparation().iter().chain(&plan.steps()).map(render).collect::<Vec<_>>().join("\n")
}
