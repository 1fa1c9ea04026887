"""Runs the compatibility checks, and prints what each of them found."""

import argparse
import os
import subprocess
import sys
import time
from collections.abc import Callable, Iterator
from pathlib import Path

import psycopg

from . import activation, build, catalog, dump, flags, programs, python_api, rust_api, transcript, upgrades
from .build import Failed, Tree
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
    "old-binary": upgrades.check_old_binary,
    "activation": activation.check,
}


def passes(name: str, old: Tree, new: Tree, server: Database) -> bool:
    started = time.monotonic()
    problems: list[str] = []
    try:
        problems.extend(CHECKS[name](old, new, server))
    except (Failed, psycopg.Error, subprocess.TimeoutExpired) as error:
        problems.append(f"stopped: {error}")
    print(f"{name}: {'FAILED' if problems else 'ok'} ({time.monotonic() - started:.0f} s)", *problems, sep="\n  ", flush=True)
    return not problems


def main() -> int:
    parser = argparse.ArgumentParser(prog=".ci/compat", description=f"Check compatibility with release {build.RELEASE}.")
    parser.add_argument("checks", nargs="*", metavar="CHECK", help=f"{', '.join(CHECKS)}; default: all")
    parser.add_argument("--dump", nargs=2, metavar=("COMMIT", "BINARY"), help="write a database fixture instead")
    options = parser.parse_args()
    if unknown := [name for name in options.checks if name not in CHECKS]:
        parser.error(f"unknown check {unknown[0]!r}: choose from {', '.join(CHECKS)}")
    # Programs must connect only to the private server, and with their defaults.
    for name in [name for name in os.environ if name.startswith(("PG", "DATABASE_URL", "AWA_LOG", "AWA_PAGE"))]:
        del os.environ[name]

    new = build.current()
    LOG.write_text("")
    with private_server(new.binary("awa-devpg")) as server:
        if options.dump:
            dump.write(options.dump[0], Path(options.dump[1]).resolve(), server.create())
            return 0
        old = build.release()
        results = [passes(name, old, new, server) for name in options.checks or CHECKS]
    if not all(results):
        print(f"The standard error of workers and other background programs is in {LOG}.")
    return 0 if all(results) else 1


if __name__ == "__main__":
    try:
        sys.exit(main())
    except Failed as error:
        sys.exit(f"compat: {error}")
