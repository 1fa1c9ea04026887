"""Checks that today's binary accepts every command, flag and listed value in the release's help."""

import re
from collections.abc import Iterator
from pathlib import Path

from .build import Failed, Tree, attempt, run

# Each flag is tried with the first of these values that the release accepts.
SAMPLES = ["1", "failed", "running", "2030-01-01T00:00:00Z", "127.0.0.1:1", "1m", "1/s"]


def commands(binary: Path, command: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield each command with its short help."""
    text = run(binary, *command, "-h")
    yield command, text
    listed = text.partition("\nCommands:\n")[2].partition("\n\n")[0]
    for name in re.findall(r"^  (\S+)", listed, re.MULTILINE):
        if name != "help":
            yield from commands(binary, (*command, name))


def accepts(binary: Path, *arguments: str) -> bool:
    # Arguments are parsed in order, so an error before `--help` wins, and no command is executed.
    return attempt(binary, *arguments, "--help").returncode == 0


def usages(binary: Path, command: tuple[str, ...], text: str) -> Iterator[str]:
    """Yield one argument for each flag in a help text, or for each of its listed values."""
    entries = re.findall(r"^ +(?:(-\w), )?(--[\w-]+|[<\[][A-Z_]+[>\]])( <\w+>)?(.*(?:\n {10,}\S.*)*)", text, re.MULTILINE)
    for short, name, takes_value, description in entries:
        prefix = f"{name}=" if takes_value else ""
        if listed := re.search(r"\[possible\s+values:\s+([^]]+)]", description):
            yield from (prefix + value for value in re.split(r",\s+", listed[1]))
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
        for argument in usages(old.binary(), command, text):
            if not accepts(new.binary(), *command, argument):
                yield f"rejected: awa {' '.join([*command, argument])}"
