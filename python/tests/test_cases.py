"""Runs cases.json, which cli/tests/it/cases.rs runs through the Rust library."""

import json
import os
import re
import shlex
import subprocess
import sys
import time
import uuid
from contextlib import closing
from datetime import datetime, timedelta, timezone
from pathlib import Path

import drivers
import psycopg
import pytest
from conftest import URL, awa_command, run

import awa

CASES = json.loads(Path(__file__).with_name("cases.json").read_text(encoding="utf-8"))
EPOCH = datetime(1970, 1, 1, tzinfo=timezone.utc).astimezone(timezone(timedelta(hours=2)))
STORED = """
select to_jsonb(j) || jsonb_build_object(
         'run_at_us', (extract(epoch from run_at) * 1000000)::bigint, 'payload', payload - 'tracked',
         'after', array(select p.place - 1 from unnest(%(parents)s::text[]) with ordinality as p (handle, place)
                          join awa.needs n on n.on_job = split_part(p.handle, '_', 2)::bigint
                         where n.job_id = j.job_id order by 1))
  from awa.live_jobs j where starts_with(kind, %(prefix)s) order by job_id
"""
OUTCOMES = """
select job_id, state::text, attempt, payload from awa.terminal_jobs where queue = %(queue)s
 union all
select job_id, state::text, attempt, payload from awa.live_jobs where queue = %(queue)s and state = 'scheduled'
 order by job_id
"""
WORKER = """
import asyncio, os, sys, time
import awa

def handle(attempt):
    text = attempt.args.get("text", "").replace("<NUL>", chr(0)) * attempt.args.get("repeat", 1)
    match attempt.args["attempts"][attempt.number - 1]:
        case "raise":
            raise RuntimeError(text)
        case "give up":
            raise awa.GiveUp(text)
        case "crash":
            print(text, file=sys.stderr, flush=True)
            os._exit(3)
        case "hang":
            time.sleep(1000)

async def handle_async(attempt):
    await asyncio.sleep(0)
    handle(attempt)

awa.work({"known": globals()[sys.argv[1]]})
"""


@pytest.fixture(scope="module", params=drivers.NAMES)
def driver(request):
    with closing(drivers.Driver(request.param)) as driver:
        yield driver


@pytest.fixture(scope="module")
def observer():
    awa_command("declare-queue", "cases", "--shards", "2")
    with psycopg.connect(URL, autocommit=True) as connection:
        yield connection


def job_of(settings, prefix):
    settings = {"queue": "cases", **settings, "kind": prefix + settings.get("kind", "")}
    for name in {"deadline", "expires_in", "period", "run_at"} & set(settings):
        span = timedelta(microseconds=settings[name])
        settings[name] = EPOCH + span if name == "run_at" else span
    return awa.Job(**settings)


def parent_of(connection, kind):
    job = awa.Job("cases", "parent")
    return awa.batch(connection, [job]).handle if kind == "batch" else awa.track(connection, job)


def is_supported(case):
    """Only awa.track accepts parents, and it accepts no unique key."""
    return not any("after" in call and "key" in job for call in case["calls"] for job in call["jobs"])


def enqueue(driver, call, prefix, parents):
    jobs = [job_of(settings, prefix) for settings in call["jobs"]]
    with driver.transaction(commit=not call.get("rollback")):
        if "after" in call:
            after = [parents[parent] if isinstance(parent, int) else parent for parent in call["after"]]
            return [driver.call(awa.track, job, after=after) for job in jobs]
        if "token" in call:
            return [driver.call(awa.enqueue_once, prefix + call["token"], *jobs)]
        if len(jobs) == 1:
            return [driver.call(awa.enqueue, **vars(jobs[0]))]
        return driver.call(awa.enqueue_many, jobs)


@pytest.mark.parametrize("case", [*filter(is_supported, CASES["enqueue"])], ids=lambda case: case["name"])
def test_enqueue(driver, observer, case):
    prefix = uuid.uuid4().hex
    parents = [parent_of(observer, kind) for kind in case.get("parents", [])]
    checks = []
    for call in case["calls"]:
        if "refused" in call:
            with pytest.raises(awa.Refused) as refused:
                enqueue(driver, call, prefix, parents)
            assert call["refused"] in str(refused.value)
        else:
            checks.append((enqueue(driver, call, prefix, parents), call.get("results")))
    stored = [row for (row,) in observer.execute(STORED, {"prefix": prefix, "parents": parents})]
    for row, expected in zip(stored, case["stored"], strict=True):
        assert {column: row[column] for column in expected} == expected
    for results, expected in checks:
        if expected is not None:
            assert results == [awa.Enqueued(stored[e["job"]]["job_id"], e["outcome"]) for e in expected]


def test_the_other_calls(driver, observer):
    with driver.transaction():
        before = driver.call(awa.counts, "cases")
        key = uuid.uuid4()
        job = driver.call(awa.enqueue, "cases", "k", key=key).id
        assert driver.call(awa.enqueue, "cases", "k", key=str(key)) == awa.Enqueued(job, "exists")
        assert driver.call(awa.counts, "cases").available == before.available + 1
        assert driver.call(awa.job_state, job) == "available"
        assert driver.call(awa.notify_workers, "cases") is None
    with driver.transaction(commit=False):
        requests = [driver.call(awa.cancel, job, timedelta(seconds=1)), driver.call(awa.retry, job)]
        assert [driver.call(awa.request_outcome, request) for request in requests] == [None, None]
    assert awa.request_outcome(observer, requests[0]) == "unknown"
    schema = 'no "%s {such} :schema'
    message = re.escape(f'schema "{schema}" does not exist: run `awa migrate`')
    with pytest.raises(awa.NotReady, match=f"^{message}"), driver.transaction():
        driver.call(awa.Schema(schema).enqueue, "cases", "k")


def test_the_same_on_psycopg2_beneath_the_framework():
    pytest_command = [sys.executable, "-m", "pytest", "-q", "-p", "no:cacheprovider", __file__]
    assert " passed" in run("env", "DJANGO_DRIVER=psycopg2", *pytest_command, "-k", "django and not alias")


@pytest.mark.parametrize("handler", ["handle", "handle_async"])
def test_handle(connection, queue, handler):
    for case in CASES["handle"]:
        deadline = timedelta(microseconds=case["deadline"]) if "deadline" in case else None
        kind = case.get("kind", "known")
        awa.enqueue(connection, queue, kind, case, max_attempts=case["max_attempts"], deadline=deadline)
    command = shlex.join([sys.executable, "-c", WORKER, handler])
    with subprocess.Popen([os.environ["AWA"], "work", queue, "--reuse", "--concurrency=1", "--exec", command]) as work:
        try:
            limit = time.monotonic() + 180
            while len(rows := connection.execute(OUTCOMES, {"queue": queue}).fetchall()) < len(CASES["handle"]):
                assert time.monotonic() < limit, rows
                time.sleep(0.05)
        finally:
            work.terminate()
    for case, (_, state, attempt, payload) in zip(CASES["handle"], rows, strict=True):
        assert (state, attempt) == (case["state"], case["attempt"]), case["name"]
        if "errors" in case:
            errors = [error["error"] for error in (payload or {}).get("errors", [])]
            assert all(part in error for part, error in zip(case["errors"], errors, strict=True)), errors
