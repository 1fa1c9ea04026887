"""Runs the release's README and guide programs against today's crates, and compares the metrics that workers report."""

import re
import signal
from collections.abc import Iterator
from functools import cache, partial
from pathlib import Path

from .build import HERE, Failed, Tree, run
from .server import Database, background, wait_until

CRATES = ["anyhow", "awa", "awa_sqlx", "serde", "sqlx", "tokio", "tracing_subscriber"]
README_URL = '"postgresql://app@localhost/app"'
ENVIRONMENT_URL = 'std::env::var("DATABASE_URL")?'
README_OUTPUT = {"618e84e": "to ada@example.org: Hello\n^C\n", "8e84b8cb": "sending to ada@example.org\n^C\n"}
# A leader reports the gauges of limits and groups only for such a queue.
LIMITED_QUEUE = """
select awa.set_limits('default', running => 1, rate => 1, per => '1 s', group_by => 'tenant');
select awa.pause_group('default', 'acme');
select awa.enqueue('default', 'k', '{"tenant": "acme"}') from generate_series(1, 100)
"""


def blocks(page: Path, language: str) -> list[str]:
    """Return the code blocks of a Markdown page that are in the given language."""
    return re.findall(rf"^```{language}(?:,\w+)?\n(.*?)^```", page.read_text(), re.DOTALL | re.MULTILINE)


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


def compile_together(tree: Tree, sources: list[Path]) -> Iterator[Path]:
    """Compile programs as modules of one binary, which chooses by its own name. Each alone would take almost as long."""
    entry = "pub fn run_main() -> std::process::ExitCode { std::process::Termination::report(main()) }"
    modules = "".join(f"mod {path.stem} {{\n{path.read_text()}\n{entry}\n}}\n" for path in sources)
    arms = "".join(f'Some("{path.stem}") => {path.stem}::run_main(),\n' for path in sources)
    name = "std::env::args().next().unwrap().rsplit('/').next()"
    main = f"fn main() -> std::process::ExitCode {{ match {name} {{\n{arms}_ => unreachable!() }} }}\n"
    binary = tree.compile("guide", modules + main, CRATES)
    for path in sources:
        program = binary.with_name(path.stem)
        program.unlink(missing_ok=True)
        program.symlink_to(binary)
        yield program


def check_rust(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    main, *snippets = blocks(old.root / "README.md", "rust")
    if README_URL not in main and ENVIRONMENT_URL not in main:
        raise Failed("the README's program has another connection string: update README_URL")
    readme = new.compile("readme", main.replace(README_URL, f"&{ENVIRONMENT_URL}"), CRATES)
    yield from prints(readme, README_OUTPUT[old.name], server.create())
    for snippet in snippets:
        source = re.sub(r"^# ", "", snippet, flags=re.MULTILINE)
        new.compile("readme_snippet", source, CRATES, "--crate-type=lib", "--emit=metadata")

    for program in compile_together(new, sorted(old.root.glob("examples/guide/src/bin/*.rs"))):
        expected = blocks(old.root / f"docs/guide/{program.name}.md", "text")[0]
        yield from prints(program, expected, server.create())

    source = blocks(old.root / "docs/guide/test.md", "rust")[0]
    run(new.compile("guide_tests", source, [*CRATES, "awa_devpg"], "--test"), env=server.create().env)


@cache
def probe(tree: Tree) -> Path:
    return tree.compile("probe", (HERE / "probe.rs").read_text(), ["awa", "metrics", "serde", "tokio"])


def check_metrics(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    paths = [*old.root.glob("awa/src/**/measure.rs"), *old.root.glob("awa/src/**/measure/*.rs")]
    sources = "".join(path.read_text() for path in paths)
    names = set(re.findall(r'"(awa_\w+)"', sources))

    def reported(tree: Tree) -> set[str]:
        database = server.create()
        database.awa(tree.binary(), "migrate")
        if old.is_since("8e84b8cb"):
            database.sql(LIMITED_QUEUE)
            with background(tree.binary(), "work", "default", "--exec", "true", env=database.env):
                groups = partial(database.awa, tree.binary(), "limit", "groups", "default")
                wait_until("the jobs are assigned to their group", lambda: [group["waiting"] for group in groups()] == [100])
        return set(run(probe(tree), *names, env=database.env).splitlines())

    before = reported(old)
    if (differing := names ^ {line.split()[1] for line in before}) or not names:
        raise Failed(f"the release's sources and the output of probe.rs differ in these metrics: {sorted(differing)}")
    yield from (f"no longer reported: {line}" for line in sorted(before - reported(new)))
