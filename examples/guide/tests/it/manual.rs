//! Checks the manual's examples and reference pages against the product.

use std::fs;
use std::path::{Path, PathBuf};

use awa::testing::Database;
use awa_devpg::Server;

fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..")
}

pub fn read(path: impl AsRef<Path>) -> String {
    let path = root().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The files with this extension below a directory of the repository.
fn files(directory: impl AsRef<Path>, extension: &str) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(root().join(&directory)).unwrap() {
        let path = directory.as_ref().join(entry.unwrap().file_name());
        if root().join(&path).is_dir() {
            found.extend(files(path, extension));
        } else if path.extension().is_some_and(|e| e == extension) {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// The fenced code blocks of a language, without the indentation of their fences.
pub fn blocks(page: &str, language: &str) -> Vec<String> {
    let mut found = Vec::new();
    let mut lines = page.lines();
    while let Some(line) = lines.next() {
        let Some(info) = line.trim_start().strip_prefix("```") else { continue };
        let indent = &line[..line.len() - line.trim_start().len()];
        let body = lines.by_ref().take_while(|line| line.trim() != "```");
        let body: String = body.flat_map(|l| [l.strip_prefix(indent).unwrap_or(l), "\n"]).collect();
        if info.split(',').next() == Some(language) {
            found.push(body);
        }
    }
    found
}

/// The texts between pairs of backticks.
fn code_spans(text: &str) -> impl Iterator<Item = &str> {
    text.split('`').skip(1).step_by(2)
}

/// Each page gets a fresh installation with the queues and the table of the guide. Its blocks run
/// in order, each as `psql -c` would run it.
#[tokio::test]
async fn every_sql_block_runs() {
    let mut ran = 0;
    for page in files("docs", "md").into_iter().chain(["README.md".into(), "SECURITY.md".into()]) {
        let blocks = blocks(&read(&page), "sql");
        if blocks.is_empty() {
            continue;
        }
        let database = Database::new(&Server::shared().unwrap().uri()).await.unwrap();
        let jobs = database.client().await.unwrap();
        for queue in ["mail", "orders"] {
            jobs.declare_queue(queue, 1).await.unwrap();
        }
        let postgres = awa::connect(database.url()).await.unwrap();
        postgres.batch_execute("create table orders (id bigint, email text)").await.unwrap();
        for block in &blocks {
            // Roles belong to the whole server, so the test creates none.
            let sql = block.replace(" to app;", " to current_user;");
            if let Err(error) = postgres.batch_execute(&sql).await {
                panic!("{}: {error:?}\n{block}", page.display());
            }
            ran += 1;
        }
    }
    assert!(ran >= 4, "only {ran} blocks were found");
}

/// Covers everything that a role can be granted, so a new function must be documented or listed
/// as internal.
#[tokio::test]
async fn the_sql_reference_names_every_function_and_view() {
    let page = read("docs/reference/sql.md");
    let (public, internal) = page.split_once("## Internal objects").unwrap();
    let database = Database::new(&Server::shared().unwrap().uri()).await.unwrap();
    let postgres = awa::connect(database.url()).await.unwrap();
    let objects = "
        select proname::text, coalesce(proargnames, '{}') from pg_proc
         where pronamespace = 'awa'::regnamespace
        union all
        select relname::text,
               array(select attname::text from pg_attribute where attrelid = c.oid and attnum > 0)
          from pg_class c where relnamespace = 'awa'::regnamespace and relkind = 'v'";
    let objects = postgres.query(objects, &[]).await.unwrap();
    assert!(objects.len() > 10);

    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '_';
    let words: Vec<_> = public.split(is_separator).collect();
    let mut missing = Vec::new();
    for object in objects {
        let (name, parts): (&str, Vec<&str>) = (object.get(0), object.get(1));
        if code_spans(internal).any(|span| span == name) {
            continue;
        }
        if !public.contains(&format!("`awa.{name}(")) && !public.contains(&format!("`awa.{name}`"))
        {
            missing.push(name.to_owned());
        }
        let parts = parts.into_iter().filter(|part| !words.contains(part));
        missing.extend(parts.map(|part| format!("{name}.{part}")));
    }
    assert!(missing.is_empty(), "docs/reference/sql.md lacks {missing:?}");
}

/// The README is a doctest of `awa`.
#[test]
fn every_rust_block_is_quoted_from_a_tested_file() {
    let sources: Vec<_> = files("examples/guide", "rs").into_iter().map(read).collect();
    let pages = ["docs/guide", "docs/reference", "docs/operations"].map(|d| files(d, "md"));
    let mut checked = 0;
    for page in pages.into_iter().flatten().chain([PathBuf::from("SECURITY.md")]) {
        let text = read(&page);
        for block in blocks(&text, "rust") {
            let is_quoted = sources.iter().any(|source| source.contains(&block));
            assert!(is_quoted, "{}: no file of examples/guide has\n{block}", page.display());
            checked += 1;
        }
        // python/tests/test_migrations.py runs the Django migration of this page.
        let tested = usize::from(page.ends_with("operations/upgrades.md"));
        assert_eq!(blocks(&text, "python").len(), tested, "{}: untested Python", page.display());
    }
    assert!(checked >= 10, "only {checked} blocks were found");
}

/// Tests are cited as links: ``[`name`](../../path.rs)``.
#[test]
fn every_guarantee_cites_a_test_that_exists() {
    let page = read("docs/reference/guarantees.md");
    let rows: Vec<_> = page.lines().filter(|line| line.starts_with("| **")).collect();
    assert!(rows.len() >= 10);
    for row in rows {
        let (_, tests) = row.trim_end_matches('|').rsplit_once('|').unwrap();
        assert!(tests.contains("[`"), "no test for {row}");
        for link in tests.split("[`").skip(1) {
            let (name, rest) = link.split_once("`](../../").unwrap();
            let (path, _) = rest.split_once(')').unwrap();
            let source = read(path);
            let before = source.split_once(&format!("fn {name}()")).map(|(before, _)| before);
            let item = before.and_then(|before| before.rsplit("\n\n").next()).unwrap_or_default();
            let is_test = item.contains("#[test]") || item.contains("#[tokio::test");
            assert!(is_test, "{path} has no test {name}");
        }
    }
}

#[test]
fn the_metrics_reference_lists_the_metrics_that_workers_report() {
    let sources: String = files("awa/src", "rs").into_iter().map(read).collect();
    let calls = ["counter!(\"", "gauge!(\"", "histogram!(\"", "self.set(\""];
    let names = calls.iter().flat_map(|call| sources.split(call).skip(1));
    let mut reported: Vec<_> = names.filter_map(|rest| rest.split('"').next()).collect();
    let page = read("docs/reference/metrics.md");
    let (page, _) = page.split_once("## Gauges of the dashboard").unwrap();
    let rows = page.lines().filter(|line| line.starts_with("| `awa_"));
    let mut listed: Vec<_> = rows.filter_map(|row| code_spans(row).next()).collect();
    reported.sort_unstable();
    listed.sort_unstable();
    assert!(!listed.is_empty());
    assert_eq!(listed, reported);
}

#[test]
fn the_configuration_reference_has_the_defaults_of_the_library() {
    use awa::engine::limits;
    let (client, kept) = (awa::ClientOptions::default(), awa::Maintenance::default());
    let defaults = [
        ("connections", client.connections.to_string()),
        ("answer_within", format!("{} s", client.answer_within.as_secs())),
        ("failed_retention", format!("{} hours", kept.failed_retention.as_secs() / 3600)),
        ("completed_retention", format!("{} hours", kept.completed_retention.as_secs() / 3600)),
        (
            "dead_letter_retention",
            format!("{} days", kept.dead_letter_retention.as_secs() / 86_400),
        ),
        ("priority", limits::PRIORITY_DEFAULT.to_string()),
        ("max_attempts", limits::ATTEMPTS_DEFAULT.to_string()),
        ("claim_batch_size", limits::CLAIM_ROWS_DEFAULT.to_string()),
    ];
    let page = read("docs/reference/configuration.md");
    for (setting, default) in defaults {
        let row = format!("| `{setting}` | {default} |");
        assert!(page.contains(&row), "docs/reference/configuration.md lacks {row}");
    }
}

/// Running them would take too long, so this checks the packages, targets, profiles and test modules that they name.
#[test]
fn cargo_commands_name_what_exists() {
    let arguments = ["metadata", "--format-version=1", "--no-deps", "--offline"];
    let metadata = std::process::Command::new(env!("CARGO")).args(arguments).output().unwrap();
    let (metadata, manifest) = (String::from_utf8(metadata.stdout).unwrap(), read("Cargo.toml"));
    let tests = ["awa", "cli", "core", "driver", "model-tests", "sim", "sqlx"];
    let tests = tests.iter().flat_map(|name| files(format!("{name}/tests"), "rs"));
    let tests: String = tests.map(read).collect();
    let is_module =
        |name| tests.lines().any(|line| line.starts_with("mod ") && line.contains(name));
    let others = ["README.md", "ARCHITECTURE.md", "model-tests/README.md", "python/README.md"];
    let pages = files("docs", "md").into_iter().chain(others.map(PathBuf::from));
    let text: String = pages.map(read).collect();
    let commands: Vec<_> = text.split("cargo ").skip(1).collect();
    assert!(commands.len() > 10);
    for command in commands.iter().filter_map(|rest| rest.split(['`', '#', '\n']).next()) {
        let words: Vec<_> = command.split_whitespace().collect();
        for (&before, &word) in words.iter().zip(words.iter().skip(1)) {
            let exists = match before {
                "-p" | "--test" | "--bin" => metadata.contains(&format!("\"name\":\"{word}\"")),
                "--path" => root().join(word).join("Cargo.toml").exists(),
                "--profile" => manifest.contains(&format!("[profile.{word}]")),
                _ => !word.ends_with("::") || word.split_terminator("::").all(is_module),
            };
            assert!(exists, "`cargo {command}` names {word}, which doesn't exist");
        }
    }
}
