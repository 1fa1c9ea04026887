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


def run_script(project, script, files=(), **env):
    queue = (project / "settings.py").read_text().split('"QUEUES": ["')[1].split('"')[0]
    for name, source in dict(files).items():
        (project / name).parent.mkdir(exist_ok=True)
        (project / name).write_text(source.replace("FRAMEWORK", FRAMEWORK).replace("QUEUE", queue))
    inherited = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"}
    ended = subprocess.run(
        [sys.executable, "-c", script.replace("FRAMEWORK", FRAMEWORK).replace("QUEUE", queue)],
        cwd=project,
        env={**inherited, "DJANGO_SETTINGS_MODULE": "settings", **env},
        capture_output=True,
        text=True,
        timeout=180,
        check=False,
    )
    assert ended.returncode == 0, ended.stderr
    return ended.stderr


def test_tasks_are_enqueued_run_and_read_back(project):
    assert "Django's settings" not in run_script(project, SCRIPT)


PRELUDE = """
import json, subprocess, sys
from datetime import timedelta
import django
django.setup()
import awa, pytest
from django.db import connection, transaction

def work(*results):
    subprocess.run([sys.executable, "-m", "awa", "work", "--drain"], check=True)
    for result in results:
        result.refresh()
"""


def test_a_job_imports_only_the_module_that_defines_its_task(project):
    task, trap = "from FRAMEWORK import task\n@task(queue_name='QUEUE')\nasync def run(n): pass\n", "open('imported', 'w')\n"
    files = {
        "shop/emails.py": task,
        "loose/jobs.py": task,
        "shop/own.py": "from FRAMEWORK import task\nurgent = task(queue_name='QUEUE')",
        "shop/wrapped.py": "from .again import urgent\n@urgent\ndef run(n): pass",
        "shop/again.py": "from .own import urgent\nfrom FRAMEWORK import task\ndef timed(task): return task",
        "shop/script.py": trap + "from .again import timed\n@timed\ndef run(n): pass",
        "shop/celery.py": trap + "from celery import task\n@task\ndef run(n): pass",
        "shop/tests.py": trap + task,
        "shop/media/__init__.py": trap + task,
    }
    script = """
from FRAMEWORK import default_task_backend, exceptions
ours = ["shop.emails.run", "loose.jobs.run", "shop.wrapped.run"]
others = ["shop.script.run", "shop.celery.run", "shop.tests.other", "shop.media.run", "shop.tasks.transaction_id", "this.s", "os.abort", ".."]
call = {"args": [1], "kwargs": {}, "secret": "0" * 32}
jobs = [awa.enqueue(connection, "QUEUE", kind, call).id for kind in ours + others]
by_name = awa.enqueue(connection, "QUEUE", ours[0], {"n": 1}).id
work()
assert [awa.job_state(connection, job) for job in [by_name, *jobs]] == ["completed"] * 4 + ["scheduled"] * len(others)
assert [default_task_backend.get_result(f"{job}-{'0' * 32}").task.module_path for job in jobs[:3]] == ours
for job in jobs[3:]:
    with pytest.raises(exceptions.TaskResultDoesNotExist):
        default_task_backend.get_result(f"{job}-{'0' * 32}")
assert "this" not in sys.modules
"""
    with open(project / "settings.py", "a") as settings:
        settings.write("MEDIA_ROOT = 'shop/media'")
    assert "Zen of Python" not in run_script(project, PRELUDE + script, files)
    assert not (project / "imported").exists()


def test_a_broken_module_costs_no_attempt(project):
    broken = "from FRAMEWORK import task\n@task(queue_name='QUEUE')\ndef run(): pass\nimport a_missing_module"
    hooks = "from awa import lifespan\n@lifespan\nasync def hook():\n    print('hook ran')\n    yield"
    script = """
import os
jobs = [awa.enqueue(connection, "QUEUE", "loose.jobs.run", max_attempts=1).id for _ in range(6)]
with pytest.raises(subprocess.CalledProcessError):
    work()
assert {awa.job_state(connection, job) for job in jobs} == {"available"}
os.remove("shop/jobs.py")
work()
assert {awa.job_state(connection, job) for job in jobs} == {"scheduled"}
"""
    output = run_script(project, PRELUDE + script, {"shop/jobs.py": broken, "loose/jobs.py": broken, "shop/hooks.py": hooks})
    assert "ERROR awa: cannot import loose.jobs.run" in output and "hook ran" in output


def test_a_worker_needs_only_the_modules_of_its_queues(project):
    files = {
        "shop/names.py": "from FRAMEWORK import task\nOWN: str = 'QUEUE'\nGPU = 'gpu'\nurgent = task(queue_name=OWN)",
        "shop/gpu.py": """
import awa
from FRAMEWORK import task
@awa.lifespan
async def load_model(): yield 1 / 0
import a_missing_module
@task(queue_name="gpu")
def embed(): pass
""",
        "shop/video.py": "from FRAMEWORK import task\nfrom . import gpu\n@task(queue_name='gpu')\ndef cut(): pass",
        "shop/emails.py": "from .names import urgent\n@urgent\ndef send(): pass",
    }
    script = """
import contextlib, importlib
from pathlib import Path
from awa.django._discovery import import_tasks
jobs = [awa.enqueue(connection, "QUEUE", kind, max_attempts=1).id for kind in ("shop.emails.send", "shop.gpu.embed")]
subprocess.run([sys.executable, "-m", "awa", "work", "--queue", "QUEUE", "--drain"], check=True)
assert [awa.job_state(connection, job) for job in jobs] == ["completed", "scheduled"]

head = "import a_missing_module, awa; from django.conf import settings; from FRAMEWORK import task; from . import names"
own = ["task", "names.urgent", "awa.lifespan", *(f"task(queue_name={it})" for it in ("'QUEUE'", "names.OWN", "settings.SECRET_KEY"))]
for number, decorator in enumerate([*own, "task(queue_name=names.GPU)", "task(queue_name=choose())", "task(**options)"]):
    path = Path(f"shop/broken{number}.py")
    path.write_text(f"{head}\\n@{decorator}\\ndef run(): pass")
    importlib.invalidate_caches()
    with pytest.raises(ImportError, match="a_missing_module") if decorator in own else contextlib.nullcontext():
        import_tasks(queues=["QUEUE", "default", "test"])
    path.unlink()
"""
    assert "cannot import shop.gpu, so" in run_script(project, PRELUDE + script, files)


@pytest.mark.parametrize("arguments", [[], ["--queue", "QUEUE"]])
def test_a_worker_starts_without_the_modules_of_other_backends_and_packages(project, arguments):
    with (project / "settings.py").open("a") as settings:
        settings.write("TASKS['gpu'] = {'BACKEND': 'awa.django.Backend', 'QUEUES': ['gpu']}\n")
        settings.write(f"TASKS['inline'] = {{'BACKEND': '{FRAMEWORK}.backends.immediate.ImmediateBackend'}}\n")
    head, hook = "import awa, a_missing_module\nfrom FRAMEWORK import task\n", "@awa.lifespan\nasync def load(): yield\n"
    files = {
        "shop/second.py": head + "@task(backend='gpu', queue_name='gpu')\ndef run(): pass",
        "shop/inline.py": head + "@task(backend='inline', queue_name='QUEUE')\ndef run(): pass",
        "shop/native.py": head + hook + "@awa.task(queue='gpu')\ndef run(): pass",
        "shop/models_gpu/__init__.py": "import a_missing_module",
        "shop/models_gpu/hooks.py": "import awa\n" + hook,
        "shop/models_gpu/jobs.py": "from FRAMEWORK import task\n@task(backend='gpu', queue_name='gpu')\ndef run(): pass",
    }
    script = f"""
from pathlib import Path
from shop.tasks import query
command = [sys.executable, "-m", "awa", "work", "--drain", *{arguments}]
result = query.enqueue()
subprocess.run(command, check=True)
result.refresh()
assert result.is_finished

Path("shop/models_gpu/own.py").write_text("import awa\\n@awa.task(queue='QUEUE')\\ndef run(): pass")
ended = subprocess.run(command, capture_output=True, text=True)
assert ended.returncode != 0 and "a_missing_module" in ended.stderr, ended

Path("shop/models_gpu/own.py").write_text("import awa\\n@awa.task(queue=choose())\\ndef run(): pass")
assert (subprocess.run(command).returncode == 0) == ("--queue" in command)
"""
    output = run_script(project, PRELUDE + script, files)
    for module in ("second", "inline", "native", "models_gpu.hooks", "models_gpu.jobs"):
        assert f"cannot import shop.{module}, so this worker defers its tasks and runs none of its hooks" in output


def test_security_options_are_forwarded_or_reported(caplog):
    from awa.django._settings import url_of

    options = {"requiressl": 1, "require_auth": "scram-sha-256", "requirepeer": "postgres", "gssencmode": "require"}
    assert url_of({"NAME": "app", "OPTIONS": options}) == "postgresql://?requiressl=1&dbname=app"
    assert [name for name in options if f"option {name}=" in caplog.text] == ["require_auth", "requirepeer", "gssencmode"]
    caplog.clear()
    url_of({"NAME": "app", "OPTIONS": {"gssencmode": "disable", "require_auth": ""}})
    assert not caplog.text


def test_values_errors_and_times_are_djangos(project):
    tasks = """
import asyncio, datetime, awa, awa.django
from FRAMEWORK import task

@task(queue_name="QUEUE")
def echo(value): return {1: value}

@awa.django.options(max_attempts=2, key="{n}")
@task(queue_name="QUEUE", takes_context=True)
def retried(context, n=1):
    own = context.task_result
    if context.attempt == 1:
        raise awa.RetryAfter(datetime.timedelta(0), "busy\\n  because\\nKeyError: no")
    return [str(own.enqueued_at), str(own.started_at), str(own.last_attempted_at), len(own.errors), own.task.priority]

@task(queue_name="QUEUE")
@awa.django.options(deadline=datetime.timedelta(seconds=1))
async def slow(): await asyncio.sleep(600)
"""
    script = """
from shop.tasks import echo, retried, slow
values = [{17: (1, b"x")}, range(2), [float("inf"), "\\0"], {"$awa.json": "1"}]
echoes, first, late = [echo.enqueue(value) for value in values], retried.using(priority=5).enqueue(), slow.enqueue()
later = echo.using(run_after=timedelta(hours=1)).enqueue(0)
assert retried.enqueue(n=1).id == first.id != retried.enqueue(2).id
while not first.is_finished:
    work(*echoes, first, late, later)
assert [it.return_value["1"] for it in echoes] == [{"17": [1, "x"]}, [0, 1], *values[2:]]
assert first.return_value == [str(first.enqueued_at), str(first.started_at), str(first.last_attempted_at), 1, 5], first
assert first.started_at < first.last_attempted_at and first.attempts == 2
assert [error.exception_class for error in first.errors + late.errors] == [awa.RetryAfter, awa.DeadlineExceeded]
assert later.status == "READY" and echo.get_result(later.id).task.run_after > later.enqueued_at

for command in (["declare-queue", "elsewhere"], ["move", later.id.split("-")[0], "--to", "elsewhere"]):
    subprocess.run([sys.executable, "-m", "awa", *command], check=True)
assert echo.get_result(later.id).task.queue_name == "elsewhere"
"""
    run_script(project, PRELUDE + script, {"shop/tasks.py": tasks})


def test_giving_up_keeps_the_text_and_the_class(project):
    tasks = "import awa\nfrom FRAMEWORK import task\n@task(queue_name='QUEUE')\ndef pay(): raise awa.GiveUp('declined')"
    script = """
from shop.tasks import pay
result, handle = pay.enqueue(), awa.track(connection, awa.Job("QUEUE", "shop.tasks.pay"))
work(result)
assert awa.result(connection, handle).error == "declined"
assert result.errors[0].exception_class is awa.GiveUp and "in pay" in result.errors[0].traceback
"""
    run_script(project, PRELUDE + script, {"shop/tasks.py": tasks})


def test_each_task_starts_as_a_request_does(project):
    tasks = """
from asgiref.sync import sync_to_async
from django.core.cache import caches
from django.db import connection
from FRAMEWORK import task

clients = [caches["default"]]

def look():
    connection.force_debug_cursor = True
    connection.cursor().execute("select 1")
    clients.append(caches["default"])
    return [clients.count(caches["default"]), len(connection.queries)]

@task(queue_name="QUEUE")
def in_thread(): return look()

@task(queue_name="QUEUE")
async def on_loop(): return await sync_to_async(look)()
"""
    script = """
from shop.tasks import in_thread, on_loop
results = [task.enqueue() for task in [in_thread, on_loop] * 10]
work(*results)
assert [result.return_value for result in results] == [[1, 1]] * 20
"""
    run_script(project, PRELUDE + script, {"shop/tasks.py": tasks})


@pytest.mark.parametrize(
    ("connection", "place"),
    [
        ("postgis://ada:secret@DB-1:6432/my%20shop", "database 'my shop' on db-1:6432"),
        ("postgresql://[::1]:5432/other?dbname=shop", "database 'shop' on localhost:5432"),
        (r"host=db port=5432 dbname='Ada\'s shop' password='a://b'", 'database "Ada\'s shop" on db:5432'),
        ("service=shop dbname=shop", None),
        ("host='unclosed dbname=shop", None),
    ],
)
def test_a_connection_string_is_read_as_libpq_reads_it(connection, place):
    from awa.django._settings import place_of

    assert place_of(connection) == place


def test_another_database_in_the_environment_gets_a_warning(project):
    script = "from awa.__main__ import main; main(['migrate', '--sql'])"
    assert run_script(project, script, DATABASE_URL=os.environ["DATABASE_URL"]) == ""
    warning = run_script(project, script, DATABASE_URL="postgis://ada:secret@localhost/other")
    assert "'other'" in warning and "Django's settings" in warning and "secret" not in warning
