//! Checks what is published: which packages, their descriptions and files, and the Rust that they need.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::Path;
use std::process::Command;

use serde_json::Value;

/// The packages that are published, each with the folders whose files belong to it. Tests and their data don't.
const PUBLISHED: [(&str, &[&str]); 14] = [
    ("awa", &["src/"]),
    ("awa-cli", &["src/", "demo/"]),
    ("awa-connect", &["src/"]),
    ("awa-core", &["src/"]),
    ("awa-devpg", &["src/"]),
    ("awa-driver", &["src/"]),
    ("awa-macros", &["src/"]),
    ("awa-migrations", &["src/", "sql/"]),
    ("awa-model-tests", &["src/", "scenarios/"]),
    ("awa-page", &["src/", "assets/"]),
    ("awa-sim", &["src/"]),
    ("awa-sqlgen", &["src/", "sql/"]),
    ("awa-sqlx", &["src/"]),
    ("awa-world", &["src/"]),
];

/// Dependencies that need a newer Rust than Awa does. Their feature says so.
const NEWER: [&str; 2] = ["sqlx_core_0_9", "sqlx_postgres_0_9"];

const LICENSES: [&str; 2] = ["LICENSE-APACHE", "LICENSE-MIT"];

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap()
}

fn cargo(args: &[&str]) -> String {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let out = Command::new(cargo).args(args).current_dir(root()).output().unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    String::from_utf8(out.stdout).unwrap()
}

fn metadata(more: &[&str]) -> Value {
    let args = [&["metadata", "--format-version=1", "--locked"], more].concat();
    serde_json::from_str(&cargo(&args)).unwrap()
}

/// The packages of `metadata` by the value of a field.
fn packages<'a>(metadata: &'a Value, by: &str) -> BTreeMap<&'a str, &'a Value> {
    let all = metadata["packages"].as_array().unwrap().iter();
    all.map(|package| (package[by].as_str().unwrap(), package)).collect()
}

#[test]
fn a_published_package_says_what_it_is() {
    let metadata = metadata(&["--no-deps"]);
    let packages = packages(&metadata, "name");
    let is_published = |package: &Value| package["publish"].is_null();
    let published = packages.values().filter(|package| is_published(package));
    assert!(published.map(|package| &package["name"]).eq(PUBLISHED.iter().map(|(name, _)| name)));
    for (name, _) in PUBLISHED {
        let package = packages[name];
        for field in ["description", "license", "readme", "rust_version"] {
            assert!(package[field].is_string(), "{name} has no {field}");
        }
        let keywords = package["keywords"].as_array().unwrap();
        assert!((1..=5).contains(&keywords.len()), "{name}: keywords");
        for used in package["dependencies"].as_array().unwrap() {
            let is_ours = used["path"].is_string() && used["kind"] != "dev";
            let version = used["req"].as_str().unwrap();
            assert!(!is_ours || version.starts_with('='), "{name} must name the version of {used}");
        }
    }
}

#[test]
#[ignore = "slow tier"]
fn a_package_holds_its_sources_and_licenses_alone() {
    let metadata = metadata(&["--no-deps"]);
    let packages = packages(&metadata, "name");
    for (name, folders) in PUBLISHED {
        let listed = cargo(&["package", "--list", "--allow-dirty", "-p", name]);
        let files: BTreeSet<_> = listed.lines().collect();
        for file in &files {
            let is_source = folders.iter().any(|folder| file.starts_with(folder));
            assert!(
                is_source || !file.contains('/'),
                "{name} has {file}: see `include` in its Cargo.toml"
            );
        }
        for folder in folders {
            assert!(files.iter().any(|file| file.starts_with(folder)), "{name} lacks {folder}");
        }
        for license in LICENSES {
            assert!(files.contains(license), "{name} lacks {license}");
        }
        let manifest = Path::new(packages[name]["manifest_path"].as_str().unwrap());
        let directory = manifest.parent().unwrap().canonicalize().unwrap();
        assert_has_license_texts(&directory);
        assert_includes_are_packaged(&directory, &files);
    }
}

#[test]
fn the_python_package_holds_the_licenses() {
    let directory = root().join("python");
    assert_has_license_texts(&directory);
    let project = fs::read_to_string(directory.join("pyproject.toml")).unwrap();
    let declared = project.lines().find(|line| line.starts_with("license-files")).unwrap();
    assert!(LICENSES.iter().all(|license| declared.contains(license)), "{declared}");
}

fn assert_has_license_texts(directory: &Path) {
    for license in LICENSES {
        let text = |directory: &Path| fs::read(directory.join(license)).unwrap();
        assert!(text(directory) == text(root()), "{license} differs in {}", directory.display());
    }
}

/// Checks the literal paths of `include_str!` and `include_bytes!`, except those that only doctests need.
fn assert_includes_are_packaged(directory: &Path, files: &BTreeSet<&str>) {
    for file in files.iter().filter(|file| file.ends_with(".rs")) {
        let source = directory.join(file);
        let text = fs::read_to_string(&source).unwrap();
        for (at, call) in
            ["include_str!(", "include_bytes!("].iter().flat_map(|call| text.match_indices(call))
        {
            let Some(literal) = text[at + call.len()..].trim_start().strip_prefix('"') else {
                continue;
            };
            if text[..at].ends_with("#[cfg(doctest)]\n#[doc = ") {
                continue;
            }
            let (path, _) = literal.split_once('"').unwrap();
            let included = source.with_file_name(path).canonicalize().unwrap();
            let inside = included.strip_prefix(directory).ok().and_then(Path::to_str);
            assert!(
                inside.is_some_and(|inside| files.contains(inside)),
                "{} includes {path}, which its package lacks",
                source.display()
            );
        }
    }
}

/// No dependency in the lock file needs a newer Rust than the one that Awa promises to build with. `.ci/portability` compiles
/// Awa's own code with it.
#[test]
#[ignore = "slow tier"]
fn dependencies_build_with_the_oldest_rust_that_is_promised() {
    let version = |package: &Value| -> Option<Vec<u32>> {
        let text = package["rust_version"].as_str()?;
        Some(text.split('.').take(2).map(|part| part.parse().unwrap()).collect())
    };
    let metadata = metadata(&[]);
    let (packages, nodes) =
        (packages(&metadata, "id"), metadata["resolve"]["nodes"].as_array().unwrap());
    let nodes: BTreeMap<_, _> =
        nodes.iter().map(|node| (node["id"].as_str().unwrap(), node)).collect();
    let is_published = |id: &&str| PUBLISHED.iter().any(|(name, _)| packages[id]["name"] == *name);
    let mut next: Vec<&str> = packages.keys().copied().filter(is_published).collect();
    let promised = version(packages[next[0]]).unwrap();
    let mut seen = BTreeSet::new();
    while let Some(id) = next.pop() {
        if !seen.insert(id) {
            continue;
        }
        let needed = version(packages[id]);
        assert!(needed.is_none_or(|needed| needed <= promised), "{id} needs a newer Rust");
        for used in nodes[id]["deps"].as_array().unwrap() {
            let is_shipped =
                used["dep_kinds"].as_array().unwrap().iter().any(|k| k["kind"] != "dev");
            if is_shipped && !NEWER.contains(&used["name"].as_str().unwrap()) {
                next.push(used["pkg"].as_str().unwrap());
            }
        }
    }
    assert!(seen.len() > 100, "{}", seen.len());
}
