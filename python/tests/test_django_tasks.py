"""A Django project with Awa as its tasks backend, and no `DATABASE_URL`."""

import os
import subprocess
import sys
from importlib.util import find_spec

import pytest
from drivers import DJANGO_DATABASE

FRAMEWORK = "django.tasks" if find_spec("django.tasks") else "django_tasks"
SETTINGS = """
SECRET_KEY = "test"
INSTALLED_APPS = ["shop"]
DATABASES = {{"default": {database!r}}}
TASKS = {{"default": {{"BACKEND": "awa.django.Backend", "QUEUES": ["{queue}"], "OPTIONS": {{"max_attempts": 1}}}}}}
"""
TASKS = """
import json, os
from asgiref.sync import sync_to_async
from django.db import connection
from FRAMEWORK import task

def transaction_id():
    with connection.cursor() as cursor:
        cursor.execute("select txid_current()")
        return cursor.fetchone()[0]

@task(queue_name="QUEUE", takes_context=True, priority=10)
def describe(context, a, *, b):
    return [a, b, context.attempt, context.task_result.id, connection.vendor, os.environ.get("DATABASE_URL")]

@task(queue_name="QUEUE")
async def query():
    return await sync_to_async(transaction_id)()

@task(queue_name="QUEUE")
def fail():
    json.loads("{")
"""
SCRIPT = """
import json, subprocess, sys, uuid
from datetime import timedelta
import django
django.setup()
import awa, awa.testing, pytest
from django.db import connection, transaction
from django.utils import timezone
from FRAMEWORK.exceptions import TaskResultDoesNotExist
from shop.tasks import describe, fail, query, transaction_id

with transaction.atomic(), awa.testing.capture() as jobs:
    rolled_back = query.enqueue()
    assert [job.kind for job in jobs.enqueued(connection)] == ["shop.tasks.query"]
    assert [attempt.result for attempt in jobs.run(connection)] == [transaction_id()]
    transaction.set_rollback(True)

described, failed, queries = describe.enqueue(1, b=[2]), fail.enqueue(), [query.enqueue() for _ in range(8)]
later = query.using(run_after=timezone.now() + timedelta(hours=1)).enqueue()
assert describe.get_result(described.id).status == "READY"
for unknown in (rolled_back.id, described.id.split("-")[0] + "-" + "0" * 32, "17", ""):
    with pytest.raises(TaskResultDoesNotExist):
        describe.get_result(unknown)
with pytest.raises(awa.InvalidArgument, match="^b is UUID"):
    describe.enqueue(1, b=uuid.uuid4())

subprocess.run([sys.executable, "-m", "awa", "work", "--drain"], check=True)
for result in (described, failed, later, *queries):
    result.refresh()
assert described.return_value == [1, [2], 1, described.id, "postgresql", None], described
assert described.attempts == 1 and described.enqueued_at <= described.started_at <= described.finished_at
assert describe.get_result(described.id).task.priority == 10
assert len({result.return_value for result in queries}) == 8
assert (failed.status, later.status) == ("FAILED", "READY")
assert failed.errors[0].exception_class is json.JSONDecodeError and "in fail" in failed.errors[0].traceback
"""


@pytest.fixture
def project(queue, tmp_path):
    (tmp_path / "settings.py").write_text(SETTINGS.format(database=DJANGO_DATABASE, queue=queue))
    (tmp_path / "shop").mkdir()
    (tmp_path / "shop/__init__.py").touch()
    (tmp_path / "shop/tasks.py").write_text(TASKS.replace("FRAMEWORK", FRAMEWORK).replace("QUEUE", queue))
    return tmp_path


def test_tasks_are_enqueued_run_and_read_back(project):
    env = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"}
    ended = subprocess.run(
        [sys.executable, "-c", SCRIPT.replace("FRAMEWORK", FRAMEWORK)],
        cwd=project,
        env={**env, "DJANGO_SETTINGS_MODULE": "settings"},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert ended.returncode == 0, ended.stderr
