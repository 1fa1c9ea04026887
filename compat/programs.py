"""Runs the programs in the release's README and guide against today's crates, and compiles those of its extension points."""

import re
import signal
from collections.abc import Iterator
from pathlib import Path

from .build import Tree, run
from .manual import EXTENSION_PAGES, blocks
from .server import Database, background

CRATES = ["anyhow", "awa", "awa_sqlx", "serde", "sqlx", "tokio", "tracing", "tracing_subscriber"]
EXTENSION_CRATES = ["awa_core", "awa_model_tests", "awa_sim", "proptest"]
README_OUTPUT = "sending to ada@example.org\n^C\n"
# The schedule of the guide's `schedule.rs`.
NIGHTLY = "nightly-sales"


def prints(program: Path, expected: str, database: Database) -> Iterator[str]:
    """Run a program and compare its output. The line `^C` stands for pressing Ctrl-C."""
    with background(program, env=database.env) as process:
        assert process.stdout is not None
        for line in [*expected.splitlines(keepends=True), ""]:
            if line == "^C\n":
                process.send_signal(signal.SIGINT)
            elif (printed := process.stdout.readline()) != line:
                yield f"{program.name} printed {printed!r} instead of {line!r}"
                return
        # The README's program installs its signal handler only after its worker has started.
        if process.wait() not in ([0, -signal.SIGINT] if "^C" in expected else [0]):
            yield f"{program.name} exited with {process.returncode}"


def examples(root: Path) -> dict[str, tuple[str, str]]:
    """Return the source and the expected output of each program in the README and the guide."""
    guide = {
        path.stem: (path.read_text(), blocks(root / f"docs/guide/{path.stem}.md", "text")[0])
        for path in sorted(root.glob("examples/guide/src/bin/*.rs"))
    }
    return {"readme": (blocks(root / "README.md", "rust")[0], README_OUTPUT), **guide}


def run_examples(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    found = examples(old.root)
    programs = new.compile_together("guide", {f"guide_{name}": source for name, (source, _) in found.items()}, CRATES)
    for name, (source, expected) in found.items():
        # Every program begins with the same call of `migrate`, so only the README's needs an empty database.
        database = server.create() if name == "readme" else server.install(new.binary())
        if NIGHTLY in source:
            # The program replaces this definition but keeps the pause, so it prints no second report at 02:30.
            database.sql(f"""select awa.set_schedule('{NIGHTLY}', '@daily', '{{"queue": "default", "kind": "report"}}')""")
            database.awa(new.binary(), "schedule", "pause", NIGHTLY, "--by", "ada")
        yield from prints(programs[f"guide_{name}"], expected, database)


def run_tests(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    sources = blocks(old.root / "docs/guide/test.md", "rust")
    modules = "".join(f"mod block_{number} {{\n{source}}}\n" for number, source in enumerate(sources))
    if " 0 passed" in run(new.compile("guide_tests", modules, [*CRATES, "awa_devpg"], "--test"), env=server.create().env):
        yield "the guide has no tests"


def compile_extensions(old: Tree, new: Tree) -> None:
    """Check the types of the examples of drivers and models. Like rustdoc, this puts each into a function."""
    sources = [source for page in EXTENSION_PAGES for source in blocks(old.root / page, "rust")]
    functions = "".join(f"fn block_{number}() {{\n{source}}}\n" for number, source in enumerate(sources))
    # Only the documentation's own tests know sqlx by that name.
    functions = re.sub(r"^# ", "", functions, flags=re.MULTILINE).replace("sqlx_postgres_0_8::", "sqlx::")
    new.compile("extensions", functions, CRATES + EXTENSION_CRATES, "--test", "--emit=metadata")


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    compile_extensions(old, new)
    yield from run_examples(old, new, server)
    yield from run_tests(old, new, server)
