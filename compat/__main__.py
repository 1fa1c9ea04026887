"""Runs the compatibility checks, and prints what each of them found."""

import argparse
import fcntl
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial

import psycopg

from . import (
    backlog,
    breaks,
    build,
    catalog,
    django_project,
    doubt,
    dump,
    errors,
    flags,
    fleet,
    handover,
    helpers,
    limits,
    load,
    metrics,
    notifications,
    programs,
    python_api,
    roles,
    rust_api,
    settings,
    stored,
    transcript,
)
from .build import RELEASE, WORK, Failed, Tree
from .once import once
from .server import LOG, Database, private_server

# Reports problems, and may create databases on the server.
Check = Callable[[Database], Iterator[str]]
# Checks wait much of the time, so more of them than cores finish sooner.
THREADS = 4


def unit_tests() -> Iterator[str]:
    result = build.attempt(sys.executable, "-m", "unittest", "compat.tests")
    if result.returncode != 0:
        yield result.stderr


TRANSCRIPTS = {f"transcript-{name}": partial(transcript.check, name) for name in transcript.TRANSCRIPTS}
# Each takes the release, the working tree and a server. The slowest come first.
RELEASE_CHECKS: dict[str, Callable[[Tree, Tree, Database], Iterator[str]]] = {
    "programs": programs.check,
    "rollout": stored.check_rollout,
    "rust-api": lambda old, new, server: rust_api.check(old, new),
    **TRANSCRIPTS,
    "metrics": metrics.check,
    "settings": settings.check,
    "doubt": doubt.check,
    "load": load.check,
    "django": django_project.check,
    "python": python_api.check,
    "errors": errors.check,
    "flags": lambda old, new, server: flags.check(old, new),
    "sql": catalog.check,
    "handover": handover.check,
    "backlog": backlog.check,
    "fleet": fleet.check,
    "limits": limits.check,
    "roles": roles.check,
    "notifications": notifications.check,
    "self-test": lambda old, new, server: unit_tests(),
}
DUMPS = {each.name: each for each in stored.DUMPS}
GROUPS = {"stored": list(DUMPS), "release": list(RELEASE_CHECKS), "transcript": list(TRANSCRIPTS)}


def built(tree: Tree) -> Tree:
    started = time.monotonic()
    tree.binary()
    helpers.workers(tree)
    print(f"{tree.name} built ({time.monotonic() - started:.0f} s)\n", end="", flush=True)
    return tree


def checks(names: set[str], new: Tree) -> Iterator[tuple[str, Check]]:
    """Yield the named checks. The release is built only for a check that needs it, while the stored databases run."""
    if names & DUMPS.keys():
        stored.require_listed_files()
    yield from ((name, partial(stored.check, each, new)) for name, each in DUMPS.items() if name in names)
    if names & RELEASE_CHECKS.keys():
        old = built(build.release(new))
        yield from ((name, partial(check, old, new)) for name, check in RELEASE_CHECKS.items() if name in names)


def passes(name: str, check: Check, server: Database) -> bool:
    started = time.monotonic()
    problems: list[str] = []
    try:
        problems.extend(breaks.unlisted(name, check(server)))
    except (Failed, psycopg.Error, subprocess.TimeoutExpired) as error:
        problems.append(f"stopped: {error}")
    outcome = f"{name}: {'FAILED' if problems else 'ok'} ({time.monotonic() - started:.0f} s)"
    # A single write keeps the checks' reports apart.
    print("\n  ".join([outcome, *problems]) + "\n", end="", flush=True)
    return not problems


def all_pass(selected: Iterable[tuple[str, Check]], new: Tree) -> bool:
    with ExitStack() as servers, ThreadPoolExecutor(THREADS) as pool:
        # On a shared server, another check's transactions would affect prunes and the doctor.
        @once
        def server(thread: int) -> Database:
            return servers.enter_context(private_server(new.binary("awa-devpg")))

        def run(name: str, check: Check) -> bool:
            return passes(name, check, server(threading.get_ident()))

        try:
            running = [pool.submit(run, name, check) for name, check in selected]
            results = [each.result() for each in running]
        finally:
            pool.shutdown(cancel_futures=True)
    return all(results)


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(
        prog=".ci/compat",
        description=f"Open the stored databases of every release, and compare the working tree with the release {RELEASE}.",
        epilog=" ".join(f"The checks of `{group}`: {', '.join(names)}." for group, names in GROUPS.items()),
    )
    parser.add_argument("checks", nargs="*", metavar="CHECK", help="a group or a single check; default: all")
    instead = parser.add_mutually_exclusive_group()
    instead.add_argument("--build", action="store_true", help="only build the release, for a later run")
    instead.add_argument("--dump", action="store_true", help="only store the release's databases that have no file yet")
    options = parser.parse_args()
    if options.checks and (options.build or options.dump):
        parser.error("--build and --dump take no checks")
    if unknown := [name for name in options.checks if name not in {*GROUPS, *DUMPS, *RELEASE_CHECKS}]:
        parser.error(f"unknown check {unknown[0]!r}: --help lists them")
    return options


def main() -> int:
    options = parse_arguments()
    # Programs must connect only to the private server, and with their defaults.
    for name in [name for name in os.environ if name.startswith(("PG", "DATABASE_URL", "AWA_LOG", "AWA_PAGE"))]:
        del os.environ[name]

    # Runs share their files, so this one waits for any other, such as a `--build` in the background.
    WORK.mkdir(parents=True, exist_ok=True)
    fcntl.flock(os.open(WORK / "lock", os.O_CREAT | os.O_WRONLY, 0o666), fcntl.LOCK_EX)
    LOG.write_text("")
    new = build.current()
    if options.build:
        helpers.tools(built(build.release(new)))
    elif options.dump:
        with private_server(new.binary("awa-devpg")) as server:
            dump.write_missing(built(build.release(new)), server)
    else:
        names = {name for chosen in options.checks or GROUPS for name in GROUPS.get(chosen, [chosen])}
        if not all_pass(checks(names, built(new)), new):
            print(f"The standard error of workers and other background programs is in {LOG}.")
            return 1
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as error:
        sys.exit(f"compat: {error}")
