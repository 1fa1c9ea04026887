"""Tests of the comparisons: each kind of breaking change is reported, and compatible changes are not."""

import json
import re
import tempfile
import unittest
from pathlib import Path
from unittest import mock

from . import breaks, catalog, flags, rust_api
from .build import RUSTDOC_JSON, run
from .compare import Parameter, json_changes, parameter_changes, without_internal_times
from .manual import Manual
from .python_api import describe
from .rust_surface import Surface
from .rustdoc import Crates
from .transcript import series


def crates(**sources: str) -> Crates:
    """Document crates, each of which depends on those before it."""
    docs = []
    with tempfile.TemporaryDirectory() as directory:
        externs: list[str] = []
        for name, source in sources.items():
            common = ["-", f"--crate-name={name}", "--crate-type=lib", "--edition=2024", *externs]
            docs.append(json.loads(run("rustdoc", *common, *RUSTDOC_JSON, stdin=source, env={"RUSTC_BOOTSTRAP": "1"})))
            if len(docs) < len(sources):
                metadata = Path(directory, f"lib{name}.rmeta")
                run("rustc", *common, f"--emit=metadata={metadata}", stdin=source)
                externs.append(f"--extern={name}={metadata}")
    return Crates(docs)


# Each case: a module in the release, the same module today, and a part of the expected report.
BREAKING = [
    ("pub fn f() {}", "fn f() {}", "::f"),
    ("pub struct S; impl S { pub fn m(&self) {} }", "pub struct S;", "S::m"),
    ("pub struct S; impl S { pub fn m(&self) {} }", "pub struct S; impl S { pub fn m(&mut self) {} }", "S::m"),
    ("pub fn f(_: Option<u8>) {}", "pub fn f(_: Option<u16>) {}", "Option<u8>"),
    ("pub fn f<T>(_: T) {}", "pub fn f<T: Send>(_: T) {}", "::f"),
    ("pub fn f(_: impl Send) {}", "pub fn f(_: impl Sync) {}", "Send"),
    ("pub fn f() {}", "pub async fn f() {}", "::f"),
    ("pub async fn f() -> u8 { 0 }", "pub fn f() -> impl Future<Output = u16> { async { 0 } }", "::f"),
    ("pub fn f(_: &str) -> impl Future<Output = u8> + use<> { async { 0 } }", "pub async fn f(_: &str) -> u8 { 0 }", "::f"),
    ("pub struct S; impl S { pub fn m<'a>(&'a self, _: &str) {} }", "pub struct S; impl S { pub fn m<'a>(&'a self, _: &'a str) {} }", "S::m"),
    ("pub const fn f() {}", "pub fn f() {}", "const fn"),
    ("pub const C: u8 = 0;", "pub const C: u16 = 0;", "C u8"),
    ("pub enum E { A }", "pub enum E { A, B }", "gained B"),
    ("pub enum E { A, B }", "pub enum E { B, A }", "reordered"),
    ("pub enum E { A { x: u8 } }", "pub enum E { A { x: u8, y: u8 } }", "gained y"),
    ("pub enum E { A }", "#[non_exhaustive] pub enum E { A }", "no longer an exhaustive"),
    ("#[non_exhaustive] pub enum E { A, B }", "#[non_exhaustive] pub enum E { A }", "E::B"),
    ("pub struct S { pub x: u8 }", "pub struct S { pub x: u8, pub y: u8 }", "gained y"),
    ("pub struct S { pub x: u8 }", "pub struct S { pub x: u8, y: u8 }", "constructor"),
    ("pub struct S(pub u8, u8);", "pub struct S(pub i8, u8);", "S::0 u8"),
    ("pub trait T {}", "pub trait T { #[doc(hidden)] fn m(&self); }", "now requires m"),
    ("pub trait T { fn m(&self) {} }", "pub trait T { fn m(&self); }", "now requires m"),
    ("pub trait T {}", "pub trait T { fn m<A>(&self) {} }", "dyn"),
    ("pub trait T {} impl T for u8 {}", "pub trait T {}", "for u8"),
    ("pub trait T {} impl<A: Send> T for A {}", "pub trait T {}", "for A"),
    ("#[derive(Clone)] pub struct S;", "pub struct S;", "Clone"),
    ("pub struct S(u8);", "pub struct S(std::rc::Rc<u8>);", "Send"),
]
COMPATIBLE = [
    ("pub async fn f(_: &str) -> u8 { 0 }", "pub fn f(_: &str) -> impl Future<Output = u8> + use<> { async { 0 } }"),
    ("pub struct S; impl S { pub fn m<'a>(&'a self, _: &'a str) {} }", "pub struct S; impl S { pub fn m<'a>(&'a self, _: &str) {} }"),
    ("pub fn f(a: u8) {}", "/// Docs.\n#[deprecated] #[doc(hidden)] pub const fn f(b: u8) {} pub fn g() {}"),
    ("pub struct S; pub fn f(_: S) {}", "mod inner { pub struct S; } pub use inner::*; pub fn f(_: S) {}"),
    ("pub struct S; pub fn f(_: S) {}", "pub struct A; pub use A as S; pub fn f(_: A) {}"),
    ("pub struct S { x: u8 } pub fn f(_: S) {}", "pub struct A { y: u8 } pub type S = A; pub fn f(_: A) {}"),
    ("#[non_exhaustive] pub enum E { A }", "#[non_exhaustive] pub enum E { A, B }"),
    ("#[non_exhaustive] pub struct S { pub x: u8 }", "#[non_exhaustive] pub struct S { pub x: u8, pub y: u8 }"),
    ("pub trait T {}", "pub trait T { fn m(&self) {} }"),
    ("#[doc(hidden)] pub fn f() {} #[deprecated] pub fn g() {} #[doc(hidden)] pub mod inner { pub fn h() {} }", ""),
    ("pub struct S; impl S { #[doc(hidden)] pub fn m(&self) {} #[deprecated] pub fn n(&self) {} }", "pub struct S;"),
    ("pub struct S; #[doc(hidden)] impl S { pub fn m(&self) {} }", "pub struct S;"),
    ("pub struct S { pub x: u8, #[doc(hidden)] pub y: u8 }", "pub struct S { pub x: u8 }"),
    ("pub enum E { A, #[doc(hidden)] B }", "pub enum E { A }"),
    ("pub trait T { #[doc(hidden)] fn m(&self); }", "pub trait T { #[doc(hidden)] fn n(&self); }"),
    ("pub struct S; #[doc(hidden)] pub trait T {} impl T for S {}", "pub struct S;"),
]


def changes(old: Crates, new: Crates, page: str = "") -> list[str]:
    """Compare the crates, for a release whose manual is this page."""
    return list(rust_api.compare(Surface(old, Manual([page]), Manual([page])), new))


def changes_of(cases: list[tuple[str, ...]]) -> list[str]:
    old, new = ("".join(f"pub mod m{n} {{ {case[side]} }}" for n, case in enumerate(cases)) for side in (0, 1))
    return changes(crates(awa=old), crates(awa=new))


def removed_paths(reported: list[str]) -> list[str]:
    return [line.split()[4] for line in reported if line.startswith("removed or changed: path ")]


class RustApi(unittest.TestCase):
    def test_breaking_changes_are_reported(self) -> None:
        reported = changes_of(list(BREAKING))
        for n, (_, new, expected) in enumerate(BREAKING):
            with self.subTest(new):
                self.assertIn(expected, "\n".join(line for line in reported if f"::m{n}::" in line))

    def test_compatible_changes_pass(self) -> None:
        self.assertEqual(changes_of(list(COMPATIBLE)), [])

    def test_items_are_followed_across_crates(self) -> None:
        item = "pub struct S; impl S { pub fn m(self) {} }"
        old = crates(awa_core="", awa=item)
        moved = crates(awa_core=f"mod inner {{ {item} }} pub use inner::*;", awa="pub use awa_core::*;")
        self.assertEqual(changes(old, moved), [])
        unexported = crates(awa_core=item, awa="")
        self.assertIn("removed or changed: path awa::S to awa::S", changes(moved, unexported))

    def test_only_the_enums_of_the_models_may_grow_and_only_at_their_end(self) -> None:
        awa = "pub use awa_model_tests::*;"
        old = crates(awa_model_tests="pub enum Op { A } pub enum Said { A }", awa=f"{awa} pub enum State {{ A }}")
        new = crates(awa_model_tests="pub enum Op { A, B } pub enum Said { B, A }", awa=f"{awa} pub enum State {{ A, B }}")
        self.assertEqual(changes(old, new), [f"exhaustive type awa::{name} gained B" for name in ("Said", "State")])

    def test_the_engines_glob_protects_only_what_the_manual_names(self) -> None:
        core = """
            pub enum Ring { Queue, Lease } pub struct Prune; pub struct Listed; #[doc(hidden)] pub struct Hidden;
            pub mod limits { pub const MAX: u8 = 0; pub const PROTOCOL: u8 = 0; }
        """
        awa = "pub mod engine { pub use awa_core::*; pub use awa_core::Listed; }"
        old = crates(awa_core=core, awa=awa)
        page = "Prose about PROTOCOL.\n```rust\nuse awa::{engine::{Hidden, Ring}};\nstruct Prune;\n```\n`engine::limits` has `MAX`."
        removed = removed_paths(changes(old, crates(awa_core="", awa="pub mod engine {}"), page))
        self.assertCountEqual(removed, [f"awa::engine::{name}" for name in ("Listed", "Ring", "limits", "limits::MAX")])
        smaller = crates(awa_core=core.replace(", Lease", ""), awa=awa)
        self.assertIn("removed or changed: variant awa::engine::Ring::Lease", changes(old, smaller, page))
        self.assertEqual(changes(old, smaller), [])

    def test_a_module_may_replace_the_reexport_of_another(self) -> None:
        core = "pub mod rules { pub struct Floor; pub struct Other; }"
        old = crates(awa_core=core, awa="pub mod engine { pub use awa_core::*; }")
        new = crates(awa_core=core, awa="pub mod engine { pub mod rules { pub use awa_core::rules::Floor; } }")
        self.assertEqual(changes(old, new, "`awa::engine::rules::Floor` is `awa_core::rules::Floor`."), [])

    def test_the_variants_of_the_engines_lists_are_not_protected(self) -> None:
        awa = "pub mod engine { pub use awa_core::{Ring, Step}; }"
        old, new = (crates(awa_core=f"pub enum Ring {{ {of} }} pub enum Step {{ {of} }}", awa=awa) for of in ("A, B", "A"))
        self.assertEqual(set(re.findall(r"awa::engine::(\w+)", "\n".join(changes(old, new)))), {"Ring"})

    def test_an_engine_crate_protects_only_the_members_that_the_manual_names(self) -> None:
        old = crates(awa_core="pub enum Plan { A, B } impl Plan { pub fn shown(&self) {} pub fn other(&self) {} } pub struct S;")
        page = "`awa_core::Plan` has `Plan::A`, `B` and `plan.shown()`."
        self.assertEqual(changes(old, crates(awa_core="pub enum Plan { A } impl Plan { pub fn shown(&self) {} }"), page), [])
        reported = changes(old, crates(awa_core="pub enum Plan {}"), page)
        self.assertEqual(set(re.findall(r"Plan::(\w+)", "\n".join(reported))), {"A", "shown"})

    def test_a_hidden_export_is_protected_if_the_manual_uses_it_and_it_is_not_deprecated(self) -> None:
        module = "pub mod admin { pub struct Used; pub struct Unused; pub struct Old; }"
        old = crates(awa=f"{module} #[doc(hidden)] pub use admin::*; #[deprecated] pub use admin::Old as Older;")
        self.assertEqual(changes(old, crates(awa=module), "`awa::Older`"), [])
        self.assertIn("awa::Used", removed_paths(changes(old, crates(awa=module), "`awa::Used`")))

    def test_an_unprotected_type_in_a_signature_may_move(self) -> None:
        old = crates(awa_core="pub struct Claim;", awa="pub mod engine { pub use awa_core::*; } pub fn f(_: engine::Claim) {}")
        new = crates(awa_core="pub mod steps { pub struct Claim; }", awa="pub mod engine {} pub fn f(_: awa_core::steps::Claim) {}")
        self.assertEqual(changes(old, new), [])

    def test_a_feature_that_is_no_longer_default_is_reported_unless_it_is_the_engines(self) -> None:
        for name, expected in [("awa", {"feature awa/default enables tls"}), ("awa-driver", set())]:
            old, new = ({"name": name, "targets": [], "features": {"tls": [], "default": on}} for on in (["tls"], []))
            before, after = (set(rust_api.cargo_facts([package], Manual([]))) for package in (old, new))
            self.assertEqual(before - after, expected)


class Json(unittest.TestCase):
    def test_fields_types_and_words_must_stay(self) -> None:
        old = {"jobs": [{"id": 1, "state": "failed", "error": None}], "ok": True}
        new = {"jobs": [{"id": "1", "state": "dead"}], "ok": False}
        expected = [
            "$.jobs[0].id was integer, and is string",
            "$.jobs[0].state was 'failed', and is 'dead'",
            "$.jobs[0].error is missing",
            "$.ok was True, and is False",
        ]
        self.assertEqual(list(json_changes(old, new)), expected)
        self.assertEqual(list(json_changes([1], [])), ["$[0] is missing"])

    def test_additions_numbers_and_sentences_may_change_unless_exact(self) -> None:
        old, new = {"id": 1, "text": "It is late.", "list": ["a"]}, {"id": 2, "text": "Late.", "list": ["b", "a"], "new": 0}
        self.assertEqual(list(json_changes(old, new)), [])
        self.assertEqual(len(list(json_changes(old, new, exact=True))), 3)

    def test_only_internal_times_are_ignored(self) -> None:
        jobs = [{"job": 9999, "run_at": f"{year}-12-31T00:00:00Z"} for year in ("2999", "9999", "10000", "+010000")]
        self.assertEqual(without_internal_times({"jobs": jobs}), {"jobs": [jobs[0], *[{"job": 9999}] * 3]})

    def test_a_scrape_keeps_its_types_and_labels_but_not_its_values(self) -> None:
        old = '# TYPE jobs gauge\njobs{queue="a",state="failed"} 1\n'
        for part, replacement, count in [(" 1", " 2", 0), ("}", ',new="b"}', 0), ("gauge", "counter", 1), ("state", "is", 1)]:
            self.assertEqual(len(list(json_changes(series(old), series(old.replace(part, replacement))))), count)


CLI_REFERENCE = """
| `-q`, `--quiet` | Hide progress. |

### Filter options

| `--queue <QUEUE>` | Only jobs in this queue. Alias: `--all-of`. |

### Input options

| `--format <FORMAT>` | Format of the input. |

## awa retry

Alias: `retry-failed`.

It takes the [filter options](#filter-options).

| Argument | Description |
| `--state <STATE>` | The state.<br>`failed`: The default<br>`cancelled` |
"""
SQL_REFERENCE = """
`awa.enqueue(queue)` adds a job to the queue. `select host from awa.workers` activates nothing.

## Internal objects

Only Awa calls `activate`.
"""


class Flags(unittest.TestCase):
    def removing(self, argument: str) -> list[str]:
        """Compare with a binary that rejects this argument, with or without a value."""
        with tempfile.TemporaryDirectory() as directory:
            old, new = Path(directory, "old"), Path(directory, "new")
            old.write_text("#!/bin/sh\n")
            new.write_text(f"#!/bin/sh\nfor each; do case $each in {argument} | {argument}=*) exit 2;; esac; done\n")
            for binary in (old, new):
                binary.chmod(0o755)
            return list(flags.compare(CLI_REFERENCE, old, new))

    def test_removing_a_documented_name_is_reported(self) -> None:
        for argument in ["retry", "retry-failed", "--queue", "--all-of", "--state=cancelled", "--quiet", "-q"]:
            with self.subTest(argument):
                self.assertRegex("\n".join(self.removing(argument)), f"rejected: awa (retry )?{argument}")

    def test_removing_an_undocumented_name_passes(self) -> None:
        for argument in ["--job", "--format", "--state=retryable", "hidden-command"]:
            self.assertEqual(self.removing(argument), [])


class Sql(unittest.TestCase):
    def test_only_documented_functions_and_columns_must_stay(self) -> None:
        objects = [["enqueue"], ["activate"], ["workers", "host"], ["workers", "protocol"], ["leases", "host"]]
        old = [{"name": ".".join(identifiers), "inputs": None, "identifiers": identifiers} for identifiers in objects]
        expected = ["removed or changed: enqueue", "removed or changed: workers.host"]
        self.assertEqual(list(catalog.compare(SQL_REFERENCE, old, [])), expected)


class Breaks(unittest.TestCase):
    def test_a_deliberate_break_hides_no_other_problem(self) -> None:
        problems = ["rejected: awa old", "rejected: awa doctor"]
        with mock.patch.dict(breaks.DELIBERATE, {"flags": ["^rejected: awa old$"]}, clear=True):
            self.assertEqual(list(breaks.unlisted("flags", problems)), ["rejected: awa doctor"])
            self.assertEqual(list(breaks.unlisted("sql", problems)), problems)


class Signatures(unittest.TestCase):
    def test_only_optional_parameters_may_be_appended(self) -> None:
        a, b, c = Parameter("a", "text", None), Parameter("b", "int", "1"), Parameter("c", "int", "0")
        self.assertEqual(list(parameter_changes([a, b], [a._replace(default="''"), b, c])), [])
        for new, expected in [
            ([a], "lost the parameter b"),
            ([a, c, b], "moved the parameter b"),
            ([a, b._replace(positional=False)], "moved the parameter b"),
            ([a, b._replace(type="bigint")], "changed the type of b from int to bigint"),
            ([a, b._replace(default="2")], "changed the default of b from 1 to 2"),
            ([a, b, c._replace(default=None)], "requires the new parameter c"),
        ]:
            self.assertEqual(list(parameter_changes([a, b], new)), [expected])

    def test_python_methods_are_described(self) -> None:
        class Schema:
            def cancel(self, job: int, *, grace: int = 10) -> None: ...

        parameters = dict(describe("Schema", Schema))["Schema.cancel"]
        self.assertEqual(parameters[1:], [Parameter("job", "", None), Parameter("grace", "", "10", positional=False)])
