"""Checks that today's binary accepts every command, alias, flag and listed value in the release's reference."""

import re
from collections.abc import Iterator
from pathlib import Path

from .build import Failed, Tree, attempt
from .once import once

REFERENCE = "docs/reference/cli.md"
# Each flag is tried with the first of these values that the release accepts.
SAMPLES = ["1", "failed", "running", "2030-01-01T00:00:00Z", "127.0.0.1:1", "1m", "1/s", "a=text", "failed:1", ";"]
# The release's page on upgrades lists this alias of `awa list --after` as deprecated.
DEPRECATED = " Alias: `--before`."


Command = tuple[str, ...]


def sections(reference: str) -> dict[Command, str]:
    """Return the part of the reference for each command, with the shared options that it links to.

    That of the empty command has the global options.
    """
    overview, *parts = re.split(r"^## awa (.*)\n", reference, flags=re.MULTILINE)
    if not parts:
        raise Failed(f"the commands were not found in {REFERENCE}")
    overview, *groups = re.split(r"^### (\w+) options\n", overview, flags=re.MULTILINE)
    shared = {topic.lower(): table for topic, table in zip(groups[::2], groups[1::2], strict=True)}
    found: dict[Command, str] = {(): overview}
    for name, text in zip(parts[::2], parts[1::2], strict=True):
        tables = [shared[topic] for topic in re.findall(r"\]\(#(\w+)-options\)", text)]
        found[tuple(name.split())] = "".join([text, *tables])
    return found


def commands(tree: Tree) -> list[str]:
    """Return the documented commands that have no subcommands."""
    found = sections((tree.root / REFERENCE).read_text())
    return [" ".join(command) for command in found if not any(other[:-1] == command for other in found)]


def aliases(text: str) -> list[str]:
    return re.findall(r"Alias: `([\w-]+)`", text)


@once
def accepts(binary: Path, *arguments: str) -> bool:
    # Arguments are parsed in order, so an error before `--help` wins, and no command is executed.
    return attempt(binary, *arguments, "--help").returncode == 0


def rejected(binary: Path, command: Command, arguments: list[str]) -> list[str]:
    """Return the arguments that the command rejects. One process tries all distinct long flags, and is usually enough."""
    # `--help` and `--version` would hide an error after them.
    together = {each.split("=")[0]: each for each in arguments if each.startswith("--") and each not in ("--help", "--version")}
    accepted = set(together.values()) if accepts(binary, *command, *together.values()) else set()
    return [each for each in arguments if each not in accepted and not accepts(binary, *command, each)]


def usages(binary: Path, command: Command, text: str) -> Iterator[str]:
    """Yield one argument for each flag and alias in a command's table, or for each of its listed values."""
    rows = re.findall(r"^\| (?:`(-\w)`, )?`(--[\w-]+|[<\[][A-Z_]+[>\]])( <[\w=]+>)?[^`]*` \| (.*)", text, re.MULTILINE)
    guesses = [f"{name}={SAMPLES[0]}" for _, name, takes_value, about in rows if takes_value and "<br>" not in about]
    unfit = rejected(binary, command, guesses)
    for short, name, takes_value, about in rows:
        values = re.findall(r"<br>`([^`]+)`", about)
        if not name.startswith("--"):
            yield from values
            continue
        if takes_value and not values:
            values = [sample(binary, command, name) if f"{name}={SAMPLES[0]}" in unfit else SAMPLES[0]]
        for spelling in [name, *aliases(about)]:
            yield from [f"{spelling}={value}" for value in values] or [spelling]
        if short:
            yield short + (values[0] if values else "")


def sample(binary: Path, command: Command, flag: str) -> str:
    for value in SAMPLES:
        if accepts(binary, *command, f"{flag}={value}"):
            return value
    raise Failed(f"SAMPLES has no value for {flag}")


def compare(reference: str, old: Path, new: Path) -> Iterator[str]:
    found = sections(reference)
    # The global options follow any command, except for `--version`.
    global_options = [each for each in usages(old, (), found[()]) if each not in ("-V", "--version")]
    for command, text in found.items():
        others = aliases(text.partition("\n| ")[0])
        for spelling in [command, *((*command[:-1], alias) for alias in others)]:
            if not accepts(new, *spelling):
                yield f"rejected: awa {' '.join(spelling)}"
                continue
            for argument in rejected(new, spelling, list(dict.fromkeys([*usages(old, command, text), *global_options]))):
                yield f"rejected: awa {' '.join([*spelling, argument])}"


def check(old: Tree, new: Tree) -> Iterator[str]:
    reference = (old.root / REFERENCE).read_text().replace(DEPRECATED, "")
    return compare(reference, old.binary(), new.binary())
