"""Runs the release's README and guide programs against today's crates, and compares the metrics that workers report."""

import re
import signal
from collections.abc import Iterator
from functools import partial
from pathlib import Path

from . import helpers
from .build import RELEASES, V044, V053, V057, V058, Failed, Tree, checkout, run
from .once import Once, once
from .server import Database, background, wait_until

CRATES = ["anyhow", "awa", "awa_sqlx", "serde", "sqlx", "tokio", "tracing", "tracing_subscriber"]
README_URL = '"postgresql://app@localhost/app"'
ENVIRONMENT_URL = 'std::env::var("DATABASE_URL")?'
README_OUTPUT = {
    V044: "to ada@example.org: Hello\n^C\n",
    V053: "sending to ada@example.org\n^C\n",
    V057: "sending to ada@example.org\n^C\n",
    V058: "sending to ada@example.org\n^C\n",
}
# A leader reports the gauges of limits and groups only for such a queue.
LIMITED_QUEUE = """
select awa.set_limits('default', running => 1, rate => 1, per => '1 s', group_by => 'tenant');
select awa.pause_group('default', 'acme');
select awa.enqueue('default', 'k', '{"tenant": "acme"}') from generate_series(1, 100)
"""
# A leader's first report may precede its first look at some rings, so the probe waits for each.
RINGS = [f"awa_ring_bytes ring={ring}" for ring in ("queue", "lease", "claim", "dead_letter")]
# The schedule of the guide's `schedule.rs`.
NIGHTLY = "nightly-sales"
_problems: Once[list[str]] = Once()
_metrics: Once[set[str]] = Once()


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


def examples(release: str) -> Iterator[tuple[str, str, str]]:
    """Yield the name, the source and the expected output of each program in a release's README and guide."""
    root = checkout(release)
    main = blocks(root / "README.md", "rust")[0]
    if README_URL not in main and ENVIRONMENT_URL not in main:
        raise Failed("the README's program has another connection string: update README_URL")
    yield f"readme_{release}", main.replace(README_URL, f"&{ENVIRONMENT_URL}"), README_OUTPUT[release]
    for path in sorted(root.glob("examples/guide/src/bin/*.rs")):
        yield f"{path.stem}_{release}", path.read_text(), blocks(root / f"docs/guide/{path.stem}.md", "text")[0]


@once
def compiled_examples(tree: Tree) -> dict[str, Path]:
    """Return a program for each distinct source among all releases' examples."""
    names = {source: name for release in RELEASES for name, source, _ in examples(release)}
    programs = tree.compile_together("guide", {name: source for source, name in names.items()}, CRATES)
    return {source: programs[name] for source, name in names.items()}


@once
def guide_tests(tree: Tree) -> Path:
    """Compile the tests of each release's guide, as the module `of_COMMIT`."""
    sources = {release: blocks(checkout(release) / "docs/guide/test.md", "rust")[0] for release in RELEASES}
    modules = "".join(f"mod of_{release} {{\n{source}}}\n" for release, source in sources.items())
    return tree.compile("guide_tests", modules, [*CRATES, "awa_devpg"], "--test")


def check_rust(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    def problems(name: str, source: str, expected: str) -> list[str]:
        # Every program begins with the same call of `migrate`, so only the README's needs an empty database.
        database = server.create() if name.startswith("readme") else server.install(new.binary())
        if NIGHTLY in source:
            # The program replaces this definition but keeps the pause, so it prints no second report at 02:30.
            database.sql(f"""select awa.set_schedule('{NIGHTLY}', '@daily', '{{"queue": "default", "kind": "report"}}')""")
            database.awa(new.binary(), "schedule", "pause", NIGHTLY, "--by", "ada")
        return list(prints(compiled_examples(new)[source], expected, database))

    for name, source, expected in examples(old.name):
        yield from _problems.get((source, expected), partial(problems, name, source, expected))
    for number, snippet in enumerate(blocks(old.root / "README.md", "rust")[1:]):
        source = re.sub(r"^# ", "", snippet, flags=re.MULTILINE)
        new.compile(f"snippet_{old.name}_{number}", source, CRATES, "--crate-type=lib", "--emit=metadata")
    if " 0 passed" in run(guide_tests(new), f"of_{old.name}::", env=server.create().env):
        yield "the guide has no tests"


def check_metrics(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    paths = [*old.root.glob("awa/src/**/measure.rs"), *old.root.glob("awa/src/**/measure/*.rs")]
    sources = "".join(path.read_text() for path in paths)
    names = set(re.findall(r'"(awa_\w+)"', sources))

    def reported(tree: Tree) -> set[str]:
        database = server.install(tree.binary())
        if old.is_since(V053):
            database.sql(LIMITED_QUEUE)
            with background(tree.binary(), "work", "default", "--exec", "true", env=database.env):
                groups = partial(database.awa, tree.binary(), "limit", "groups", "default")
                wait_until("the jobs are assigned to their group", lambda: [group["waiting"] for group in groups()] == [100])
        return set(run(helpers.tools(tree)["probe"], *names, *RINGS, env=database.env).splitlines())

    before = reported(old)
    if (differing := names ^ {line.split()[1] for line in before}) or not names:
        raise Failed(f"the release's sources and the output of probe.rs differ in these metrics: {sorted(differing)}")
    after = _metrics.get(frozenset(names), lambda: reported(new))
    yield from (f"no longer reported: {line}" for line in sorted(before - after))
