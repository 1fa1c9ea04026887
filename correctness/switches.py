"""Builds a copy of the code that contains many bugs at once, each behind a switch. A build takes minutes, and a test seconds.

A bug in Rust becomes another body of the function around it. A bug in SQL becomes a pair of marked alternatives, which the
functions in `SQL_READERS` resolve. The variable `SWITCHED_ON` lists the numbers of the bugs that a process runs with.
"""

import json
import os
import re
import subprocess
import tempfile
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

ROOT = Path(__file__).resolve().parent.parent
COPY = ROOT / "target/plant/tree"
BUILT = ROOT / "target/plant/target"
TEST_LIMIT_S = 900
# Every text from a SQL file passes through one of these functions, as the named parameter.
SQL_READERS = [
    ("sqlgen/src/template.rs", "without_comments", "text"),
    ("migrations/src/spell.rs", "spell_with", "template"),
]
# rustfmt puts a body's closing brace below the start of its signature.
FUNCTION = re.compile(
    r"^(?P<indent> *)(?P<signature>(?:pub\S* )?(?:const )?(?:async )?fn (?P<name>\w+)(?:(?![;{}]\n).)*)\{\n"
    r"(?P<body>.*?)^(?P=indent)\}",
    re.MULTILINE | re.DOTALL,
)
FINAL_ASYNC_BLOCK = re.compile(r"async move \{(.*)\}\)?\n\Z", re.DOTALL)
SWITCH = """
fn is_switched_on(bug: usize) -> bool {
    extern crate std;
    static ON: std::sync::LazyLock<std::vec::Vec<usize>> = std::sync::LazyLock::new(|| {
        std::env::var("SWITCHED_ON").unwrap().split_whitespace().map(|bug| bug.parse().unwrap()).collect()
    });
    ON.contains(&bug)
}
"""
# For a `const fn` of core, the only crate that may use unstable features. The compiler evaluates constants without bugs.
CONST_SWITCH = """
const fn is_switched_on_const(bug: usize) -> bool {
    const fn never(_: usize) -> bool { false }
    core::intrinsics::const_eval_select((bug,), never, is_switched_on)
}
"""
CONST_FEATURES = "#![feature(const_eval_select, core_intrinsics)] "
CHOOSE_SQL = r"""
fn chosen_sql(text: &str) -> String {
    let choose = |piece| match Vec::from_iter(str::split(piece, '\x02'))[..] {
        [bug, wrong, right] => if is_switched_on(bug.parse().unwrap()) { wrong } else { right },
        _ => piece,
    };
    text.split('\x01').map(choose).collect()
}
"""


class Unfit(Exception):
    """A bug, or the list of them, can't be used as it is."""


@dataclass(frozen=True)
class Edit:
    """Replaces the characters of `file` from `start` to `end` while the bug with this number is on."""

    bug: int
    file: str
    start: int
    end: int
    text: str


@dataclass(frozen=True)
class Binary:
    """A test binary."""

    package: Path
    target: str
    path: str


def is_in_body(function: re.Match[str], edit: Edit) -> bool:
    return function.start("body") <= edit.start and edit.end <= function.end("body")


def is_in_function(source: str, edit: Edit) -> bool:
    return any(is_in_body(function, edit) for function in FUNCTION.finditer(source))


def switched_function(function: re.Match[str], edits: Sequence[Edit]) -> str:
    """Return the function with a chain of `if`s that repeats its body for each bug. Comments mark each, for `bug_at`."""
    source, signature = function.string, function["signature"]
    start, end = function.span("body")
    # All branches must have the same type, which no two async blocks or iterators have.
    block = re.search(r"-> (impl |opaque!\()Future", signature) and FINAL_ASYNC_BLOCK.search(source, start, end)
    if block and all(block.start(1) <= edit.start for edit in edits):
        start, end = block.span(1)
    is_iterator = re.search(r"-> impl \w*Iterator", signature)
    branch = "{{ alloc::vec::Vec::from_iter({{\n{}}}).into_iter() }}" if is_iterator else "{{\n{}}}"
    head, switch = source[function.start() : start] + SWITCH, "is_switched_on"
    if "const fn" in signature and edits[0].file.startswith("core/"):
        head, switch = head + CONST_SWITCH, "is_switched_on_const"
    else:
        head = head.replace("const fn", "fn", 1)
    chain = ""
    for edit in edits:
        body = source[start : edit.start] + edit.text + source[edit.end : end]
        chain += f"\n// bug {edit.bug}\nif {switch}({edit.bug}) {branch.format(body)}\n// bug none\nelse\n"
    return head + chain + branch.format(source[start:end]) + source[end : function.end()]


def switched_rust(source: str, edits: Sequence[Edit]) -> str:
    def switched(function: re.Match[str]) -> str:
        own = [edit for edit in edits if is_in_body(function, edit)]
        return switched_function(function, own) if own else function[0]

    return FUNCTION.sub(switched, source)


def switched_sql(source: str, edits: Sequence[Edit]) -> str:
    for edit in sorted(edits, key=lambda edit: -edit.start):
        right = source[edit.start : edit.end]
        if "\x01" in right:
            raise Unfit(f"two bugs overlap in {edit.file}")
        source = f"{source[: edit.start]}\x01{edit.bug}\x02{edit.text}\x02{right}\x01{source[edit.end :]}"
    return source


def sql_reader(file: str, name: str) -> int:
    """Return where the body of a function in `SQL_READERS` begins."""
    for function in FUNCTION.finditer((ROOT / file).read_text()):
        if function["name"] == name:
            return function.start("body")
    raise Unfit(f"{file} has no function {name}: update SQL_READERS in {Path(__file__).name}")


def switched_files(edits: Sequence[Edit]) -> dict[str, str]:
    """Return the text of each file that differs in the copy."""
    files = {}
    for file in {edit.file for edit in edits}:
        switched = switched_sql if file.endswith(".sql") else switched_rust
        files[file] = switched((ROOT / file).read_text(), [edit for edit in edits if edit.file == file])
    for file, name, parameter in SQL_READERS:
        if file in files:
            raise Unfit(f"no bug can be planted in {file}, which resolves the bugs in SQL")
        source, at = (ROOT / file).read_text(), sql_reader(file, name)
        files[file] = f"{source[:at]}let {parameter} = &*chosen_sql({parameter});\n{source[at:]}{CHOOSE_SQL}{SWITCH}"
    root = "core/src/lib.rs"
    files[root] = CONST_FEATURES + files.get(root, (ROOT / root).read_text())
    return files


def write_copy(edits: Sequence[Edit]) -> None:
    """Copy the working tree, with the edits behind their switches. Write only what differs, so that little is rebuilt."""
    command = ["git", "ls-files", "-z", "--cached", "--others", "--exclude-standard"]
    listed = os.fsdecode(subprocess.run(command, cwd=ROOT, check=True, stdout=subprocess.PIPE).stdout).split("\0")
    wanted = {name for name in listed if (ROOT / name).is_file()}
    for path in [path for path in COPY.rglob("*") if path.is_file()]:
        if str(path.relative_to(COPY)) not in wanted:
            path.unlink()
    switched = switched_files(edits)
    for name in wanted:
        content = switched[name].encode() if name in switched else (ROOT / name).read_bytes()
        copied = COPY / name
        if not copied.exists() or copied.read_bytes() != content:
            copied.parent.mkdir(parents=True, exist_ok=True)
            copied.write_bytes(content)
            copied.chmod((ROOT / name).stat().st_mode)


def bug_at(file: str, line: int) -> int | None:
    """Return the bug whose body has this line of a file in the copy."""
    marks = re.findall(r"^// bug (\w+)$", "\n".join((COPY / file).read_text().split("\n")[:line]), re.MULTILINE)
    return int(marks[-1]) if marks and marks[-1] != "none" else None


def cargo(*arguments: str) -> tuple[list[Binary], dict[int, str]]:
    """Run Cargo in the copy. Return the test binaries, and the compiler's error for each bug that doesn't compile."""
    own = {"CARGO_TARGET_DIR": str(BUILT), "RUSTFLAGS": "--cap-lints=allow", "RUSTC_BOOTSTRAP": "awa_core"}
    print("cargo", *arguments, flush=True)
    command = ["cargo", *arguments, "--quiet", "--message-format=json"]
    done = subprocess.run(command, cwd=COPY, env=os.environ | own, capture_output=True, text=True, check=False)
    binaries, errors, others = [], {}, []
    for report in map(json.loads, done.stdout.splitlines()):
        if report["reason"] == "compiler-artifact" and report["profile"]["test"]:
            package = Path(report["manifest_path"]).parent
            binaries.append(Binary(package, report["target"]["name"], report["executable"]))
        elif report["reason"] == "compiler-message" and report["message"]["level"] == "error":
            error = report["message"]
            if bugs := bugs_in(error["spans"]):
                errors[max(bugs)] = error["rendered"]
            else:
                others.append(error["rendered"])
    if done.returncode != 0 and not errors:
        raise Unfit("the copy does not compile\n" + "".join(others) + done.stderr)
    return binaries, errors


def bugs_in(spans: list[dict[str, Any]]) -> set[int]:
    """Return the bugs at the main locations of a compiler's error. For code from a macro, that is the macro's call."""
    bugs = set()
    for span in [span for span in spans if span["is_primary"]]:
        while span["expansion"]:
            span = span["expansion"]["span"]
        bugs.add(bug_at(span["file_name"], span["line_start"]))
    return {bug for bug in bugs if bug is not None}


def run_tests(binary: Binary, arguments: Sequence[str], bugs: Iterable[int], cpu_s: int | None = None) -> tuple[bool, str]:
    """Run tests as Cargo would, with these bugs. Return whether they passed, and their output."""
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("AWA_TEST_", "PROPTEST_"))}
    own = {
        "SWITCHED_ON": " ".join(map(str, bugs)),
        "AWA_TEST_LIMIT_S": str(TEST_LIMIT_S),
        "CARGO_MANIFEST_DIR": str(binary.package),
        "INSTA_UPDATE": "no",
        "RUST_BACKTRACE": "0",
        # A failure that one bug saved must not catch another.
        "PROPTEST_DISABLE_FAILURE_PERSISTENCE": "1",
    }
    limited = ["sh", "-c", f'ulimit -t {cpu_s or "unlimited"} && exec "$@"', "sh"]
    command = [*limited, str(COPY / ".cargo/run-with-limit"), binary.path, *arguments]
    # A pipe would stay open for another second, until the runner's timer has ended.
    with tempfile.TemporaryFile("w+", errors="replace") as said:
        code = subprocess.call(
            command, cwd=binary.package, env=inherited | own, stdin=subprocess.DEVNULL, stdout=said, stderr=said
        )
        said.seek(0)
        return code == 0, said.read()
