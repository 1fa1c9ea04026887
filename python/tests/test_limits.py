"""A handler chooses its retry delay and pauses its group, under the real `awa work --reuse`."""

import json
import pickle
import shlex
import sys
from datetime import timedelta

import pytest
from conftest import awa_command

import awa

PROGRAM = """
from datetime import timedelta
import awa

def call(attempt):
    raise awa.RetryAfter(timedelta(hours=1), "429", pause_group=attempt.args["tenant"] == "acme")

awa.work({"call": call})
"""


def test_retry_after_delays_the_job_and_can_pause_its_group(connection, queue):
    awa_command("limit", "set", queue, "--group-by", "tenant")
    for tenant in ["acme", "globex"]:
        awa.enqueue(connection, queue, "call", {"tenant": tenant})
    awa_command("work", queue, "--reuse", "--drain", "--exec", shlex.join([sys.executable, "-c", PROGRAM]))
    query = """select state::text, payload #>> '{errors,0,error}', run_at > now() + interval '50 min'
                 from awa.live_jobs where queue = %s"""
    assert connection.execute(query, [queue]).fetchall() == [("retryable", "429", True)] * 2
    groups = json.loads(awa_command("limit", "groups", queue, "--json"))
    assert [group["group"] for group in groups if group["paused"]] == ["acme"]


def test_retry_after_can_pause_the_queue(connection, queue):
    awa.enqueue(connection, queue, "call", {"tenant": "acme"})
    program = PROGRAM.replace("pause_group", "pause_queue")
    awa_command("work", queue, "--reuse", "--drain", "--exec", shlex.join([sys.executable, "-c", program]))
    query = "select paused_by, until > now() + interval '50 min' from awa.pauses where queue = %s"
    assert connection.execute(query, [queue]).fetchall() == [("a handler", True)]
    awa_command("resume", queue)


def test_retry_after_is_validated_and_survives_a_process_pool():
    with pytest.raises(ValueError, match="negative"):
        awa.RetryAfter(timedelta(seconds=-1))
    with pytest.raises(TypeError, match="must be a timedelta"):
        awa.RetryAfter(30)
    copy = pickle.loads(pickle.dumps(awa.RetryAfter(timedelta(seconds=3), "429", pause_group=True)))
    assert (copy.delay, str(copy), copy.pause_group) == (timedelta(seconds=3), "429", True)
