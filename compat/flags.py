"""Checks that today's binary accepts every command, flag and listed value in the release's help."""

import re
from collections.abc import Iterator
from pathlib import Path

from .build import Failed, Tree, attempt, run
from .once import once

# Each flag is tried with the first of these values that the release accepts.
SAMPLES = ["1", "failed", "running", "2030-01-01T00:00:00Z", "127.0.0.1:1", "1m", "1/s", "a=text", "failed:1", ";"]


def subcommands(text: str) -> list[str]:
    """Return the commands that a help text lists, under whichever headings."""
    if not re.search(r"^Usage: .* <COMMAND>$", text, re.MULTILINE):
        return []
    return [name for name in re.findall(r"^  ([a-z][\w-]*)  ", text, re.MULTILINE) if name != "help"]


@once
def commands(binary: Path, command: tuple[str, ...] = ()) -> list[tuple[tuple[str, ...], str]]:
    """Return each command with its short help."""
    text = run(binary, *command, "-h")
    names = subcommands(text)
    if not command and "migrate" not in names:
        raise Failed(f"the commands were not found in the help of {binary}")
    return [(command, text), *(entry for name in names for entry in commands(binary, (*command, name)))]


@once
def accepts(binary: Path, *arguments: str) -> bool:
    # Arguments are parsed in order, so an error before `--help` wins, and no command is executed.
    return attempt(binary, *arguments, "--help").returncode == 0


def rejected(binary: Path, command: tuple[str, ...], arguments: list[str]) -> list[str]:
    """Return the arguments that the command rejects. One process tries all distinct long flags, and is usually enough."""
    # `--help` and `--version` would hide an error after them.
    together = {each.split("=")[0]: each for each in arguments if each.startswith("--") and each not in ("--help", "--version")}
    accepted = set(together.values()) if accepts(binary, *command, *together.values()) else set()
    return [each for each in arguments if each not in accepted and not accepts(binary, *command, each)]


def usages(binary: Path, command: tuple[str, ...], text: str) -> Iterator[str]:
    """Yield one argument for each flag in a help text, or for each of its listed values."""
    entries = re.findall(r"^ +(?:(-\w), )?(--[\w-]+|[<\[][A-Z_]+[>\]])( <[\w=]+>)?(.*(?:\n {10,}\S.*)*)", text, re.MULTILINE)
    guesses = [f"{name}={SAMPLES[0]}" for _, name, takes_value, about in entries if takes_value and "[possible" not in about]
    unfit = rejected(binary, command, guesses)
    for short, name, takes_value, description in entries:
        prefix = f"{name}=" if takes_value else ""
        if listed := re.search(r"\[possible\s+values:\s+([^]]+)]", description):
            yield from (prefix + value for value in re.split(r",\s+", listed[1]))
        elif takes_value and prefix + SAMPLES[0] not in unfit:
            yield prefix + SAMPLES[0]
        elif takes_value:
            sample = next((value for value in SAMPLES if accepts(binary, *command, prefix + value)), None)
            if sample is None:
                raise Failed(f"SAMPLES has no value for {name}")
            yield prefix + sample
        elif name.startswith("--"):
            yield name
        if short:
            yield f"{short}1" if takes_value else short


def check(old: Tree, new: Tree) -> Iterator[str]:
    for command, text in commands(old.binary()):
        if not accepts(new.binary(), *command):
            yield f"rejected: awa {' '.join(command)}"
            continue
        for argument in rejected(new.binary(), command, list(usages(old.binary(), command, text))):
            yield f"rejected: awa {' '.join([*command, argument])}"
