//! The schema of Awa as numbered, checksummed SQL. Data only: `awa-driver` applies it.
//!
//! A file in `sql/` names the schema by placeholders: `{schema}` (a quoted identifier), `{schema_name}` (a string
//! literal of the bare name), `{schema_literal}` (the same of the quoted one), `{position_seq}`, `{open_segment_seq}`
//! and `{strays_seq}` (the sequences as `regclass` literals), `{channel}` (the name of the notifications' channel as a
//! string literal) and `{quote}` (a dollar quote that the name can't end).

mod for_tools;
mod functions;
mod mismatch;
mod privileges;
mod script;
mod spell;

pub use for_tools::{MigrationScript, UnknownVersion};
pub use mismatch::{Damage, Mismatch};
pub use privileges::{Access, grants, lost_restrictions, restrict_functions};
pub use script::checked_script;
use sha2::{Digest, Sha256};
use spell::{spell, spell_with};

/// One step of the schema's history. Never edited once released: a later one amends it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// Ascending. The first ones are the numbers of the design records that they follow.
    pub version: u32,
    /// A summary in a few words.
    pub name: &'static str,
    /// The oldest program that may run on the schema from then on, by the version that it knows. An additive migration
    /// says the same as the one before it. Programs from before v035 know nothing of this and refuse what is newer.
    pub oldest: u32,
    template: &'static str,
}

/// All migrations, oldest first.
pub const MIGRATIONS: &[Migration] = &[
    Migration {
        version: 26,
        name: "narrow terminal history",
        oldest: 26,
        template: include_str!("../sql/v026.sql"),
    },
    Migration {
        version: 32,
        name: "pruned_failed_count",
        oldest: 32,
        template: include_str!("../sql/v032.sql"),
    },
    Migration {
        version: 33,
        name: "claims of one segment",
        oldest: 33,
        template: include_str!("../sql/v033.sql"),
    },
    Migration {
        version: 34,
        name: "leadership is a lease",
        oldest: 34,
        template: include_str!("../sql/v034.sql"),
    },
    Migration {
        version: 35,
        name: "the oldest program, and sequences that go forwards",
        oldest: 35,
        template: include_str!("../sql/v035.sql"),
    },
    Migration {
        version: 36,
        name: "bounds for rows inserted by hand",
        oldest: 35,
        template: include_str!("../sql/v036.sql"),
    },
    Migration {
        version: 37,
        name: "cheaper bounds for rows inserted by hand",
        oldest: 35,
        template: include_str!("../sql/v037.sql"),
    },
    Migration {
        version: 38,
        name: "heartbeats of workers",
        oldest: 35,
        template: include_str!("../sql/v038.sql"),
    },
    Migration {
        version: 39,
        name: "the life of a job",
        oldest: 35,
        template: include_str!("../sql/v039.sql"),
    },
    Migration {
        version: 40,
        name: "completed jobs that are kept",
        oldest: 35,
        template: include_str!("../sql/v040.sql"),
    },
    Migration {
        version: 41,
        name: "schedules",
        oldest: 35,
        template: include_str!("../sql/v041.sql"),
    },
    Migration {
        version: 42,
        name: "requests of callers",
        oldest: 35,
        template: include_str!("../sql/v042.sql"),
    },
    Migration {
        version: 43,
        name: "reports of times, and keys of jobs",
        oldest: 35,
        template: include_str!("../sql/v043.sql"),
    },
    Migration {
        version: 44,
        name: "the database of an installation",
        oldest: 35,
        template: include_str!("../sql/v044.sql"),
    },
    Migration {
        version: 45,
        name: "stored retention and replica identities",
        oldest: 35,
        template: include_str!("../sql/v045.sql"),
    },
    Migration {
        version: 46,
        name: "truncations yield to backups",
        oldest: 35,
        template: include_str!("../sql/v046.sql"),
    },
    Migration {
        version: 47,
        name: "history marker",
        oldest: 35,
        template: include_str!("../sql/v047.sql"),
    },
    Migration {
        version: 48,
        name: "deferred jobs by lane",
        oldest: 35,
        template: include_str!("../sql/v048.sql"),
    },
    Migration {
        version: 49,
        name: "activation",
        oldest: 35,
        template: include_str!("../sql/v049.sql"),
    },
    Migration {
        version: 50,
        name: "promises",
        oldest: 35,
        template: include_str!("../sql/v050.sql"),
    },
    Migration {
        version: 51,
        name: "schedule options and removed queues",
        oldest: 35,
        template: include_str!("../sql/v051.sql"),
    },
    Migration {
        version: 52,
        name: "limits",
        oldest: 35,
        template: include_str!("../sql/v052.sql"),
    },
    Migration {
        version: 53,
        name: "activity samples",
        oldest: 35,
        template: include_str!("../sql/v053.sql"),
    },
    Migration {
        version: 54,
        name: "versions of workers, and the switch for notifications",
        oldest: 35,
        template: include_str!("../sql/v054.sql"),
    },
    Migration {
        version: 55,
        name: "summaries of sealed slots, and concurrent waits",
        oldest: 35,
        template: include_str!("../sql/v055.sql"),
    },
    Migration {
        version: 56,
        name: "retries of workflows, children and addresses",
        oldest: 35,
        template: include_str!("../sql/v056.sql"),
    },
    Migration {
        version: 57,
        name: "fairness by running jobs, and nested arguments",
        oldest: 35,
        template: include_str!("../sql/v057.sql"),
    },
    Migration {
        version: 58,
        name: "a table for the completed retention",
        oldest: 35,
        template: include_str!("../sql/v058.sql"),
    },
    Migration {
        version: 59,
        name: "functions for moves and read-only servers",
        oldest: 35,
        template: include_str!("../sql/v059.sql"),
    },
    Migration {
        version: 60,
        name: "counts of restored jobs",
        oldest: 35,
        template: include_str!("../sql/v060.sql"),
    },
    Migration {
        version: 61,
        name: "unfinished downstream retries",
        oldest: 35,
        template: include_str!("../sql/v061.sql"),
    },
    Migration {
        version: 62,
        name: "doubt about failed jobs",
        oldest: 35,
        template: include_str!("../sql/v062.sql"),
    },
    Migration {
        version: 63,
        name: "keys and hooks of schedules",
        oldest: 35,
        template: include_str!("../sql/v063.sql"),
    },
    Migration {
        version: 64,
        name: "safe defaults",
        oldest: 63,
        template: include_str!("../sql/v064.sql"),
    },
];

/// The version that this build needs.
pub const LATEST: u32 = MIGRATIONS[MIGRATIONS.len() - 1].version;

/// The version of `sql/functions.sql`: functions and views, which are replaced as a whole.
pub const FUNCTIONS: u32 = 29;

/// The oldest server that the schema works on, as `server_version_num`.
pub const SERVER_VERSION_MIN: i32 = 140_000;

impl Migration {
    /// SHA-256 of the file, in hex: the same for every schema's name.
    #[must_use]
    pub fn checksum(&self) -> String {
        checksum(self.template)
    }

    /// The statements for the schema called `schema`.
    #[must_use]
    pub fn sql(&self, schema: &str) -> String {
        spell(self.template, schema)
    }

    /// The statement that records that this migration was applied.
    #[must_use]
    pub fn record(&self, schema: &str) -> String {
        let filled = include_str!("../sql/record.sql")
            .replace("{version}", &self.version.to_string())
            .replace("{name}", self.name)
            .replace("{checksum}", &self.checksum())
            .replace("{oldest}", &self.oldest.to_string());
        spell(&filled, schema)
    }
}

fn checksum(text: &str) -> String {
    hex::encode(Sha256::digest(text.as_bytes()))
}

/// Lifts the limits that a role may have for its queries, for the rest of the transaction.
#[must_use]
pub const fn patience() -> &'static str {
    include_str!("../sql/patience.sql")
}

/// Waits until no other migration of this schema runs, for the rest of the transaction, where there is no installation.
#[must_use]
pub fn lock(schema: &str) -> String {
    spell(include_str!("../sql/lock.sql"), schema)
}

/// The same where there is one that this role owns.
#[must_use]
pub fn lock_installed(schema: &str) -> String {
    spell(include_str!("../sql/lock_installed.sql"), schema)
}

/// Has those two wait for some seconds at most.
#[must_use]
pub const fn turn_waits() -> &'static str {
    include_str!("../sql/turn_waits.sql")
}

/// Asks which other session has what those two lock, and what ends it.
#[must_use]
pub fn migrator(schema: &str) -> String {
    blockers(include_str!("../sql/migrator.sql"), schema)
}

/// Has each lock waited for by a moment only, for the rest of the transaction or savepoint.
#[must_use]
pub const fn short_waits() -> &'static str {
    include_str!("../sql/short_waits.sql")
}

/// Locks the relations that an upgrade from version `from` alters, and those that [`functions`] alters if it will run too.
/// Send it after [`patience`] and [`short_waits`].
#[must_use]
pub fn lock_relations(schema: &str, from: u32, replaces_functions: bool) -> String {
    let words =
        [("from", from.to_string()), ("replaces_functions", replaces_functions.to_string())];
    spell_with(include_str!("../sql/lock_relations.sql"), schema, "", &words)
}

/// Waits between two tries to get all locks.
#[must_use]
pub const fn pause() -> &'static str {
    include_str!("../sql/pause.sql")
}

/// Asks which other session is in a migration's way, and what ends it.
#[must_use]
pub fn holder(schema: &str) -> String {
    blockers(include_str!("../sql/holder.sql"), schema)
}

/// Adds prepared transactions to a query for a blocking session.
fn blockers(session: &str, schema: &str) -> String {
    spell(&include_str!("../sql/blockers.sql").replace("{session}", session), schema)
}

/// Waits until the synchronous standby has an earlier migration.
#[doc(hidden)]
#[must_use]
pub fn await_standby(schema: &str) -> String {
    spell(include_str!("../sql/await_standby.sql"), schema)
}

/// Asks for the server, the schema and its functions.
#[must_use]
pub fn installed(schema: &str) -> String {
    spell(include_str!("../sql/installed.sql"), schema)
}

/// Asks for the list of migrations, and whether a slot of the queue ring is open.
#[must_use]
pub fn applied(schema: &str) -> String {
    spell(include_str!("../sql/applied.sql"), schema)
}

/// Makes the schema itself.
#[must_use]
pub fn create_schema(schema: &str) -> String {
    spell(include_str!("../sql/create_schema.sql"), schema)
}

/// Makes the table that records what was applied.
#[must_use]
pub fn bootstrap(schema: &str) -> String {
    spell(include_str!("../sql/bootstrap.sql"), schema)
}

/// Asks which migrations have left their mark, for a schema whose list of them is lost.
#[must_use]
pub fn marks(schema: &str) -> String {
    spell(include_str!("../sql/marks.sql"), schema)
}

/// Replaces functions and views by those of this build.
#[must_use]
pub fn functions(schema: &str) -> String {
    let source = format!("select {FUNCTIONS}{MADE_FOR}");
    spell(&functions::template().replace("{functions_source}", &source), schema)
}

/// The end of the source of `functions_version`. Programs of all versions read it, so it stays as it is.
const MADE_FOR: &str = " from (select {schema_name}) as made_for";

/// The version of the functions that an installation has, and whether they were made for a schema of this name, by the
/// source of its function `functions_version`.
#[must_use]
pub fn installed_functions(source: &str, schema: &str) -> Option<(u32, bool)> {
    let source = source.strip_prefix("select ")?;
    let digits = source.find(|c: char| !c.is_ascii_digit()).unwrap_or(source.len());
    let (version, made_for) = source.split_at(digits);
    Some((version.parse().ok()?, made_for == spell(MADE_FOR, schema)))
}

/// Asks for the tables and sequences that have been dropped from an installation.
#[doc(hidden)]
#[must_use]
pub fn missing_relations(schema: &str) -> String {
    let words = [("latest", LATEST.to_string())];
    spell_with(include_str!("../sql/missing_relations.sql"), schema, "", &words)
}

/// Asks for the tables that must have rows and have none.
#[must_use]
pub fn missing_rows(schema: &str) -> String {
    spell(include_str!("../sql/missing_rows.sql"), schema)
}

/// Puts the rows of those tables back, if the rings are empty.
#[must_use]
pub fn restore_rows(schema: &str) -> String {
    spell(include_str!("../sql/restore_rows.sql"), schema)
}

/// Makes the queue `default`.
#[must_use]
pub fn default_queue(schema: &str) -> String {
    spell(include_str!("../sql/default_queue.sql"), schema)
}

/// Drops the schema with all that is in it.
#[must_use]
pub fn drop_schema(schema: &str) -> String {
    spell(include_str!("../sql/drop.sql"), schema)
}

/// Everything that a migration of an empty database runs, as one script for `psql` or a reviewer.
#[must_use]
pub fn script(schema: &str) -> String {
    // As the driver begins it: what is there is asked for after a wait.
    let begin = "begin isolation level read committed".to_owned();
    let mut parts = vec![begin, patience().to_owned(), lock(schema), short_waits().to_owned()];
    parts.extend([create_schema(schema), bootstrap(schema)]);
    for migration in MIGRATIONS {
        parts.push(format!(
            "-- v{:03}: {}\n{}",
            migration.version,
            migration.name,
            migration.sql(schema)
        ));
        parts.push(migration.record(schema));
    }
    parts.extend([functions(schema), default_queue(schema), "commit".to_owned()]);
    parts.iter().fold(String::new(), |mut text, part| {
        let part = part.trim_end();
        text.push_str(part);
        text.push_str(if part.ends_with(';') { "\n\n" } else { ";\n\n" });
        text
    })
}

#[cfg(test)]
#[allow(clippy::unwrap_used)]
mod tests {
    use super::*;

    #[test]
    fn versions_ascend() {
        assert!(MIGRATIONS.is_sorted_by_key(|m| m.version));
        assert_eq!(LATEST, awa_core::limits::SCHEMA_VERSION);
        assert!(MIGRATIONS.is_sorted_by_key(|m| m.oldest));
        assert!(MIGRATIONS.iter().all(|m| m.oldest <= m.version));
    }

    #[test]
    fn a_name_that_looks_like_a_placeholder_stays_a_name() {
        let text = script("{quote}");
        assert!(text.contains("create schema \"{quote}\";"));
        assert!(text.contains("do $awa0$"));
    }

    #[test]
    fn a_name_cannot_end_a_body() {
        assert!(script("$awa0$").contains("do $qawa0$"));
    }

    #[test]
    fn a_name_is_quoted_in_every_place() {
        let text = script("a\"b'c");
        assert!(text.contains("create schema \"a\"\"b'c\";"));
        assert!(text.contains("'\"a\"\"b''c\".position_seq'::pg_catalog.regclass"));
        assert!(text.contains("create view \"a\"\"b'c\".terminal_jobs"));
    }

    /// H77: names are refused before they come here; and if one weren't, it would not leave a comment.
    #[test]
    fn a_name_stands_in_no_comment() {
        let name = "x\ncreate table public.pwned();--";
        let grants = grants("s", name, Access::Maintainer);
        for text in
            [script(name), checked_script(name, None), functions(name), missing_rows(name), grants]
        {
            let comments = text.lines().filter(|line| line.trim_start().starts_with("--"));
            assert!(comments.into_iter().all(|line| !line.ends_with('x')), "{text}");
        }
    }

    #[test]
    fn functions_say_for_which_schema_they_were_made() {
        for name in ["awa", "it's", "back\\slash", "{schema_name}"] {
            let text = functions(name);
            let source = text.split("as $awa0$").nth(1).and_then(|t| t.split("$awa0$").next());
            assert_eq!(installed_functions(source.unwrap(), name), Some((FUNCTIONS, true)));
            assert_eq!(installed_functions(source.unwrap(), "other"), Some((FUNCTIONS, false)));
        }
        assert_eq!(installed_functions("begin", "awa"), None);
    }

    /// The list of migrations can be made anew from what they left.
    #[test]
    fn each_migration_has_a_mark() {
        let marks = include_str!("../sql/marks.sql");
        for migration in MIGRATIONS {
            assert!(marks.contains(&format!("({}, '", migration.version)), "{}", migration.name);
        }
    }

    /// `awa migrate` replaces functions and views only by a newer version: a text without a version of its own would
    /// reach no installation.
    #[test]
    fn functions_that_changed_have_a_new_version() {
        let sums = include_str!("../sql/functions.sha256");
        let newest = format!("{}  {FUNCTIONS}", checksum(&functions::template()));
        assert_eq!(
            sums.lines().last(),
            Some(newest.as_str()),
            "functions.sql, or a statement or limit in it, has changed: raise FUNCTIONS, and add a line with its checksum to functions.sha256"
        );
        let versions = sums.lines().filter_map(|line| line.split_once("  ")).map(|(_, v)| v);
        assert!(versions.map(|v| v.parse::<u32>().unwrap()).eq(1..=FUNCTIONS));
    }

    /// A released file is never edited: a change here breaks installations that have applied it.
    #[test]
    fn checksums_are_those_released() {
        let sums: Vec<_> = MIGRATIONS.iter().map(|m| (m.version, m.checksum())).collect();
        let released = include_str!("../sql/released.sha256");
        let expected: Vec<_> = released
            .lines()
            .filter_map(|line| line.split_once("  v"))
            .map(|(sum, file)| (file.trim_end_matches(".sql").parse().unwrap(), sum.to_owned()))
            .collect();
        assert_eq!(sums, expected);
    }
}
