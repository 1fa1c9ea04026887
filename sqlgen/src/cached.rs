//! The statements that also exist as PL/pgSQL functions, whose plans the server caches. Connections
//! that cannot prepare statements call these functions instead. All connections call the [`STANDALONE`] functions.
//!
//! `migrations/sql/cached.sql` defines them, and is generated from the same `.sql` files.

mod functions;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod generate;

use std::sync::Arc;

use awa_core::{SchemaName, Slot};

use crate::template::{Template, fence_class, quoted, quoted_literal, template};
use functions::{CHAINED, FUNCTIONS, HANDWRITTEN, STANDALONE};

/// The last column of an enqueue.
const OWN_XID: &str = "pg_catalog.xid8send(pg_catalog.pg_current_xact_id()) as xid";

/// A function that executes the statement in `template`.
#[derive(Debug)]
pub(crate) struct Function {
    template: Template,
    name: &'static str,
    /// Empty if the result is discarded.
    pub(crate) column_names: Arc<[&'static str]>,
    /// Whether the statement can name one slot's tables. The slot is then the last argument, or
    /// NULL for all slots.
    pub(crate) per_slot: bool,
    /// Whether the last argument is the installation's class of advisory locks.
    locks: bool,
    pub(crate) inlining: Inlining,
}

/// Whether a function's arguments may be sent as literals. The server logs the text of a failed statement, so a job's data may not.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Inlining {
    Never,
    /// Only if its arrays of text, which name groups and ordering keys, are empty.
    WithoutNames,
    Always,
}

fn function(template: Template, name: &'static str) -> Function {
    let column_names = template.columns().iter().map(|column| column.name).collect();
    Function {
        template,
        name,
        column_names,
        per_slot: false,
        locks: false,
        inlining: Inlining::Never,
    }
}

pub(crate) fn is_standalone(file: &str) -> bool {
    STANDALONE.iter().any(|function| function.template.name == file)
}

/// The function that a chain calls for this part of `file`.
pub(crate) fn link(file: &str, part: &str) -> Option<&'static Function> {
    of_file(file).find(|function| function.template.part == part)
}

/// The functions for all parts of `file`.
pub(crate) fn of_file(file: &str) -> impl Iterator<Item = &'static Function> {
    let all = [&*CHAINED, &*FUNCTIONS, &*STANDALONE, &*HANDWRITTEN].into_iter().flatten();
    all.filter(move |function| function.template.name == file)
}

/// The call that replaces the statement in `file`, if there is one.
pub(crate) fn call(schema: &SchemaName, file: &str, slot: Option<Slot>) -> Option<String> {
    let function =
        FUNCTIONS.iter().chain(&*STANDALONE).find(|function| function.template.name == file)?;
    let mut arguments: Vec<_> = (1..=function.arity()).map(|n| format!("${n}")).collect();
    if function.per_slot {
        arguments.push(slot.map_or_else(|| "null".to_owned(), |slot| slot.0.to_string()));
    }
    let call = function.call(schema, arguments);
    Some(match file {
        // A single value is cheaper to return than a row.
        "EnqueueReadyOne" => format!("select {call} as job_id, {OWN_XID}"),
        _ => format!("select * from {call}{}", function.guard()),
    })
}

/// The signatures of the functions that replace prepared statements, as a list of SQL literals.
pub(crate) fn signatures(schema: &SchemaName) -> String {
    literals(schema, FUNCTIONS.iter())
}

/// Likewise, of the functions that chains need.
pub(crate) fn chain_signatures(schema: &SchemaName) -> String {
    literals(schema, FUNCTIONS.iter().chain(&*CHAINED))
}

fn literals(schema: &SchemaName, functions: impl Iterator<Item = &'static Function>) -> String {
    let schema = quoted(schema.as_str());
    let literal =
        |function: &Function| quoted_literal(&format!("{schema}.{}", function.signature()));
    functions.map(literal).collect::<Vec<_>>().join(", ")
}

impl Function {
    fn per_slot(self) -> Self {
        Self { per_slot: true, ..self }
    }

    fn locking(self) -> Self {
        Self { locks: true, ..self }
    }

    fn inlinable(self) -> Self {
        Self { inlining: Inlining::Always, ..self }
    }

    fn inlinable_without_names(self) -> Self {
        Self { inlining: Inlining::WithoutNames, ..self }
    }

    /// The number of the statement's parameters.
    fn arity(&self) -> usize {
        self.template.parameters().len()
    }

    fn signature(&self) -> String {
        let mut types = Vec::from_iter(self.template.parameters().iter().map(|field| field.ty));
        if self.per_slot || self.locks {
            types.push("int");
        }
        format!("{}({})", self.name, types.join(", "))
    }

    /// Calls the function with the statement's arguments, followed by the slot if it takes one.
    pub(crate) fn call(&self, schema: &SchemaName, mut arguments: Vec<String>) -> String {
        arguments.extend(self.locks.then(|| fence_class(schema).to_string()));
        format!("{}.{}({})", quoted(schema.as_str()), self.name, arguments.join(", "))
    }

    /// The WHERE clause of a call. A function that closes receipts runs only while this transaction holds their fences.
    fn guard(&self) -> String {
        if !matches!(self.template.name, "CompleteCompact" | "CompleteCompactOne" | "CloseAttempts")
        {
            return String::new();
        }
        format!(" where {}", template!("leaf/is_fenced").spell_alone(&[]).trim_end())
    }
}
