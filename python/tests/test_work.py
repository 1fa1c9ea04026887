"""`awa.work` under the real `awa work --reuse`."""

import json
import os
import shlex
import subprocess
import sys

import pytest
from drivers import DJANGO_DATABASE

import awa

IN_BOTH_PROTOCOLS = pytest.mark.parametrize("work", [[], ["--handshake"]], indirect=True, ids=["in turn", "handshake"])


@pytest.fixture
def work(request, connection, queue, tmp_path):
    """Run one job of each kind through a program. Return each job's error or None, and the worker's output."""

    def work(program, kinds, wrapper=""):
        path = tmp_path / "worker.py"
        path.write_text(program)
        for kind in kinds:
            awa.enqueue(connection, queue, kind, max_attempts=1)
        command = f"{wrapper} {shlex.join([sys.executable, str(path)])}"
        flags = ["--reuse", "--drain", "--concurrency=1", "--pass-output", "--grace-s=600", *getattr(request, "param", [])]
        ended = subprocess.run(
            [os.environ["AWA"], "work", queue, *flags, "--exec", command], capture_output=True, timeout=180, check=True
        )
        query = "select payload #>> '{errors,0,error}' from awa.terminal_jobs where queue = %s order by job_id"
        errors = [error for (error,) in connection.execute(query, [queue])]
        assert len(errors) == len(kinds)
        return errors, ended.stderr.decode(errors="replace")

    return work


PRINTS = r"""
import atexit, ctypes, os, subprocess, sys

def make_noise():
    print('{"exit":0}', flush=True)
    os.write(1, b'\xff{"exit":0}')
    subprocess.run(["echo", '{"exit":198}'], close_fds=False)
    libc = ctypes.CDLL(None)
    libc.puts(b"x" * 100_000)
    libc.fflush(None)

make_noise()
import awa

def fails(attempt):
    make_noise()
    raise awa.GiveUp("undecodable \udc80")

def forks(attempt):
    if child := os.fork():
        os.waitpid(child, 0)
        raise awa.GiveUp("the parent decides")

def closes(attempt):
    sys.stderr.close()
    raise ValueError("no stderr")

atexit.register(print, "flushed at exit")
awa.work({"fails": fails, "passes": lambda _: make_noise(), "forks": forks, "closes": closes})
"""


@IN_BOTH_PROTOCOLS
def test_output_changes_no_outcome(work):
    errors, output = work(PRINTS, ["fails", "passes", "forks", "closes", "passes"])
    assert errors.pop(3).endswith('in closes\n    raise ValueError("no stderr")\nValueError: no stderr')
    assert errors == [r"undecodable \udc80", None, "the parent decides", None]
    assert "flushed at exit\n" in output


QUIET_START = """
import os
import awa

# Takes the number of the response descriptor, if that was closed.
files = [open(os.devnull, "w") for _ in range(200)]

def fails(attempt):
    print('{"exit":0}', flush=True)
    raise awa.GiveUp("undecodable \\udc80")

awa.work({"fails": fails, "passes": lambda _: print("noise")})
"""


@pytest.mark.parametrize(
    "wrapper",
    [
        "env -u AWA_RESPONSE_FD -u AWA_RESPONSE_INODE",
        shlex.join([sys.executable, "-c", "import subprocess, sys; subprocess.run(sys.argv[1:])"]),
    ],
    ids=["not offered", "closed by a wrapper"],
)
def test_without_the_descriptor_responses_use_standard_output(work, wrapper):
    errors, _ = work(QUIET_START, ["fails", "passes", "fails"], wrapper)
    assert errors == [r"undecodable \udc80", None, r"undecodable \udc80"]


SHAPES = """
import asyncio, concurrent.futures, contextlib, functools
import awa

def decorated(function):
    return functools.wraps(function)(lambda attempt: function(attempt))

loops, tasks = set(), []

async def coroutine(attempt, extra=None):
    await asyncio.sleep(0)
    loops.add(asyncio.get_running_loop())
    raise awa.GiveUp(f"ran on loop {len(loops)}")

class Callable:
    async def __call__(self, attempt):
        await coroutine(attempt)

class Awaitable:
    def __init__(self, attempt):
        self.attempt = attempt
    def __await__(self):
        return coroutine(self.attempt).__await__()

async def unawaited(attempt):
    return coroutine(attempt)

async def task(attempt):
    return asyncio.create_task(coroutine(attempt))

def generator(attempt, extra=None):
    yield

async def async_generator(attempt):
    yield

async def returns_generator(attempt):
    return generator(attempt)

class CallableGenerator:
    def __call__(self, attempt):
        yield

async def cancelled(attempt):
    asyncio.current_task().cancel()
    await asyncio.sleep(1000)

async def background(attempt):
    async def forever():
        try:
            await asyncio.sleep(1000)
        finally:
            print("cleaned up")
    tasks.append(asyncio.create_task(forever()))
    await asyncio.sleep(0)

def gives_up():
    raise awa.GiveUp("ran in a thread")

awa.work({
    "coroutine": coroutine,
    "own loop": lambda _: asyncio.run(asyncio.sleep(0)),
    "partial": functools.partial(coroutine, extra=1),
    "decorated": decorated(coroutine),
    "callable": Callable(),
    "awaitable": Awaitable,
    "unawaited": unawaited,
    "task": task,
    "future": lambda _: concurrent.futures.ThreadPoolExecutor().submit(gives_up),
    "cancelled": cancelled,
    "generator": generator,
    "async generator": async_generator,
    "partial generator": functools.partial(generator, extra=1),
    "decorated generator": decorated(async_generator),
    "callable generator": CallableGenerator(),
    "returned generator": returns_generator,
    "context manager": contextlib.contextmanager(generator),
    "map": lambda _: map(print, [1]),
    "background": background,
    "iterator": lambda _: iter([1]),
})
"""


@IN_BOTH_PROTOCOLS
def test_a_job_completes_only_when_its_work_has_run(work):
    awaited = ["partial", "decorated", "callable", "awaitable", "unawaited", "task"]
    generators = [f"{how} generator" for how in ("async", "partial", "decorated", "callable", "returned")]
    expected = {
        "coroutine": "ran on loop 1",
        "own loop": None,
        "cancelled": "CancelledError",
        **dict.fromkeys(awaited, "ran on loop 1"),
        "future": "ran in a thread",
        **dict.fromkeys(["generator", *generators, "context manager", "map"], "TypeError: the handler returned a lazy"),
        "background": None,
        "iterator": None,
    }
    errors, output = work(SHAPES, expected)
    for (kind, part), error in zip(expected.items(), errors, strict=True):
        assert error is None if part is None else part in error, (kind, error)
    assert "cleaned up\n" in output


DJANGO = """
import json
import awa, django, psycopg
from asgiref.sync import sync_to_async
from django.conf import settings

settings.configure(DATABASES={"default": json.loads('DATABASE')})
django.setup()
from django.db import connection, transaction

def query(attempt):
    connection.cursor().execute("select 1")
    assert connection.get_autocommit()

def disconnect(attempt):
    query(attempt)
    with psycopg.connect(connection.connection.info.dsn) as other:
        other.execute("select pg_terminate_backend(%s, 100000)", [connection.connection.info.backend_pid])

awa.work({
    "query": query,
    "disconnect": disconnect,
    "async query": sync_to_async(query),
    "async disconnect": sync_to_async(disconnect),
    "leak a transaction": lambda _: transaction.set_autocommit(False),
})
"""


@IN_BOTH_PROTOCOLS
@pytest.mark.parametrize("options", [{}, {"CONN_MAX_AGE": None}, {"CONN_MAX_AGE": None, "CONN_HEALTH_CHECKS": True}])
def test_a_lost_django_connection_fails_no_later_job(work, options):
    kinds = ["disconnect", "query", "async disconnect", "async query", "leak a transaction", "query"]
    errors, output = work(DJANGO.replace("DATABASE'", json.dumps(DJANGO_DATABASE | options) + "'"), kinds)
    assert errors == [None] * len(kinds)
    assert "Traceback" not in output


TRACEBACKS = """
import awa

def look_up_address(customer):
    return customer["email"]

def ping(depth):
    return pong(depth - 1) if depth else look_up_address({})

def pong(depth):
    return ping(depth)

def wordy(attempt):
    raise ValueError("first words " + "\\u00e9" * 100_000)

def gives_up(attempt):
    try:
        look_up_address({})
    except KeyError as error:
        raise awa.GiveUp("no address") from error

awa.work({"plain": lambda _: ping(0), "deep": lambda _: ping(300), "wordy": wordy, "gives up": gives_up})
"""


@IN_BOTH_PROTOCOLS
def test_an_error_keeps_the_ends_of_its_traceback(work):
    (plain, deep, wordy, gave_up), _ = work(TRACEBACKS, ["plain", "deep", "wordy", "gives up"])
    for error in (plain, deep):
        assert "in <lambda>" in error and "in look_up_address" in error and error.endswith("KeyError: 'email'")
    assert "in wordy" in wordy and "ValueError: first words" in wordy
    assert "in look_up_address" in gave_up and gave_up.endswith("GiveUp: no address")


def test_without_reuse_the_error_names_the_flag():
    program = [sys.executable, "-c", "import awa; awa.work({})"]
    ended = subprocess.run(program, input='{"to": "ada"}', capture_output=True, text=True, check=False)
    assert ended.returncode == 1
    assert "--reuse" in ended.stderr


@pytest.mark.parametrize("work", [["--handshake"]], indirect=True)
def test_a_signal_to_the_program_and_its_shell_ends_neither(work):
    program = "import awa, os, time\nawa.work({'signals': lambda _: (os.killpg(0, 15), time.sleep(0.2))})"
    assert work(program, ["signals"])[0] == [None]


HOOKS = """
import asyncio, contextvars, logging
import awa

logging.basicConfig(format="logged %(levelname)s %(awa_kind)s")
loop, kind = contextvars.ContextVar("loop"), contextvars.ContextVar("kind")

@awa.lifespan
async def resources():
    token = loop.set(asyncio.get_running_loop())
    yield
    loop.reset(token)
    print("closed")

@awa.around_attempt
def wrapper(attempt):
    token = kind.set(attempt.kind)
    try:
        yield
    except KeyError:
        raise awa.GiveUp("translated") from None
    except ZeroDivisionError:
        pass
    finally:
        kind.reset(token)

async def check(attempt):
    assert (loop.get(), kind.get()) == (asyncio.get_running_loop(), attempt.kind)
    raise KeyError

awa.work({"async": check, "decorated": lambda it: check(it), "sync": lambda _: loop.get(), "swallowed": lambda _: 1 / 0})
"""


@IN_BOTH_PROTOCOLS
def test_hooks_run_around_the_process_and_each_attempt(work):
    (*errors, swallowed), output = work(HOOKS, ["async", "decorated", "sync", "swallowed"])
    assert errors == ["translated", "translated", None] and "ZeroDivisionError" in swallowed
    assert output.count("logged ERROR") == 3 and output.count("closed\n") == 1
