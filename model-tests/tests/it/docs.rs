//! Checks that every link, anchor and repository path in the docs leads somewhere.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;

use crate::house::{files, root, sources};

/// A word with one of these endings names a file.
const EXTENSIONS: [&str; 10] =
    [".rs", ".sql", ".tla", ".cfg", ".md", ".py", ".toml", ".txt", ".svg", ".png"];

/// Files that the docs tell the reader to create.
const READERS_FILES: [&str; 8] = [
    "tasks.py",
    "manage.py",
    "mysite/settings.py",
    "shop/tasks.py",
    "shop/tests.py",
    "tests/jobs.rs",
    "migrations/0007_install_awa.sql",
    "migrations/0031_upgrade_awa.sql",
];

/// Files with checksummed SQL whose comments cite the claim protocol by its former name, `VISIBILITY.md`.
const CHECKSUMMED: [&str; 3] =
    ["migrations/sql/cached.sql", "migrations/sql/functions.sql", "sqlgen/src/cached/generate.rs"];

/// The lines outside fenced code blocks.
fn prose(text: &str) -> impl Iterator<Item = &str> {
    let mut in_block = false;
    text.lines().filter(move |line| {
        let is_fence = line.trim_start().starts_with("```");
        in_block ^= is_fence;
        !in_block && !is_fence
    })
}

/// The anchors that GitHub generates for a page's headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let slug = |heading: &str| {
        let heading = heading.trim_start_matches('#').trim().to_lowercase().replace(' ', "-");
        heading.chars().filter(|c| c.is_alphanumeric() || "-_".contains(*c)).collect()
    };
    prose(text).filter(|line| line.starts_with('#')).map(slug).collect()
}

/// The relative links of a page that lead to no file or heading.
fn broken_links(page: &Path, text: &str) -> Vec<String> {
    let leads_somewhere = |link: &str| {
        let (path, anchor) = link.split_once('#').map_or((link, None), |(p, a)| (p, Some(a)));
        let target = if path.is_empty() { page.into() } else { page.with_file_name(path) };
        let has = |anchor| fs::read_to_string(&target).is_ok_and(|t| anchors(&t).contains(anchor));
        target.exists() && anchor.is_none_or(has)
    };
    let links = prose(text).flat_map(|line| line.split("](").skip(1));
    let links = links.filter_map(|rest| Some(rest.split_once(')')?.0));
    let broken = links.filter(|link| !link.contains("://") && !leads_somewhere(link));
    broken.map(str::to_owned).collect()
}

/// The words of a text, with the characters that a path can contain.
fn words(text: &str) -> impl Iterator<Item = &str> {
    let is_part = |c: char| c.is_ascii_alphanumeric() || "_-./*".contains(c);
    text.split(move |c| !is_part(c)).map(|word| word.trim_end_matches('.'))
}

/// The paths on a page that don't exist. A path is a word that names a file, or that starts with a
/// top-level directory. It may be relative to the page, or the end of a longer path.
fn missing_paths(page: &Path, text: &str, all: &[String]) -> Vec<String> {
    let is_path = |word: &str| {
        let names_file = EXTENSIONS.iter().any(|end| word.len() > end.len() && word.ends_with(end));
        let top = word.split_once('/').map(|(top, _)| format!("/{top}/"));
        let is_ours = top.is_some_and(|top| all.iter().any(|file| file.starts_with(&top)));
        let is_elsewhere = word.starts_with('/') || word.starts_with("target/");
        (names_file || is_ours) && !is_elsewhere && !word.contains('*')
    };
    let exists = |word: &str| {
        let end = format!("/{word}");
        root().join(word).exists()
            || page.with_file_name(word).exists()
            || all.iter().any(|file| file.ends_with(&end))
            || READERS_FILES.contains(&word)
    };
    words(text).filter(|word| is_path(word) && !exists(word)).map(str::to_owned).collect()
}

/// Every file of the repository, as `/path/from/the/root`.
fn all_files() -> Vec<String> {
    let root = root();
    let relative = |file: &Path| format!("/{}", file.strip_prefix(&root).unwrap().display());
    files(&root).iter().map(|file| relative(file)).collect()
}

#[test]
fn links_and_paths_in_the_docs_exist() {
    let (pages, all, mut wrong) = (sources(&root(), "md"), all_files(), Vec::new());
    assert!(pages.len() > 20, "{pages:?}");
    for page in pages {
        let text = fs::read_to_string(&page).unwrap();
        let found = [broken_links(&page, &text), missing_paths(&page, &text, &all)].concat();
        wrong.extend(found.iter().map(|word| format!("{}: {word}", page.display())));
    }
    assert!(wrong.is_empty(), "these lead nowhere:\n{}", wrong.join("\n"));
}

/// Comments and messages send readers to the docs, too.
#[test]
fn pages_that_the_code_cites_exist() {
    let (root, mut wrong) = (root(), Vec::new());
    for file in ["rs", "sql", "py", "tla"].iter().flat_map(|kind| sources(&root, kind)) {
        let mut text = fs::read_to_string(&file).unwrap();
        if CHECKSUMMED.iter().any(|name| file.ends_with(name)) {
            text = text.replace("VISIBILITY.md", "internals/claim-protocol.md");
        }
        let pages = words(&text).filter(|word| word.starts_with("docs/") && word.ends_with(".md"));
        let missing = pages.filter(|page| !page.contains('*') && !root.join(page).exists());
        wrong.extend(missing.map(|page| format!("{}: {page}", file.display())));
    }
    assert!(wrong.is_empty(), "these lead nowhere:\n{}", wrong.join("\n"));
}

#[test]
fn dead_links_and_paths_are_reported() {
    let page = root().join("docs/internals/testing.md");
    let links =
        "[a](../../README.md) [b](gone.md) [c](#testing) [d](#gone) [e](https://example.org)";
    assert_eq!(broken_links(&page, links), ["gone.md", "#gone"]);
    let paths = "`core/src/step.rs`, `step.rs`, `core/gone`, render/gone.rs and gone.cfg. And/or.";
    let missing = missing_paths(&page, paths, &all_files());
    assert_eq!(missing, ["core/gone", "render/gone.rs", "gone.cfg"]);
}
