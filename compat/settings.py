"""Checks that no setting which today's binary stores breaks the release's read-only commands and routes."""

import json
import re
import shlex
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from string import Template
from typing import Any

from .build import Failed, Tree, attempt
from .flags import commands
from .scenarios.jobs import live
from .scenarios.workers import working
from .server import Database, background, wait_until
from .transcript import Session

DAY_S = 86_400
QUEUES = ["mail", "hooks", "nested"]
SETTINGS = """
keep-dead-letters mail
keep-dead-letters mail --completed
limit set hooks --running 9 --rate 50/s --burst 9 --group-by tenant --fair-by running --order-by order
limit set hooks --group-running 2 --group-rate 9/s --group-burst 3
limit override hooks acme --running 1 --rate 5/s --burst 2
limit pause hooks acme --for 1d
limit pause hooks other
limit set hooks --halt-on-failure
limit pause hooks acme --key 1
rate set api 9/s
limit set nested --running 2 --group-by-path account.tenant --order-by-path account.order
schedule set leap-day --cron '0 0 29 2 *' --zone Europe/London --catch-up 3 --skip-overlap --queue mail --job '{"kind": "ok"}'
schedule set paused --cron '0 0 29 2 *' --job '{"kind": "ok", "priority": 1, "max_attempts": 2, "tags": ["a"]}'
schedule set keyed --cron '0 0 29 2 *' --job '{"kind": "ok", "key": "k"}' --on-failure '{"kind": "alert"}' --on-cancel
schedule pause paused --by ada
accept-copy --in-advance
"""
# These follow once the jobs have run.
PAUSES = """
pause mail --reason deploy --by ada --until 2999-01-01T00:00:00Z
pause --all --reason deploy --by ada
"""
# The arguments with which each read-only command runs.
READS = {
    "batch show": ["$batch --members 5"],
    "counts": ["", " ".join(QUEUES)],
    "explain prune": ["", "--ring dead-letter"],
    "find": ["tenant=acme"],
    "limit groups": ["hooks", "nested"],
    "limit halted": ["hooks", "nested"],
    "limit show": ["", "hooks", "nested"],
    "list": [f"--state {state}" for state in ("available", "scheduled", "completed", "failed")],
    "queues": [""],
    "rate show": [""],
    "result": ["$batch"],
    "retention": [""],
    "schedules": [""],
    "show": ["$failed", "$completed", "$held", "$stepped"],
    "tree": ["$completed"],
    "workers": [""],
    "workflows": [""],
}
# These commands write, use no database, or are run separately. Any new command must be added here or to READS.
OTHERS = re.compile(
    "accept-copy|batch (cancel|create)|cancel|completions|deactivate|dead-letter|declare-queue|demo|discard|doctor|drain|enqueue|"
    "erase|grants|hold-pruning|keep-dead-letters|limit (override|pause|remove|reset|resume|set)|migrate|move|pause|prune|rebuild-counts|"
    "rate (remove|set)|remove-queue|rerun|reschedule|resume|retry|rotate|schedule|send|serve|signal|track|version|work"
)
# The requests for each route that needs parameters.
REQUESTS = {
    # This page shows a change that the same process has started, and reads no setting.
    "/changes/{change}": [],
    "/failures/change": ["/failures/change?kind=bad"],
    "/groups": ["/groups?queue=hooks&group=acme"],
    "/groups/cancel": ["/groups/cancel?queue=hooks&group=acme"],
    "/jobs": ["/jobs", "/jobs?state=failed", "/jobs?state=completed"],
    "/jobs/change": ["/jobs/change?state=failed&kind=bad"],
    "/jobs/find": ["/jobs/find?id=$failed"],
    "/jobs/{job}": ["/jobs/$failed", "/jobs/$completed", "/jobs/$held", "/jobs/$stepped"],
    # This plan needs an open batch, and reads no more settings than that of /jobs/change.
    "/jobs/{job}/cancel-batch": [],
    "/jobs/{job}/edit": ["/jobs/$failed/edit"],
    "/jobs/{job}/retry": ["/jobs/$stepped/retry"],
    "/jobs/{job}/signal": ["/jobs/$suspended/signal?name=paid"],
    "/queue": [f"/queue?name={queue}" for queue in QUEUES],
    "/queues/limits": [f"/queues/limits?queue={queue}" for queue in QUEUES],
    "/queues/pause": ["/queues/pause?queue=hooks"],
}


def retentions(days: int) -> dict[str, int]:
    """Return a different value for each retention, under its name in `awa retention`."""
    return {f"{jobs}_retention_s": (days + n) * DAY_S for n, jobs in enumerate(["completed", "failed", "dead_letter"])}


def as_flags(values: dict[str, int]) -> list[str]:
    return [f"--{name.replace('_', '-')}={value}" for name, value in values.items()]


def findings(binary: Path, database: Database) -> Any:
    """Return the doctor's findings. Its exit code does not distinguish an urgent finding from its own failure."""
    result = attempt(binary, "--json", "doctor", "--waiting-s=0", env=database.env)
    if not result.stdout.startswith("["):
        raise Failed(f"{binary} doctor exited with {result.returncode}: {result.stderr or result.stdout}")
    return json.loads(result.stdout)


def read_commands(tree: Tree) -> Iterator[str]:
    for name in commands(tree):
        if name in READS:
            yield from (f"{name} {arguments}" for arguments in READS[name])
        elif not OTHERS.fullmatch(name):
            raise Failed(f"awa {name} is in neither READS nor OTHERS")


def requests(tree: Tree) -> list[tuple[str, str]]:
    """Return the listener and the path of a request for each GET route in the release's sources."""
    sources = "".join(path.read_text() for path in tree.root.glob("page/src/**/*.rs"))
    routes = sorted(set(re.findall(r'\.route\(\s*"([^"]+)",\s*get\(', sources)))
    if "/" not in routes:
        raise Failed("the dashboard's routes were not found in the release's sources")
    totals = [("installations", path) for path in ("/", "/now", "/metrics")]
    return [("dashboard", path) for route in routes for path in REQUESTS.get(route, [route])] + totals


def read_everything(old: Tree, new: Tree, database: Database, jobs: dict[str, str]) -> Iterator[str]:
    for command in read_commands(old):
        result = attempt(old.binary(), *Template(command).substitute(jobs).split(), env=database.env)
        if result.returncode != 0:
            yield f"awa {command} exited with {result.returncode}: {result.stderr}"
    with ExitStack() as cleanup:
        session = Session(old, old, new, database, cleanup)
        session.variables |= jobs
        Path(session.variables["LIST"]).write_text(f"eu = {database.url}\n")
        for listener, path in requests(old):
            status, _ = session.http(listener, f"GET {path}")
            if status != ("303" if path.startswith("/jobs/find") else "200"):
                yield f"{listener} GET {path}: the status is {status}"
    if not any("deploy" in finding["sentence"] for finding in findings(old.binary(), database)):
        yield "the doctor does not report the job that a pause holds back"


def add_jobs(new: Tree, database: Database) -> dict[str, str]:
    """Give the commands and pages something to show, and return the ids and handles. A worker must serve the queues."""
    args = json.dumps({"tenant": "acme", "order": 1, "account": {"tenant": "acme", "order": 1}})
    queries = {
        "batch": """select handle from awa.batch('[{"queue": "mail", "kind": "ok"}]')""",
        "failed": "select awa.enqueue('mail', 'bad')",
        "completed": f"select awa.enqueue('nested', 'ok', '{args}')",
        "held": f"select awa.enqueue('hooks', 'ok', '{args}')",
        "suspended": """select awa.enqueue('default', 'task', '{"name": "a", "action": "await_signal"}')""",
    }
    # Its error has a detail, and so does its stored failure.
    jobs = {"stepped": str(database.value("""select awa.enqueue('default', 'task', '{"name": "b", "action": "fail_in_map"}')"""))}
    with working(new, database, "tries", ["default"]):
        wait_until("a step has failed", lambda: not live(database))
    jobs |= {name: str(database.value(query)) for name, query in queries.items()}
    with working(new, database, "workflows", ["default"]):
        wait_until("a job is suspended", lambda: live(database) == {"a": "waiting_external"})
    wait_until("the jobs have run", lambda: database.value("select count(*) = 2 from awa.live_jobs"))
    database.awa(new.binary(), "result", jobs["batch"], "--wait", "4m")
    return jobs


def check(old: Tree, new: Tree, server: Database) -> Iterator[str]:
    database = server.install(old.binary(), new.binary())

    def store(lines: str) -> None:
        for line in lines.strip().splitlines():
            database.awa(new.binary(), *shlex.split(line))

    def read(source: str, expected: dict[str, int]) -> Iterator[str]:
        wait_until(f"{source} has stored {expected}", lambda: expected.items() <= database.awa(new.binary(), "retention").items())
        yield from (f"with the retentions of {source}: {problem}" for problem in read_everything(old, new, database, jobs))

    for queue in QUEUES:
        store(f"declare-queue {queue} --shards 3")
    store(SETTINGS)
    database.sql("select awa.set_notifications(false)")
    options = ["--heartbeat-timeout=2m", "--store-output", *as_flags(retentions(20))]
    handler = 'echo output; test "$AWA_KIND" = ok || exit 198'
    with background(new.binary(), "--quiet", "work", *QUEUES, *options, "--exec", handler, env=database.env):
        jobs = add_jobs(new, database)
        store(PAUSES)
        database.sql("select awa.enqueue('mail', 'paused')")
        yield from read("a worker", retentions(20))
    store("retention --reset")
    database.awa(new.binary(), "retention", *as_flags(retentions(30)))
    yield from read("awa retention", retentions(30))
