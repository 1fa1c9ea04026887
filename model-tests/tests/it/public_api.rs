//! Compares what the crates `awa` and `awa-sqlx` offer with the list of the last release. `.ci/public-api` runs this.

use std::collections::BTreeSet;
use std::fs;
use std::path::{Path, PathBuf};

use public_api::Builder;

/// The list: the version that it belongs to, then a line for each public item.
fn list() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../docs/PUBLIC-API.txt")
}

/// The public items of a crate, from rustdoc's output as JSON.
fn items(name: &str) -> Vec<String> {
    let binary = std::env::current_exe().unwrap();
    let target = binary.ancestors().nth(3).unwrap();
    let api = Builder::from_rustdoc_json(target.join(format!("doc/{name}.json")))
        .omit_blanket_impls(true)
        .omit_auto_trait_impls(true)
        .omit_auto_derived_impls(true)
        .build();
    let api = api.expect("after a change of toolchain, `public-api` may need another version");
    api.items().map(ToString::to_string).collect()
}

fn is_of_path(c: char) -> bool {
    c.is_alphanumeric() || c == '_' || c == ':'
}

/// The item without the engine's modules, which services don't see: `awa_core::JobId` for `awa_core::ids::JobId`.
fn without_modules(item: &str) -> String {
    let short = |word: &str| {
        let parts: Vec<&str> = word.split("::").collect();
        let name = parts.iter().position(|part| part.starts_with(char::is_uppercase));
        let is_engine = ["awa_core", "awa_driver"].contains(&parts[0]);
        match name.filter(|_| is_engine) {
            Some(name) => [&parts[..1], &parts[name..]].concat().join("::"),
            None => word.to_owned(),
        }
    };
    item.split_inclusive(|c| !is_of_path(c)).map(short).collect()
}

/// The items that a service can use: all of `awa` and `awa-sqlx`, and the engine's types that `awa` re-exports by name. The others are in
/// `awa::engine`, and may change at any time.
fn offered() -> BTreeSet<String> {
    let own = [items("awa"), items("awa_sqlx")].concat();
    let reexported = own.iter().filter_map(|item| item.strip_prefix("pub use awa::"));
    let reexported: BTreeSet<&str> = reexported.filter(|name| !name.contains("::")).collect();
    let is_reexported = |item: &String| {
        // The path of the item itself comes first, before the types of its arguments.
        let mut paths = item.split(|c| !is_of_path(c)).filter(|word| word.starts_with("awa_"));
        let path = paths.next().filter(|path| !path.contains("::answers::"));
        path.is_some_and(|path| path.split("::").any(|name| reexported.contains(name)))
    };
    let engine = [items("awa_core"), items("awa_driver")].concat();
    let engine: Vec<_> = engine.into_iter().filter(is_reexported).collect();
    own.iter().chain(&engine).map(|item| without_modules(item)).collect()
}

#[test]
#[ignore = "reads rustdoc's output: run .ci/public-api"]
fn nothing_public_is_gone() {
    let (offered, version) = (offered(), env!("CARGO_PKG_VERSION"));
    if std::env::var_os("AWA_REWRITE_API").is_some() {
        let lines: Vec<&str> =
            [version].into_iter().chain(offered.iter().map(String::as_str)).collect();
        fs::write(list(), lines.join("\n") + "\n").unwrap();
        return;
    }
    let released = fs::read_to_string(list()).unwrap();
    let (released_version, items) = released.split_once('\n').unwrap();
    let gone: Vec<&str> = items.lines().filter(|item| !offered.contains(*item)).collect();
    let minor = |version: &str| version.rsplit_once('.').unwrap().0.to_owned();
    assert!(
        gone.is_empty() || minor(version) != minor(released_version),
        "this changes or removes what services may use:\n{}\nIf it breaks them, raise the minor version, and note it in the \
         CHANGELOG. Before the first release, or if it breaks nobody, run `AWA_REWRITE_API=1 .ci/public-api`.",
        gone.join("\n")
    );
}
