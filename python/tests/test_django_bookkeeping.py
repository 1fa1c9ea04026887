"""Nothing that fails after a Django task has returned makes it run again."""

from django_versions import Shop

TASKS = """
import collections, functools, sys, time
from datetime import timedelta
import awa, awa.django
from django.db import connection
from django_tasks import signals, task

class Unreadable(collections.UserList):
    def __getitem__(self, index): raise OSError

circular = []
circular.append(circular)
RESULTS = {"circular": circular, "unreadable": Unreadable([1]), "deep": functools.reduce(lambda it, _: [it], range(300), []), "long": 10**500}

def finished(task_result, **_):
    match task_result.args:
        case ["exit"]: sys.exit(1)
        case ["raise" | "circular"]: raise ValueError("in the receiver")
        case ["query"]: connection.cursor().execute("select pg_sleep(600)")
        case ["wait"]:
            while not awa.current_attempt().is_stopping:
                time.sleep(0.02)

signals.task_finished.connect(functools.partial(finished), weak=False)

@task(queue_name="QUEUE")
def in_thread(fault): return RESULTS.get(fault)

@task(queue_name="QUEUE")
async def on_loop(fault): return RESULTS.get(fault)
"""


def test_a_failing_receiver_or_an_unstorable_result(tmp_path, queue):
    script = """
results = [it.enqueue(fault) for it in (in_thread, on_loop) for fault in ["exit", "raise", *RESULTS]]
work(*results)
for result in results:
    assert result.is_finished and result.attempts == 1, result
    if result.args[0] in ("circular", "unreadable"):
        assert "has run, but" in result.errors[0].traceback
    elif result.args[0] not in RESULTS:
        assert result.status == "SUCCESSFUL", result
"""
    assert "in the receiver" in Shop(tmp_path, queue).write(TASKS).run(script).stderr


def test_a_deadline_that_expires_in_a_receiver(tmp_path, queue):
    script = """
results = [it.enqueue(fault) for it in (in_thread, on_loop) for fault in ("wait", "query")]
work(*results, options=["--deadline-s", "3"])
assert [(it.status, it.attempts) for it in results] == [("SUCCESSFUL", 1)] * 4, results
"""
    Shop(tmp_path, queue).write(TASKS).run(script)
