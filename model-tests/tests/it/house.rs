//! Checks the repository's own rules: allowed dependencies, one name in five homes, every
//! requirement with a test.

use std::collections::{BTreeMap, BTreeSet};
use std::fs;
use std::path::{Path, PathBuf};
use std::process::Command;

use awa_core::{Gate, Slot, Step};

pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).parent().unwrap().to_path_buf()
}

/// Crates that each crate may use beside itself (ARCHITECTURE.md, "Crates").
const MAY_USE: &[(&str, &[&str])] = &[
    ("awa-core", &["serde"]),
    ("awa-sqlgen", &["awa-core", "postgres-types", "bytes", "hex"]),
    (
        "awa-connect",
        &[
            "awa-sqlgen",
            "futures-util",
            "tokio-postgres",
            "socket2",
            "tokio",
            "tracing",
            "whoami",
            // For TLS, behind a feature.
            "rustls",
            "rustls-native-certs",
            "tokio-postgres-rustls",
            "x509-cert",
        ],
    ),
    (
        "awa-driver",
        &[
            "awa-connect",
            "awa-core",
            "awa-sqlgen",
            "awa-migrations",
            "tokio-postgres",
            "bytes",
            "futures-util",
            "tokio",
            "tracing",
            "whoami",
        ],
    ),
    ("awa-migrations", &["awa-core", "awa-sqlgen", "hex", "sha2"]),
    ("awa-world", &["awa-core", "hex"]),
    ("awa-model-tests", &["awa-core", "awa-world", "hex", "proptest"]),
    ("awa-macros", &["proc-macro2", "quote", "syn"]),
    (
        "awa",
        &[
            "anyhow",
            "awa-driver",
            "awa-macros",
            "awa-world",
            "croner",
            "futures-util",
            "hex",
            "jiff",
            "metrics",
            "serde",
            "serde_json",
            "sha2",
            "tokio",
            "tracing",
            "tracing-subscriber",
        ],
    ),
    (
        "awa-sim",
        &[
            "awa",
            "awa-core",
            "awa-devpg",
            "awa-driver",
            "awa-model-tests",
            "futures-util",
            "serde",
            "serde_json",
            "tokio",
            "tracing",
        ],
    ),
    ("awa-sqlx", &["awa-driver", "log", "sqlx-core", "sqlx-postgres", "tokio", "tracing"]),
    (
        "awa-page",
        &[
            "awa",
            "awa-core",
            "axum",
            "futures-util",
            "getrandom",
            "maud",
            "serde",
            "serde_json",
            "sha2",
            "subtle",
            "tokio",
            "tracing",
        ],
    ),
    (
        "awa-cli",
        &[
            "awa",
            "awa-core",
            "awa-devpg",
            "awa-page",
            // For the page.
            "axum",
            "clap",
            "clap_complete",
            "csv",
            "encoding_rs",
            "futures-util",
            "hex",
            "indicatif",
            "jiff",
            // For `/metrics`, without its own HTTP server.
            "metrics-exporter-prometheus",
            "rustix",
            "serde",
            "serde_json",
            "sha2",
            "strsim",
            "tempfile",
            "tokio",
            "tracing",
            "tracing-appender",
            "tracing-subscriber",
            "unicode-width",
            "whoami",
        ],
    ),
    (
        "awa-lab",
        &["anyhow", "awa", "awa-core", "awa-devpg", "awa-sqlx", "clap", "serde", "sqlx", "tokio"],
    ),
    (
        "awa-bench",
        &[
            "anyhow",
            "awa",
            "awa-core",
            "awa-devpg",
            "awa-lab",
            "awa-page",
            "awa-sqlx",
            "axum",
            "clap",
            "comfy-table",
            "futures-util",
            "hdrhistogram",
            "indicatif",
            "plotters",
            "rustix",
            "serde",
            "serde_json",
            "sqlx",
            "tokio",
        ],
    ),
];

fn metadata() -> serde_json::Value {
    let cargo = std::env::var("CARGO").unwrap_or_else(|_| "cargo".to_owned());
    let out = Command::new(cargo)
        .args(["metadata", "--format-version=1", "--no-deps", "--offline"])
        .current_dir(root())
        .output()
        .unwrap();
    assert!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    serde_json::from_slice(&out.stdout).unwrap()
}

#[test]
fn crates_use_only_what_their_room_allows() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().unwrap();
    for (name, allowed) in MAY_USE {
        let package = packages.iter().find(|p| p["name"] == *name).unwrap();
        for dependency in package["dependencies"].as_array().unwrap() {
            let shipped = dependency["kind"].is_null();
            let used = dependency["name"].as_str().unwrap();
            assert!(!shipped || allowed.contains(&used), "{name} must not use {used}");
        }
    }
}

/// So that tests of other programs can use the models.
#[test]
fn the_models_need_only_core_and_the_world() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().unwrap();
    let models = packages.iter().find(|p| p["name"] == "awa-model-tests").unwrap();
    let uses = models["dependencies"].as_array().unwrap().iter();
    let needed = uses.filter(|d| d["kind"].is_null() && d["optional"] == false);
    assert!(needed.map(|d| &d["name"]).eq(["awa-core", "awa-world"]), "{models}");
}

#[test]
fn an_oracle_never_sees_sql() {
    let metadata = metadata();
    let packages = metadata["packages"].as_array().unwrap();
    let oracle = packages.iter().find(|p| p["name"] == "awa-model-tests").unwrap();
    let uses: Vec<_> = oracle["dependencies"].as_array().unwrap().iter().collect();
    for dependency in uses {
        let used = dependency["name"].as_str().unwrap();
        assert!(
            !["awa-sqlgen", "awa-connect", "awa-driver", "awa"].contains(&used),
            "an oracle peeks at {used}"
        );
    }
}

#[test]
fn core_knows_no_clock_no_chance_no_sql() {
    let banned = [
        "std::",
        "HashMap",
        "HashSet",
        "SystemTime",
        "rand::",
        "ready_entries",
        "done_entries",
        "select ",
        "insert into",
        "queue_ring_state",
    ];
    for file in sources(&root().join("core/src"), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        let shipped = text.split("#[cfg(test)]").next().unwrap();
        for line in shipped.lines().filter(|l| !l.trim_start().starts_with("//")) {
            for word in banned {
                assert!(!line.contains(word), "{}: {line}", file.display());
            }
        }
    }
}

/// The fleet simulator replays a seed only if it schedules every task and tokio chooses nothing at random.
#[test]
fn the_library_leaves_no_choice_to_tokio() {
    for file in sources(&root().join("awa/src"), "rs") {
        // The first spawns for all others; the rest run only on a server, or in tests.
        let exempt = ["process.rs", "database.rs", "tests.rs"];
        if exempt.iter().any(|name| file.ends_with(name)) {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap();
        let shipped = text.split("#[cfg(test)]").next().unwrap().lines();
        let code: String = shipped.map(str::trim).filter(|line| !line.starts_with("//")).collect();
        assert_eq!(
            code.matches("select! {").count(),
            code.matches("select! {biased;").count(),
            "{file:?}"
        );
        for word in ["tokio::spawn(", "RandomState", "HashMap", "HashSet"] {
            assert!(!code.contains(word), "{}: {word}", file.display());
        }
    }
}

/// A driver that wraps another must behave like it, so only the methods of `Driver` may tell drivers apart.
#[test]
fn nothing_asks_for_the_type_of_a_driver() {
    // These downcast handlers' state, errors and panics, and the test helpers' own driver.
    let exempt =
        ["handler/states.rs", "failure.rs", "failure/classify.rs", "catch_panic.rs", "testing.rs"];
    for directory in ["awa/src", "driver/src"] {
        for file in sources(&root().join(directory), "rs") {
            let text = fs::read_to_string(&file).unwrap();
            let words = [".downcast", "dyn Any", "TypeId"];
            let downcasts = words.iter().any(|word| text.contains(word));
            let may = exempt.iter().any(|name| file.ends_with(name)) && !text.contains("Sessions");
            assert!(may || !downcasts, "{}: add a method to `Driver` instead", file.display());
        }
    }
}

#[test]
fn a_service_gets_tls_by_default() {
    let metadata = metadata();
    let mut packages = metadata["packages"].as_array().unwrap().iter();
    let awa = packages.find(|package| package["name"] == "awa").unwrap();
    assert_eq!(awa["features"]["default"], serde_json::json!(["tls"]));
}

/// A preview agrees with its action only if both come from `Client::jobs`.
#[test]
fn front_ends_change_jobs_only_through_a_selection() {
    let methods = [
        "cancel_by_key",
        "cancel_waiting",
        "retry_failed_by_",
        "retry_from_step",
        "retry_fresh",
        "retry_forgetting",
    ];
    let mut banned = Vec::from(methods.map(|name| format!(".{name}")));
    banned.push("Client::retry_failed_by_".to_owned());
    // Other types have methods of these names, so the receiver tells them apart.
    for name in ["cancel", "retry"] {
        let receivers = ["client.", "client().await?.", "Client::"];
        banned.extend(receivers.map(|receiver| format!("{receiver}{name}(")));
    }
    let mut found = Vec::new();
    for file in ["cli/src", "page/src"].iter().flat_map(|dir| sources(&root().join(dir), "rs")) {
        let text = fs::read_to_string(&file).unwrap();
        let code: String =
            text.lines().map(str::trim).filter(|line| !line.starts_with("//")).collect();
        let used = banned.iter().filter(|call| code.contains(*call));
        found.extend(used.map(|call| format!("{}: {call}", file.display())));
    }
    assert!(found.is_empty(), "use `Client::jobs` instead: {found:#?}");
}

/// A replaced name is deleted, unless a release has documented it.
#[test]
fn no_name_is_deprecated() {
    for file in sources(&root(), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        let is_marked = text.lines().any(|line| line.trim_start().starts_with("#[deprecated"));
        assert!(!is_marked, "{}", file.display());
    }
}

/// The directories whose code a user runs, apart from the SQL and its rendering.
const PRODUCT: [&str; 6] = ["core/src", "driver/src", "sqlx/src", "awa/src", "cli/src", "page/src"];

/// The words of the product's files, without comments and unit tests.
fn words_of_the_product() -> BTreeMap<PathBuf, BTreeSet<String>> {
    let mut words = BTreeMap::new();
    for file in PRODUCT.iter().flat_map(|dir| sources(&root().join(dir), "rs")) {
        let text = fs::read_to_string(&file).unwrap();
        let shipped = text.split("#[cfg(test)]\nmod tests {").next().unwrap();
        let code = shipped.lines().filter(|line| !line.trim_start().starts_with("//"));
        let split = code.flat_map(|line| line.split(|c: char| !c.is_alphanumeric() && c != '_'));
        words.insert(file, split.map(str::to_owned).collect());
    }
    words
}

/// A replaced step is deleted, so that the models and the snapshots check only what ships.
#[test]
fn the_product_names_every_step() {
    // These declare or interpret steps, and send none.
    let exempt = ["core/src/step.rs", "core/src/step", "awa/src/testing"].map(|it| root().join(it));
    let mut words = words_of_the_product();
    words.retain(|file, _| !exempt.iter().any(|path| file.starts_with(path)));
    let mut unused = Step::NAMES.to_vec();
    unused.retain(|step| !words.values().any(|of_file| of_file.contains(*step)));
    assert!(unused.is_empty(), "no product code sends {unused:?}");
}

/// `Client::jobs`, schedules and previews have their own operations, and the models must race those.
#[test]
fn no_replaced_operation_returns() {
    let replaced =
        ["ExplainPrune", "FindDownstream", "FindGivenUp", "FireAlone", "MoveJob", "RetryTogether"];
    for (file, words) in words_of_the_product() {
        for name in replaced {
            assert!(!words.contains(name), "{}: {name}", file.display());
        }
    }
}

/// Whatever `awa` exports is protected, so a glob would publish each new operation and step.
#[test]
fn the_library_names_what_it_exports_from_core() {
    for file in sources(&root().join("awa/src"), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        for rest in text.split("pub use awa_driver::core").skip(1) {
            let names = rest.split(';').next().unwrap();
            assert!(!names.contains('*'), "{}: {names}", file.display());
        }
    }
}

#[test]
fn no_module_keeps_replaced_code() {
    let banned = ["compat.rs", "deprecated.rs", "forwarders", "forwarders.rs", "superseded"];
    let root = root();
    for file in files(&root) {
        let path = file.strip_prefix(&root).unwrap();
        let is_banned = path.iter().any(|part| banned.iter().any(|name| part == *name));
        assert!(!is_banned, "{}", path.display());
    }
}

/// Only the schema keeps objects of activation, which programs of v063 use during a rolling deploy.
#[test]
fn the_product_has_no_remains_of_releases_before_v063() {
    let activation = ["activat", "awa10", "awa11", "olderprograms", "older_protocol"];
    for dir in PRODUCT {
        assert_absent(dir, "rs", &activation);
    }
    assert_absent("core/src", "rs", &["\n    added {"]);
    assert_absent("page/src", "rs", &["\"/failures/"]);
    assert_absent("correctness", "tla", &["oldbinaries", "oldprune"]);
}

/// A migration grants new objects to the existing roles, so nothing else needs to allow for grants that predate an object.
#[test]
fn nothing_allows_for_old_grants() {
    for dir in PRODUCT {
        assert_absent(dir, "rs", &["without_record"]);
    }
    for (file, words) in phrases_of_the_product() {
        assert!(!words.contains(" to public "), "{}: a grant to PUBLIC", file.display());
    }
    assert_absent("sqlgen/sql/leaf", "sql", &["'always'"]);
}

/// Code may serve v063 or read stored data. It names the version, which tells when it can be deleted.
#[test]
fn the_product_names_the_release_that_it_allows_for() {
    // An "earlier worker" is one that has run a job before.
    let banned = [
        "older binar",
        "older leader",
        "older program",
        "older release",
        "older worker",
        "earlier binar",
        "earlier leader",
        "earlier program",
        "earlier release",
    ];
    for (file, words) in phrases_of_the_product() {
        for banned in banned {
            assert!(!words.contains(banned), "{}: {banned}", file.display());
        }
    }
}

/// The product's Rust and SQL files, as lowercase words between single spaces. Numbered migrations never change, and are left out.
fn phrases_of_the_product() -> BTreeMap<PathBuf, String> {
    let dirs = PRODUCT.iter().chain(&["sqlgen/src", "sqlgen/sql", "migrations/sql"]);
    let mut phrases = BTreeMap::new();
    for file in dirs.flat_map(|dir| files(&root().join(dir))) {
        let is_code = file.extension().is_some_and(|it| it == "rs" || it == "sql");
        let is_numbered = file.file_name().unwrap().to_string_lossy().starts_with("v0");
        if !is_code || is_numbered {
            continue;
        }
        let text = fs::read_to_string(&file).unwrap().to_lowercase();
        let words = text.split(|c: char| !c.is_alphanumeric()).filter(|word| !word.is_empty());
        phrases.insert(file, Vec::from_iter(words).join(" "));
    }
    phrases
}

/// Fails if a file has one of the `banned` texts, which are lowercase, in any case.
fn assert_absent(dir: &str, extension: &str, banned: &[&str]) {
    for file in sources(&root().join(dir), extension) {
        let text = fs::read_to_string(&file).unwrap().to_lowercase();
        for banned in banned {
            assert!(!text.contains(banned), "{}: {banned}", file.display());
        }
    }
}

#[test]
fn sql_stands_only_in_sql_files() {
    for room in ["connect/src", "driver/src", "awa/src", "cli/src", "page/src", "sqlgen/src"] {
        for file in sources(&root().join(room), "rs") {
            let text = fs::read_to_string(&file).unwrap();
            let shipped = text.split("#[cfg(test)]").next().unwrap();
            for line in shipped.lines().filter(|l| !l.trim_start().starts_with("//")) {
                let lower = line.to_lowercase();
                for word in [
                    "\"select ",
                    "\"insert ",
                    "\"delete from",
                    "\"update ",
                    "\"with ",
                    "\"lock table",
                ] {
                    assert!(!lower.contains(word), "{}: {line}", file.display());
                }
            }
        }
    }
}

/// PostgreSQL shows a value that nobody has drawn yet to those who read a sequence as a table: docs/internals/claim-protocol.md, A0.
/// That happens only within `nextval`, which also sets `is_called`.
#[test]
fn no_statement_reads_a_sequence_as_a_table() {
    // Released migrations, and scripts that grant rights on sequences.
    let exempt = |file: &Path| {
        let file = file.to_string_lossy();
        file.contains("migrations/sql/v0") || file.contains("migrations/sql/grants/")
    };
    let rooms = ["sqlgen/sql", "migrations/sql"].map(|room| sources(&root().join(room), "sql"));
    for file in rooms.into_iter().flatten().filter(|file| !exempt(file)) {
        let text = fs::read_to_string(&file).unwrap().replace("_seq where not is_called)", "");
        for word in text.split(|c: char| !(c.is_alphanumeric() || "_.{}".contains(c))) {
            let table = word.strip_prefix("{schema}.").is_some_and(|name| name.ends_with("_seq"));
            assert!(!table, "{}: {word}", file.display());
        }
    }
}

/// A file declares its parameters by name, as sqlgen/src/declaration.rs describes.
#[test]
fn no_statement_has_numbered_parameters() {
    for file in sources(&root().join("sqlgen/sql"), "sql") {
        let text = fs::read_to_string(&file).unwrap();
        for rest in text.split('$').skip(1) {
            assert!(!rest.starts_with(|c: char| c.is_ascii_digit()), "{}", file.display());
        }
    }
}

/// PostgreSQL 14 rejects an interval literal of 2^31 microseconds or more, which is only 36 minutes.
#[test]
fn no_interval_literal_counts_microseconds() {
    let rooms = ["sqlgen/sql", "migrations/sql"].map(|room| sources(&root().join(room), "sql"));
    for file in rooms.into_iter().flatten() {
        let text = fs::read_to_string(&file).unwrap();
        for unit in ["microseconds'", "} microsecond'", "} us'"] {
            assert!(!text.contains(unit), "{}: multiply an interval instead", file.display());
        }
    }
}

/// Operations await nothing but the replies to their steps: core makes no other futures, and polls none but to replay them.
#[test]
fn core_awaits_nothing_but_replies() {
    for file in sources(&root().join("core/src"), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        for word in [
            "core::task",
            "core::pin",
            "poll_fn",
            "future::pending",
            "future::ready",
            "impl Future for",
        ] {
            let may = file.ends_with("core/src/operation/replay.rs");
            assert!(may || !text.contains(word), "{} has {word}", file.display());
        }
    }
}

/// The names that `Step::name` can return.
fn step_names() -> BTreeSet<String> {
    let slot = Slot(0);
    let gates = [
        Gate::PendingReady(slot),
        Gate::OpenReceipts(slot),
        Gate::ActiveLeases(slot),
        Gate::OpenClaims(slot),
        Gate::HeldLeases(slot),
        Gate::PinnedHorizon,
    ];
    let gates = gates.map(|gate| Step::Probe { gate }.name());
    let steps = Step::NAMES.iter().copied().filter(|name| *name != "Probe");
    steps.chain(gates).map(str::to_owned).collect()
}

#[test]
fn a_step_has_one_name_in_all_its_homes() {
    let steps = step_names();
    assert!(steps.len() > 40, "{steps:?}");
    let not_steps = ["doctor", "hold", "leaf", "mend", "sequences", "session"]
        .map(|dir| root().join("sqlgen/sql").join(dir));
    let files: BTreeSet<_> = sources(&root().join("sqlgen/sql"), "sql")
        .iter()
        .filter(|p| !not_steps.iter().any(|dir| p.starts_with(dir)))
        .map(|p| p.file_stem().unwrap().to_string_lossy().into_owned())
        .collect();
    for step in &steps {
        assert!(files.contains(step), "sqlgen/sql has no {step}.sql");
    }
    for file in &files {
        // A step may have a second spelling: for one row, for rings that carry nothing, for the open segment, or for dead letters.
        let spellings = ["", "One", "Transient", "Open", "DeadLetter"];
        let known = steps
            .iter()
            .any(|s| file.strip_prefix(s.as_str()).is_some_and(|rest| spellings.contains(&rest)));
        assert!(known, "{file}.sql belongs to no step");
    }
    let world: String = sources(&root().join("world/src"), "rs")
        .iter()
        .map(|p| fs::read_to_string(p).unwrap())
        .collect();
    for step in steps.iter().filter(|s| !s.starts_with("Probe")) {
        assert!(world.contains(&format!("Step::{step}")), "World does not apply {step}");
    }
}

/// The requirements in docs/internals/storage-requirements.md. Each must be held, which means that a test cites it.
fn requirements() -> Vec<String> {
    let text = fs::read_to_string(root().join("docs/internals/storage-requirements.md")).unwrap();
    let rows = text.lines().filter_map(|line| line.strip_prefix("| R"));
    rows.map(|row| format!("R{}", row.split_whitespace().next().unwrap())).collect()
}

const HAZARDS: &[u32] = &[
    1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 23, 24, 25, 26,
    27, 28, 29, 30, 31, 32, 33, 34, 35, 36, 37, 38, 39, 40, 41, 42, 43, 44, 45, 46, 47, 48, 49, 50,
    51, 52, 53, 54, 55, 56, 57, 58, 59, 60, 61, 62, 63, 64, 65, 66, 67, 68, 69, 70, 71, 72, 73, 74,
    75, 76, 77, 78, 79, 80, 81, 82, 83, 84, 85, 86, 87, 88, 89, 90, 91, 92,
];

/// Citations in the doc comments of tests and in the headers of scenario files, with their places. A test's place includes its attributes.
fn citations() -> BTreeMap<String, Vec<String>> {
    let mut cited: BTreeMap<String, Vec<String>> = BTreeMap::new();
    let mut note = |text: &str, place: &str| {
        for word in text.split(|c: char| !(c.is_alphanumeric() || c == '-')) {
            if is_citation(word) {
                cited.entry(word.to_owned()).or_default().push(place.to_owned());
            }
        }
    };
    for file in sources(&root(), "rs") {
        let text = fs::read_to_string(&file).unwrap();
        let mut comment = String::new();
        let mut attributes = String::new();
        for line in text.lines().map(str::trim_start) {
            if line.starts_with("///") || line.starts_with("//") {
                comment.push_str(line);
            } else if line.starts_with("#[") {
                attributes.push_str(line);
            } else {
                let is_test = attributes.contains("test]") || attributes.contains("::test(");
                if is_test && line.contains("fn ") {
                    note(&comment, &format!("{}: {attributes} {line}", file.display()));
                }
                comment.clear();
                attributes.clear();
            }
        }
    }
    for file in sources(&root().join("model-tests/scenarios"), "txt") {
        let text = fs::read_to_string(&file).unwrap();
        for line in text.lines().take_while(|l| l.starts_with('#')) {
            note(line, &file.display().to_string());
        }
    }
    cited
}

fn is_citation(word: &str) -> bool {
    let requirement = word.len() == 7 && (word.starts_with("R026-") || word.starts_with("R032-"));
    let hazard =
        word.len() == 3 && word.starts_with('H') && word[1..].chars().all(|c| c.is_ascii_digit());
    requirement || hazard
}

#[test]
fn every_requirement_and_hazard_has_a_test_that_cites_it() {
    let (cited, requirements) = (citations(), requirements());
    assert_eq!(BTreeSet::from_iter(&requirements).len(), 32 + 18, "{requirements:?}");
    let hazards = HAZARDS.iter().map(|n| format!("H{n:02}"));
    let missing: Vec<_> =
        requirements.into_iter().chain(hazards).filter(|id| !cited.contains_key(id)).collect();
    assert!(missing.is_empty(), "no test cites {missing:?}");
}

#[test]
fn the_quick_tier_tests_every_requirement_through_the_library() {
    let (cited, library) = (citations(), root().join("awa/tests").display().to_string());
    let is_quick = |place: &String| place.starts_with(&library) && !place.contains("#[ignore");
    let mut missing = requirements();
    missing.retain(|id| !cited.get(id).is_some_and(|places| places.iter().any(is_quick)));
    assert!(missing.is_empty(), "no test of the quick tier in awa/tests cites {missing:?}");
}

#[test]
fn the_book_of_limits_is_the_schema_too() {
    let schema = fs::read_to_string(root().join("migrations/sql/v026.sql")).unwrap();
    for ring in [("queue", awa_core::limits::QUEUE_SLOTS), ("claim", awa_core::limits::CLAIM_SLOTS)]
    {
        assert!(schema.contains(&format!("('{}', {}, ", ring.0, ring.1)), "{ring:?}");
    }
}

/// The files below `dir` that have this extension.
pub fn sources(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let mut found = files(dir);
    found.retain(|path| path.extension().is_some_and(|e| e == extension));
    found
}

/// The files below `dir`, except build output and caches.
pub fn files(dir: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).unwrap().map(Result::unwrap) {
        let (path, name) = (entry.path(), entry.file_name().into_string().unwrap());
        let is_hidden = name.starts_with('.') && ![".ci", ".cargo"].contains(&name.as_str());
        if !path.is_dir() {
            found.push(path);
        } else if !is_hidden && name != "target" {
            found.extend(files(&path));
        }
    }
    found.sort();
    found
}
