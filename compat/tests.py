"""Tests of the comparisons: each kind of breaking change is reported, and compatible changes are not."""

import json
import tempfile
import unittest
from pathlib import Path

from . import rust_api
from .build import RUSTDOC_JSON, run
from .compare import Parameter, json_changes, parameter_changes, without_internal_times
from .flags import subcommands
from .python_api import describe
from .transcript import series


def crates(**sources: str) -> rust_api.Crates:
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
    return rust_api.Crates(docs)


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
]


def changes(cases: list[tuple[str, ...]]) -> list[str]:
    old, new = ("".join(f"pub mod m{n} {{ {case[side]} }}" for n, case in enumerate(cases)) for side in (0, 1))
    return list(rust_api.compare(crates(awa=old), crates(awa=new)))


class RustApi(unittest.TestCase):
    def test_breaking_changes_are_reported(self) -> None:
        reported = changes(list(BREAKING))
        for n, (_, new, expected) in enumerate(BREAKING):
            with self.subTest(new):
                self.assertIn(expected, "\n".join(line for line in reported if f"::m{n}::" in line))

    def test_compatible_changes_pass(self) -> None:
        self.assertEqual(changes(list(COMPATIBLE)), [])

    def test_items_are_followed_across_crates(self) -> None:
        item = "pub struct S; impl S { pub fn m(self) {} }"
        old = crates(awa_core="", awa=item)
        moved = crates(awa_core=f"mod inner {{ {item} }} pub use inner::*;", awa="pub use awa_core::*;")
        self.assertEqual(list(rust_api.compare(old, moved)), [])
        unexported = crates(awa_core=item, awa="")
        self.assertIn("removed or changed: path awa::S to awa::S", rust_api.compare(moved, unexported))

    def test_only_the_engines_lists_may_grow_and_only_at_their_end(self) -> None:
        old = crates(awa_core="pub enum Step { A } pub enum Reply { A } pub enum JobState { A }")
        new = crates(awa_core="pub enum Step { A, B } pub enum Reply { B, A } pub enum JobState { A, B }")
        expected = [f"exhaustive type awa_core::{name} gained B" for name in ("JobState", "Reply")]
        self.assertEqual(list(rust_api.compare(old, new)), expected)

    def test_internal_modules_may_change_under_all_their_paths(self) -> None:
        items = """
            #[derive(Clone)] pub struct Facts { pub a: u8 } impl Facts { pub fn m(&self) {} } pub mod nested { pub fn f() {} }
            pub trait T {} impl T for crate::S {} impl From<Facts> for crate::S { fn from(_: Facts) -> Self { Self } }
        """
        engine = "pub mod engine { pub use awa_core::*; }"
        old = crates(awa_core=f"pub struct S; pub mod attempt {{ {items} }} pub mod internal {{ {items} }}", awa=engine)
        new = crates(awa_core="pub struct S; pub mod attempt { pub struct Facts { pub b: u8 } }", awa=engine)
        self.assertEqual(list(rust_api.compare(old, new)), [])

    def test_other_hidden_items_and_exports_of_internal_modules_stay_frozen(self) -> None:
        core = """
            #[doc(hidden)] pub mod attempt { pub enum Named { A } pub enum Far { A } pub mod ids { pub enum Globbed { A } } }
            #[doc(hidden)] #[deprecated] pub use attempt::Named;
            pub use attempt::ids::*;
            #[doc(hidden)] pub mod attempts { pub enum Hidden { A } }
        """
        awa = """
            pub use awa_core::attempt::Far;
            pub mod attempt { pub enum Namesake { A } }
            #[doc(hidden)] pub mod __private { pub enum Expanded { A } }
        """
        old, new = (crates(awa_core=core.replace("{ A }", to), awa=awa.replace("{ A }", to)) for to in ("{ A }", "{ A, B }"))
        reported = [line.split("::")[-1] for line in rust_api.compare(old, new)]
        names = ["Named", "Far", "Globbed", "Hidden", "Namesake", "Expanded"]
        self.assertCountEqual(reported, [f"{name} gained B" for name in names])

    def test_a_public_item_may_move_to_an_internal_module_only_behind_its_path(self) -> None:
        old, moved = crates(awa_core="pub struct S;"), "pub mod internal { pub struct S; }"
        self.assertEqual(list(rust_api.compare(old, crates(awa_core=f"{moved} pub use internal::S;"))), [])
        self.assertIn("removed or changed: struct awa_core::S", rust_api.compare(old, crates(awa_core=moved)))

    def test_a_feature_that_is_no_longer_default_is_reported(self) -> None:
        old, new = ({"name": "awa", "targets": [], "features": {"tls": [], "default": on}} for on in (["tls"], []))
        lost = set(rust_api.cargo_facts([old])) - set(rust_api.cargo_facts([new]))
        self.assertEqual(lost, {"feature awa/default enables tls"})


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


class Help(unittest.TestCase):
    def test_commands_are_found_under_any_heading(self) -> None:
        text = "Usage: awa <COMMAND>\n\nSet up:\n  migrate  Create\n           it\n\nCommands:\n  dead-letter  Move\n  help  Print\n"
        self.assertEqual(subcommands(text + "\nOptions:\n  -q  Hide\n\nExit codes:\n  1  error\n"), ["migrate", "dead-letter"])
        self.assertEqual(subcommands("Usage: awa enqueue [FILE]\n\nFields:\n  kind  The kind\n"), [])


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
