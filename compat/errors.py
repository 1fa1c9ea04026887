"""Compares the error texts that programs read with those of the release."""

import re
import shlex
import sys
from collections.abc import Iterator

from . import helpers
from .build import Tree, run
from .python_api import importing
from .server import Database

GIVES_UP = """
import awa
def give_up(attempt): raise awa.GiveUp("declined")
awa.work({"python": give_up})
"""
FAILED = """
select j.job_id, j.args ->> 'case' as name, j.payload #>> '{errors,-1,error}' as stored, r::text as result
  from awa.terminal_jobs j
  join awa.promises p on p.job_id = j.job_id and p.name = '',
       awa.result(format('job_%s_%s', p.job_id, replace(p.secret::text, '-', ''))) as r
 where j.state = 'failed'
"""


def texts(tree: Tree, server: Database) -> set[str]:
    database = server.install(tree.binary())
    lines = run(helpers.tools(tree)["errors"], env=database.env).splitlines()
    database.sql("""select awa.track('{"queue": "default", "kind": "python", "args": {"case": "GiveUp"}}')""")
    command = shlex.join([sys.executable, "-c", GIVES_UP])
    run(tree.binary(), "work", "default", "--drain", "--reuse", "--exec", command, env={**database.env, **importing(tree)})
    for job in database.sql(FAILED):
        shown = database.awa(tree.binary(), "show", str(job["job_id"]))["last_error"]
        lines += [f"{job['name']} SQL: {job['stored']} | {job['result']}", f"{job['name']} JSON: {shown}"]
    return {re.sub(r"job \d+", "job N", line) for line in lines}


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    before, after = texts(old, server), texts(new, server)
    if "GiveUp JSON: declined" not in before:
        yield "the release stored no error for GiveUp"
    yield from (f"{'was' if line in before else 'now'} {line}" for line in sorted(before ^ after))
