"""Runs the compatibility checks, and prints what each of them found."""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor

import psycopg

from . import (
    activation,
    backlog,
    build,
    catalog,
    dump,
    flags,
    limits,
    notifications,
    programs,
    python_api,
    rust_api,
    transcript,
    upgrades,
    workflows,
)
from .build import RELEASES, Failed, Tree
from .server import LOG, Database, private_server

Check = Callable[[Tree, Tree, Database], Iterator[str]]


def unit_tests() -> Iterator[str]:
    result = build.attempt(sys.executable, "-m", "unittest", "compat.tests")
    if result.returncode != 0:
        yield result.stderr


CHECKS: dict[str, Check] = {
    "self-test": lambda old, new, server: unit_tests(),
    "rust-api": lambda old, new, server: rust_api.check(old, new),
    "programs": programs.check_rust,
    "python": python_api.check,
    "metrics": programs.check_metrics,
    "flags": lambda old, new, server: flags.check(old, new),
    "transcript": lambda old, new, server: transcript.check(old, new, server, client=new),
    "sql": catalog.check,
    "data": upgrades.check_data,
    "workflows": workflows.check,
    "backlog": backlog.check,
    "limits": limits.check,
    "old-binary": lambda old, new, server: transcript.check(old, new, server, client=old),
    "roles": upgrades.check_roles,
    "activation": activation.check,
    "notifications": notifications.check,
}


def applies(check: str, release: Tree) -> bool:
    if check == "self-test":
        return release.name == RELEASES[0]
    if check == "rust-api":
        return release.name == RELEASES[-1]
    return check not in ("workflows", "backlog", "limits") or release.is_since(workflows.SINCE)


def passes(name: str, old: Tree, new: Tree, server: Database) -> bool:
    started = time.monotonic()
    problems: list[str] = []
    try:
        problems.extend(CHECKS[name](old, new, server))
    except (Failed, psycopg.Error, subprocess.TimeoutExpired) as error:
        problems.append(f"stopped: {error}")
    outcome = f"{old.name} {name}: {'FAILED' if problems else 'ok'} ({time.monotonic() - started:.0f} s)"
    # A single write keeps the releases' reports apart.
    print("\n  ".join([outcome, *problems]) + "\n", end="", flush=True)
    return not problems


def release_passes(old: Tree, new: Tree, checks: list[str]) -> bool:
    # On a shared server, another release's transactions would affect prunes and the doctor.
    with private_server(new.binary("awa-devpg")) as server:
        results = [passes(name, old, new, server) for name in checks if applies(name, old)]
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
    options = parser.parse_args()
    if options.dump and not options.release:
        parser.error("--dump needs --release")
    if unknown := [name for name in options.checks if name not in CHECKS]:
        parser.error(f"unknown check {unknown[0]!r}: choose from {', '.join(CHECKS)}")
    # Programs must connect only to the private server, and with their defaults.
    for name in [name for name in os.environ if name.startswith(("PG", "DATABASE_URL", "AWA_LOG", "AWA_PAGE"))]:
        del os.environ[name]

    new = built(build.current())
    LOG.write_text("")
    if options.dump:
        with private_server(new.binary("awa-devpg")) as server:
            dump.write(build.release(options.release, new), server)
        return 0
    # Checks wait much of the time, so releases are checked concurrently. The newest has the most checks, and starts first.
    with ThreadPoolExecutor() as pool:
        running = [
            pool.submit(release_passes, built(build.release(name, new)), new.with_directory(name), options.checks or list(CHECKS))
            for name in ([options.release] if options.release else reversed(RELEASES))
        ]
    results = [release.result() for release in running]
    if not all(results):
        print(f"The standard error of workers and other background programs is in {LOG}.")
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as error:
        sys.exit(f"compat: {error}")
