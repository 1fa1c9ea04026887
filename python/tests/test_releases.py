"""A worker runs one release, and exits without costing an attempt when it would have to mix two."""

import os
import shutil
import socket
import urllib.error
import urllib.request

import pytest
from workers import TASKS, shown, until

import awa

CHANGED = "has changed since the worker started"
RELEASE = """
@task
def ship():
    note("{name}")

@task
def imports():
    wait_in_thread._function()
    try:
        import late
    except ImportError:
        note("fallback")
    else:
        note(late.NAME)
"""


def write(directory, name):
    directory.mkdir(exist_ok=True)
    (directory / "tasks.py").write_text(TASKS + RELEASE.format(name=name))
    (directory / "late.py").write_text(f"NAME = {name!r}")


def start(app, *flags):
    """Start a worker on the release `old`, through the link `current`."""
    (app.directory / "tasks.py").unlink()
    for name in ("old", "new"):
        write(app.directory / name, name)
    (app.directory / "current").symlink_to("old")
    app.mode = []
    app.start(*flags, PYTHONPATH=os.pathsep.join([str(app.directory / "current"), *os.environ.get("PYTHONPATH", "").split(os.pathsep)]))


def pull(directory):
    write(directory / "old", "new")


def copy_with_times(directory):
    for file in ("tasks.py", "late.py"):
        shutil.copy2(directory / "new" / file, directory / "old" / file)


def switch(directory):
    (directory / "next").symlink_to("new")
    (directory / "next").replace(directory / "current")


def remove(directory):
    shutil.rmtree(directory / "old")


def delete_module(directory):
    (directory / "old/late.py").unlink()


def unused(app, jobs, states=("available",)):
    query = "select count(*) from awa.live_jobs where job_id = any(%s) and state::text = any(%s) and attempt = 0"
    return app.connection.execute(query, [jobs, list(states)]).fetchone() == (len(jobs),)


@pytest.fixture
def address():
    with socket.create_server(("127.0.0.1", 0)) as free:
        return f"127.0.0.1:{free.getsockname()[1]}"


def is_ready(address):
    try:
        with urllib.request.build_opener(urllib.request.ProxyHandler({})).open(f"http://{address}/readyz"):
            return True
    except urllib.error.HTTPError:
        return False


@pytest.mark.parametrize("deploy", [pull, copy_with_times, switch])
def test_no_process_starts_on_another_release(app, address, deploy):
    running = app.enqueue("wait_in_thread", max_attempts=1)
    start(app, "--grace-s=0", "--health", address)
    app.started(1)
    until(lambda: is_ready(address))
    deploy(app.directory)
    jobs = app.enqueue("ship", 3) + app.enqueue("ship", 3, max_attempts=2)
    until(lambda: "starting no more jobs" in app.output() or app.notes("new"))
    assert not is_ready(address)
    app.go()
    assert CHANGED in app.end(1)
    assert app.outcomes(running) == {("completed", 1): 1}
    # Without a grace period, the worker may snooze a job instead of releasing it.
    assert unused(app, jobs, ["available", "scheduled"]) and not app.notes("new")


@pytest.mark.parametrize("deploy", [pull, switch, remove, delete_module])
def test_a_running_task_imports_nothing_from_another_release(app, deploy):
    jobs = app.enqueue("imports", max_attempts=2)
    start(app)
    app.started(1)
    deploy(app.directory)
    app.go()
    until(lambda: app.worker.poll() is not None or awa.job_state(app.connection, jobs[0]) == "completed")
    assert unused(app, jobs)
    assert CHANGED in app.end(1)


def test_a_job_with_one_attempt_never_starts_twice_and_starts_only_on_intact_code(app):
    [running] = app.enqueue("imports")
    start(app, "--threads")
    app.started(1)
    pull(app.directory)
    jobs = app.enqueue("imports")
    until(lambda: "starting no more jobs" in app.output() or len(app.notes()) > 1)
    app.go()
    assert app.outcomes([running]) == {("failed", 1): 1} and CHANGED in shown(running)
    app.end(1)
    assert unused(app, jobs) and len(app.notes()) == 1


def test_a_worker_that_cannot_start_processes_is_not_ready_until_it_can(app, address):
    app.enqueue("wait_in_thread")
    start(app, "--health", address)
    app.started(1)
    until(lambda: is_ready(address))
    (app.directory / "old").rename(app.directory / "away")
    jobs = app.enqueue("ship")
    until(lambda: "before it reported ready" in app.output())
    until(lambda: not is_ready(address))
    (app.directory / "away").rename(app.directory / "old")
    assert app.outcomes(jobs) == {("completed", 1): 1}
    assert is_ready(address)


def test_other_changes_leave_the_worker_running(app):
    app.define("""
import importlib, tempfile
from shop import early

@task
def generates():
    wait_in_thread._function()
    import shop.late
    directory = tempfile.mkdtemp(prefix=".cache", dir=os.getcwd())
    Path(directory, "generated.py").touch()
    sys.path.append(directory)
    importlib.import_module("generated")
""")
    (app.directory / "shop").mkdir()
    for name in ("__init__", "early", "late"):
        (app.directory / f"shop/{name}.py").touch()
    jobs = app.enqueue("generates", max_attempts=2)
    app.start("--process-per-task", PYTHONDONTWRITEBYTECODE="1")
    app.started(1)
    (app.directory / "unrelated.py").touch()
    for name in ("early", "late"):
        (app.directory / f"{name}.link").hardlink_to(app.directory / f"shop/{name}.py")
    jobs += app.enqueue("generates", max_attempts=2)
    assert len(app.started(2)) == 2
    app.go()
    assert app.outcomes(jobs) == {("completed", 1): 2}
