"""An application with tasks that misbehave in each way, and a worker for it."""


import os
import subprocess
import sys
import time
from collections import Counter

from conftest import awa_command

import awa

TASKS = """
import asyncio, ctypes, logging, os, sys, threading, time
from datetime import timedelta
from pathlib import Path
import awa

def task(function):
    return awa.task(queue=os.environ["QUEUE"], kind=function.__name__)(function)

def note(what="start"):
    with open("notes", "a") as file:
        file.write(f"{what} {awa.current_attempt().job} {os.getpid()}\\n")

@task
async def wait():
    note()
    try:
        while not Path("go").exists():
            await asyncio.sleep(0.02)
    finally:
        note("end")

@task
def wait_in_thread():
    note()
    while not Path("go").exists():
        time.sleep(0.02)

@task
def cooperate():
    note()
    while not awa.current_attempt().is_stopping:
        time.sleep(0.01)
    raise RuntimeError("stopped")

@task
def hang():
    note()
    time.sleep(1000)

@task
async def block():
    note()
    await asyncio.sleep(0.2)
    time.sleep(1000)

@task
def freeze():
    time.sleep(0.2)
    ctypes.PyDLL(None).sleep(1000)

@task
async def nap():
    await asyncio.sleep(0.4)

@task
async def crash():
    note()
    ctypes.string_at(0)

@task
async def exits():
    sys.exit(0)

@task
async def describe():
    attempt = awa.current_attempt()
    return [attempt.queue, attempt.metadata, attempt.tags, attempt.attempts_left, os.environ["DATABASE_URL"]]

@task
def count_threads():
    assert threading.active_count() <= 2 + 8

@task
def snooze():
    raise awa.Snooze(timedelta(hours=1))

@task
def large():
    return "x" * 70_000

@task
async def logs(word: str):
    logging.getLogger("shop").info("before %s", word)
    await asyncio.sleep(0.05)
    await asyncio.to_thread(logging.warning, "after %s", word)

@task
def logs_and_dies():
    logging.error("last words")
    os._exit(3)
"""


def until(condition):
    limit = time.monotonic() + 120
    while not (value := condition()):
        assert time.monotonic() < limit
        time.sleep(0.02)
    return value


def lives(pid):
    return subprocess.run(["ps", "-o", "stat=", "-p", str(pid)], capture_output=True, check=False).stdout[:1] not in b"Z"


class App:
    def __init__(self, connection, queue, directory):
        self.connection, self.queue, self.directory, self.worker = connection, queue, directory, None
        # Most tests are about tasks that share a process.
        self.mode = ["--threads"]
        (directory / "tasks.py").write_text(TASKS)
        (directory / "notes").touch()

    def enqueue(self, kind, count=1, args=None, **options):
        # A healthy task needs a second attempt to run again after an interruption, although that doesn't use it.
        is_healthy = kind in ("wait", "wait_in_thread", "nap") and "deadline" not in options
        job = awa.Job(self.queue, kind, args or {}, **{"max_attempts": 2 if is_healthy else 1, **options})
        return [enqueued.id for enqueued in awa.enqueue_many(self.connection, [job] * count)]

    def define(self, source):
        (self.directory / "tasks.py").write_text(TASKS + source)

    def output(self):
        return (self.directory / "output").read_text()

    def start(self, *flags, **env):
        mode = [] if "--process-per-task" in flags else self.mode
        command = [sys.executable, "-m", "awa", "work", "tasks", *mode, *flags]
        with open(self.directory / "output", "w") as output:
            env = {**os.environ, "QUEUE": self.queue, **env}
            self.worker = subprocess.Popen(command, cwd=self.directory, env=env, stdout=output, stderr=output)

    def end(self, code=0):
        ended = self.worker.wait(120)
        output = self.output()
        assert ended == code, output
        return output

    def notes(self, what="start"):
        lines = (line.split() for line in (self.directory / "notes").read_text().splitlines())
        return [(int(job), int(pid)) for word, job, pid in lines if word == what]

    def started(self, count):
        """Wait for that many starts, and return the processes of all."""
        until(lambda: len(self.notes()) >= count)
        return {pid for _, pid in self.notes()}

    def go(self):
        (self.directory / "go").touch()

    def outcomes(self, jobs):
        """Wait until the jobs have finished, and count them by state and attempt."""
        query = "select state::text, attempt from awa.terminal_jobs where job_id = any(%s)"
        until(lambda: len(self.connection.execute(query, [jobs]).fetchall()) == len(jobs))
        return Counter(self.connection.execute(query, [jobs]).fetchall())


def shown(job):
    return awa_command("show", str(job))


