"""The programs of the documents and examples, as they stand there."""

import json
import re
import sys
from pathlib import Path
from typing import Any

import psycopg
import pytest
from conftest import awa_command, run

import awa

ROOT = Path(__file__).parents[2]
EXAMPLES = ROOT / "examples" / "python"
# test_wheels.py runs the section on Django.
README = re.sub(r"(?s)\n## Django\n.*?\n## ", "\n## ", (ROOT / "python" / "README.md").read_text())
PROGRAMS = re.findall(r"^```python\n(.*?)^```", README, re.DOTALL | re.MULTILINE)


@pytest.fixture
def mail(connection: psycopg.Connection[Any]) -> psycopg.Connection[Any]:
    """The queue `mail`, in which nothing waits."""
    awa_command("declare-queue", "mail")
    awa_command("work", "mail", "--drain", "--exec", "true")
    return connection


def test_the_readme(mail: psycopg.Connection[Any]) -> None:
    said = [run(sys.executable, "-c", program) for program in PROGRAMS]
    assert [re.sub(r"\d+", "N", text) for text in said] == [
        "", "", "", "", "", "job N is new\n", "N jobs available\n", "pending\n", "digest pending None\n", ""
    ]
    assert awa.counts(mail, "mail").available == 6


@pytest.mark.parametrize(("program", "first"), [("one_job.py", 100), ("worker.py --reuse", 200)])
def test_an_order_is_taken_and_worked_in_python(mail: psycopg.Connection[Any], program: str, first: int) -> None:
    before = awa.counts(mail, "mail")
    # The second one is repeated.
    for number, email in [(first, "ada@example.org"), (first + 1, "bob@example.org"), (first + 1, "bob@example.org"), (first + 2, "eve")]:
        run(sys.executable, str(EXAMPLES / "order.py"), str(number), email)
    awa.enqueue(mail, "mail", "of_tomorrow")
    name, *flags = program.split()
    command = f"{sys.executable} {EXAMPLES / name}"
    told = json.loads(awa_command("work", "mail", "--drain", "--json", "--exec", command, *flags))
    # Of the unknown kind another attempt may be due before the worker has ended.
    assert (told["completed"], told["failed"], told["retried"]) == (2, 1, told["not_run"]), told
    after = awa.counts(mail, "mail")
    assert (after.completed - before.completed, after.failed - before.failed) == (2, 1)
