//! The statements that also exist as PL/pgSQL functions, whose plans the server caches. Connections
//! that cannot prepare statements call these functions instead. All connections call the [`STANDALONE`] functions.
//!
//! `migrations/sql/cached.sql` defines them, and is generated from the same `.sql` files.

mod functions;
#[cfg(test)]
#[allow(clippy::unwrap_used, clippy::panic)]
mod generate;

use awa_core::{SchemaName, Slot};

use crate::template::{fence_class, quoted, quoted_literal, template};
use functions::{CHAINED, FUNCTIONS, HANDWRITTEN, STANDALONE};

/// A function that executes the statement in `file`.
#[derive(Debug)]
pub(crate) struct Function {
    file: &'static str,
    /// The variant, if the file has several.
    part: &'static str,
    name: &'static str,
    /// The types of the statement's parameters.
    parameters: &'static str,
    /// The names and types of the result's columns. Empty if the result is discarded.
    columns: &'static str,
    /// Whether the statement can name one slot's tables. The slot is then the last argument, or
    /// NULL for all slots.
    pub(crate) per_slot: bool,
    /// Whether the last argument is the installation's class of advisory locks.
    locks: bool,
    /// Whether its arguments may be sent as literals. The server logs the text of a failed statement, so a job's data may not.
    pub(crate) is_inlinable: bool,
}

const fn function(file: &'static str, name: &'static str, parameters: &'static str) -> Function {
    Function {
        file,
        part: "",
        name,
        parameters,
        columns: "",
        per_slot: false,
        locks: false,
        is_inlinable: false,
    }
}

pub(crate) fn is_standalone(file: &str) -> bool {
    STANDALONE.iter().any(|function| function.file == file)
}

/// The function that a chain calls for this part of `file`.
pub(crate) fn link(file: &str, part: &str) -> Option<&'static Function> {
    of_file(file).find(|function| function.part == part)
}

/// The functions for all parts of `file`.
pub(crate) fn of_file(file: &str) -> impl Iterator<Item = &'static Function> {
    let all = [CHAINED, FUNCTIONS, STANDALONE, HANDWRITTEN].into_iter().flatten();
    all.filter(move |function| function.file == file)
}

/// The call that replaces the statement in `file`, if there is one.
pub(crate) fn call(schema: &SchemaName, file: &str, slot: Option<Slot>) -> Option<String> {
    let function = FUNCTIONS.iter().chain(STANDALONE).find(|function| function.file == file)?;
    let mut arguments: Vec<_> = (1..=function.arity()).map(|n| format!("${n}")).collect();
    if function.per_slot {
        arguments.push(slot.map_or_else(|| "null".to_owned(), |slot| slot.0.to_string()));
    }
    // See `Xid8`.
    let columns =
        if file == "EnqueueReadyOne" { "job_id, pg_catalog.xid8send(xid) as xid" } else { "*" };
    Some(format!("select {columns} from {}{}", function.call(schema, arguments), function.guard()))
}

/// The signatures of the functions that replace prepared statements, as a list of SQL literals.
pub(crate) fn signatures(schema: &SchemaName) -> String {
    literals(schema, FUNCTIONS.iter())
}

/// Likewise, of the functions that chains need.
pub(crate) fn chain_signatures(schema: &SchemaName) -> String {
    literals(schema, FUNCTIONS.iter().chain(CHAINED))
}

fn literals(schema: &SchemaName, functions: impl Iterator<Item = &'static Function>) -> String {
    let schema = quoted(schema.as_str());
    let literal =
        |function: &Function| quoted_literal(&format!("{schema}.{}", function.signature()));
    functions.map(literal).collect::<Vec<_>>().join(", ")
}

impl Function {
    const fn returning(self, columns: &'static str) -> Self {
        Self { columns, ..self }
    }

    const fn part(self, part: &'static str) -> Self {
        Self { part, ..self }
    }

    const fn per_slot(self) -> Self {
        Self { per_slot: true, ..self }
    }

    const fn locking(self) -> Self {
        Self { locks: true, ..self }
    }

    const fn inlinable(self) -> Self {
        Self { is_inlinable: true, ..self }
    }

    /// The number of the statement's parameters.
    fn arity(&self) -> usize {
        self.parameters.split_terminator(',').count()
    }

    fn signature(&self) -> String {
        let last = if self.per_slot || self.locks { ", int" } else { "" };
        format!("{}({}{last})", self.name, self.parameters)
    }

    /// Calls the function with the statement's arguments, followed by the slot if it takes one.
    pub(crate) fn call(&self, schema: &SchemaName, mut arguments: Vec<String>) -> String {
        arguments.extend(self.locks.then(|| fence_class(schema).to_string()));
        format!("{}.{}({})", quoted(schema.as_str()), self.name, arguments.join(", "))
    }

    /// The WHERE clause of a call. The functions cannot check this themselves, because older releases call them without that
    /// setting.
    fn guard(&self) -> String {
        if !matches!(self.file, "CompleteCompact" | "CompleteCompactOne" | "CloseAttempts") {
            return String::new();
        }
        format!(" where {}", template!("leaf/is_fenced").spell_alone(&[]).trim_end())
    }

    pub(crate) fn column_names(&self) -> impl Iterator<Item = &'static str> {
        let names = self.columns.split(',').filter_map(|column| column.split_whitespace().next());
        names.map(|name| name.trim_matches('"'))
    }
}
