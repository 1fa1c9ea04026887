//! Scripts that grant and repair privileges.

use crate::functions;
use crate::spell::{spell, spell_for};

/// A set of privileges for a role. Only the schema's owner can migrate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Access {
    /// Can read and count jobs.
    Reader,
    /// Can enqueue jobs, but not read them.
    Producer,
    /// Can read, enqueue, run, cancel, retry and discard jobs, and declare queues.
    Worker,
    /// A worker that can also run maintenance, as workers do by default.
    Maintainer,
}

/// The script that gives `role` these rights, for the installation's owner to run. It may be run again, and is to be after each
/// migration: a new table is nobody's but its owner's.
#[must_use]
pub fn grants(schema: &str, role: &str, access: Access) -> String {
    let reader = include_str!("../sql/grants/reader.sql");
    let producer = include_str!("../sql/grants/producer.sql");
    let enqueue = include_str!("../sql/grants/enqueue.sql");
    let worker = include_str!("../sql/grants/worker.sql");
    let maintainer = include_str!("../sql/grants/maintainer.sql");
    let scripts = match access {
        Access::Reader => vec![reader],
        Access::Producer => vec![producer, enqueue],
        Access::Worker => vec![reader, enqueue, worker],
        Access::Maintainer => vec![reader, enqueue, worker, maintainer],
    };
    let mut body: Vec<_> = scripts.iter().map(|sql| spell_for(sql, schema, role)).collect();
    body.push(restrict_functions(schema));
    // Run by the owner, with functions and operators of PostgreSQL's alone (H85).
    format!("begin;\nset local search_path = '';\n\n{}\ncommit;\n", body.join("\n"))
}

/// Asks whether the functions have lost their privileges, as in a restore with `--no-acl`.
#[doc(hidden)]
#[must_use]
pub fn lost_restrictions(schema: &str) -> String {
    spell(include_str!("../sql/generated/lost_restrictions.sql"), schema)
}

/// Restricts the functions again if they have lost their privileges.
#[doc(hidden)]
#[must_use]
pub fn restrict_functions(schema: &str) -> String {
    spell(&functions::restriction(), schema)
}
