//! Scripts for other migration tools. They check the installed version, retry their locks, and
//! restore the caller's settings.

use awa_sqlgen::names::dollar_quote;

use crate::spell::spell_with;
use crate::{FUNCTIONS, LATEST, MIGRATIONS};

/// The script that upgrades `schema` from version `from`, or installs it if that is `None`. It
/// neither begins nor ends a transaction, and fails unless the schema is at that version.
#[must_use]
pub fn checked_script(schema: &str, from: Option<u32>) -> String {
    let quote = dollar_quote("awa_step0", schema);
    let execute = |sql: &str| format!("execute {quote}\n{}\n{quote}", sql.trim_end());
    let run = |sql: &str| execute(sql) + ";";

    let mut migrations = vec![match from {
        Some(from) => run(&crate::lock_relations(schema, from, true)),
        None => run(&crate::bootstrap(schema)),
    }];
    for migration in MIGRATIONS.iter().filter(|m| Some(m.version) > from) {
        migrations.extend([run(&migration.sql(schema)), run(&migration.record(schema))]);
    }
    let checksums = MIGRATIONS.iter().filter(|m| Some(m.version) <= from);
    let checksums: Vec<_> =
        checksums.map(|m| format!("\"{}\": \"{}\"", m.version, m.checksum())).collect();

    let words = [
        ("script_quote", dollar_quote("awa_script0", schema)),
        ("from", from.map_or_else(|| "null".to_owned(), |from| from.to_string())),
        ("checksums", format!("{{{}}}", checksums.join(",\n    "))),
        ("functions_version", FUNCTIONS.to_string()),
        ("patience", run(crate::patience())),
        ("short_waits", run(crate::short_waits())),
        ("lock", run(&crate::lock(schema))),
        ("lock_installed", run(&crate::lock_installed(schema))),
        ("create_schema", run(&crate::create_schema(schema))),
        ("migrations", migrations.join("\n")),
        ("functions", run(&crate::functions(schema))),
        ("default_queue", run(&crate::default_queue(schema))),
        ("holder", execute(&crate::holder(schema))),
        ("pause", run(crate::pause())),
    ];
    let title = match from {
        Some(from) => format!("Upgrades Awa from v{from:03} to v{LATEST:03}"),
        None => format!("Installs Awa v{LATEST:03}"),
    };
    let body = spell_with(include_str!("../sql/script/main.sql"), schema, "", &words);
    format!(
        "-- {title}. Generate the next script with `awa migrate --sql --from {LATEST}`.\n\n{body}"
    )
}
