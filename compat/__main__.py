"""Runs the compatibility checks, and prints what each of them found."""

import argparse
import fcntl
import os
import subprocess
import sys
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

import psycopg

from . import (
    activation,
    backlog,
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
    notifications,
    programs,
    python_api,
    roles,
    rust_api,
    schedules,
    settings,
    stored,
    transcript,
)
from .build import RELEASES, V044, V053, V057, V063, WORK, Failed, Tree
from .once import once
from .server import LOG, Database, private_server

Check = Callable[[Tree, Tree, Database], Iterator[str]]
# Checks wait much of the time, so more of them than cores finish sooner.
THREADS = 4


def unit_tests() -> Iterator[str]:
    result = build.attempt(sys.executable, "-m", "unittest", "compat.tests")
    if result.returncode != 0:
        yield result.stderr


CHECKS: dict[str, Check] = {
    "self-test": lambda old, new, server: unit_tests(),
    "rust-api": lambda old, new, server: rust_api.check(old, new),
    "programs": programs.check_rust,
    "python": python_api.check,
    "django": django_project.check,
    "metrics": programs.check_metrics,
    "flags": lambda old, new, server: flags.check(old, new),
    "transcript": lambda old, new, server: transcript.check(old, new, server, client=new),
    "sql": catalog.check,
    "stored": lambda old, new, server: (f"{d.name}: {each}" for d in stored.DUMPS for each in stored.check(d, new, server)),
    "handover": handover.check,
    "doubt": doubt.check,
    "errors": errors.check,
    "load": load.check,
    "settings": settings.check,
    "retention": settings.check_retention,
    "schedules": schedules.check,
    "backlog": backlog.check,
    "limits": limits.check,
    "old-binary": lambda old, new, server: transcript.check(old, new, server, client=old),
    "roles": roles.check,
    "activation": activation.check,
    "fleet": fleet.check,
    "notifications": notifications.check,
}
# The first release to which a check applies, unless that is the oldest.
SINCE = {
    "backlog": V053,
    "limits": V053,
    "handover": V057,
    "retention": V057,
    "django": V057,
    "doubt": V063,
}
# The checks that apply to a single release.
ONLY = {"stored": V063, "self-test": RELEASES[0], "rust-api": RELEASES[-1], "errors": V057}


def applies(check: str, release: Tree) -> bool:
    if check in ONLY:
        return release.name == ONLY[check]
    return release.is_since(SINCE.get(check, V044))


def passes(name: str, old: Tree, new: Tree, server: Database) -> bool:
    started = time.monotonic()
    problems: list[str] = []
    try:
        problems.extend(CHECKS[name](old, new, server))
    except (Failed, psycopg.Error, subprocess.TimeoutExpired) as error:
        problems.append(f"stopped: {error}")
    outcome = f"{old.name} {name}: {'FAILED' if problems else 'ok'} ({time.monotonic() - started:.0f} s)"
    # A single write keeps the checks' reports apart.
    print("\n  ".join([outcome, *problems]) + "\n", end="", flush=True)
    return not problems


def all_pass(checks: list[str], releases: Iterator[Tree], new: Tree) -> bool:
    """Run the checks of each release while the next release is built."""
    with ExitStack() as servers, ThreadPoolExecutor(THREADS) as pool:
        # On a shared server, another check's transactions would affect prunes and the doctor.
        @once
        def server(thread: int) -> Database:
            return servers.enter_context(private_server(new.binary("awa-devpg")))

        def check(name: str, old: Tree) -> bool:
            return passes(name, old, new, server(threading.get_ident()))

        try:
            running = [pool.submit(check, name, old) for old in releases for name in checks if applies(name, old)]
            results = [each.result() for each in running]
        finally:
            pool.shutdown(cancel_futures=True)
    return all(results)


def built(tree: Tree) -> Tree:
    started = time.monotonic()
    tree.binary()
    print(f"{tree.name} built ({time.monotonic() - started:.0f} s)\n", end="", flush=True)
    return tree


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/compat", description=f"Check compatibility with releases {', '.join(RELEASES)}.")
    parser.add_argument("checks", nargs="*", metavar="CHECK", help=f"{', '.join(CHECKS)}; default: all")
    parser.add_argument("--release", choices=RELEASES, help="check only this release")
    parser.add_argument("--dump", action="store_true", help="store the databases of --release instead")
    parser.add_argument("--build", action="store_true", help="only build the releases, for a later run")
    options = parser.parse_args()
    if options.dump and not options.release:
        parser.error("--dump needs --release")
    if options.build and (options.dump or options.checks):
        parser.error("--build takes neither checks nor --dump")
    if unknown := [name for name in options.checks if name not in CHECKS]:
        parser.error(f"unknown check {unknown[0]!r}: choose from {', '.join(CHECKS)}")
    # Programs must connect only to the private server, and with their defaults.
    for name in [name for name in os.environ if name.startswith(("PG", "DATABASE_URL", "AWA_LOG", "AWA_PAGE"))]:
        del os.environ[name]

    # Runs share their files, so this one waits for any other, such as a `--build` in the background.
    WORK.mkdir(parents=True, exist_ok=True)
    fcntl.flock(os.open(WORK / "lock", os.O_CREAT | os.O_WRONLY, 0o666), fcntl.LOCK_EX)
    LOG.write_text("")
    new = build.current() if options.build else built(build.current())
    # The newest release has the most checks, and starts first.
    releases = (built(build.release(name, new)) for name in ([options.release] if options.release else reversed(RELEASES)))
    if options.build:
        for release in releases:
            helpers.tools(release)
    elif options.dump:
        with private_server(new.binary("awa-devpg")) as server:
            dump.write_missing(next(releases), server)
    elif not all_pass(options.checks or list(CHECKS), releases, new):
        print(f"The standard error of workers and other background programs is in {LOG}.")
        return 1
    return 0


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as error:
        sys.exit(f"compat: {error}")
