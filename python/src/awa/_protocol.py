"""The pipes to `awa work --reuse`, and the responses that go through them."""

import asyncio
import json
import os
import re
import sys
import threading
import traceback
from collections.abc import Mapping
from contextlib import suppress
from typing import NoReturn

from . import _queries
from ._attempt import GiveUp, Handler, RetryAfter, Snooze, Unsupported

Response = dict[str, object]
EXIT_GIVE_UP = 198

# The worker keeps the first 8 KiB of an error, but a traceback's last lines matter most.
_START, _END, _MESSAGE = 1500, 6500, 4000
# The worker kills a process that sends a line of more than 8 MiB. It stores far less than these parts of a line.
_TEXT_END_BYTES = 64 << 10
RESULT_SENT_BYTES_MAX = 1 << 20


def take_input() -> int:
    """Return a descriptor for the stream of jobs, and hide that from handlers and their child processes."""
    jobs = os.dup(0)
    with open(os.devnull) as nothing:
        os.dup2(nothing.fileno(), 0)
    return jobs


def take_response_descriptor() -> int | None:
    """Return the response descriptor, if this process has inherited one."""
    number, inode = os.environ.pop("AWA_RESPONSE_FD", ""), os.environ.pop("AWA_RESPONSE_INODE", "")
    try:
        # A wrapper may have closed the descriptor, and its number may now belong to another file.
        descriptor = int(number)
        if os.fstat(descriptor).st_ino != int(inode):
            return None
    except (ValueError, OSError):
        return None
    os.set_inheritable(descriptor, False)
    return descriptor


class Worker:
    """Sends messages to a worker that uses the handshake, from any thread."""

    def __init__(self, descriptor: int) -> None:
        self._descriptor = descriptor
        self._process = os.getpid()
        self._sending = threading.RLock()

    @property
    def is_in_fork(self) -> bool:
        return os.getpid() != self._process

    def send(self, message: Mapping[str, object], result: bytes = b"") -> None:
        # A child that a handler has forked must not write to the worker, nor may jobs that the process is abandoning.
        if self.is_in_fork or _queries.EXITING.is_set():
            return
        line = json_of(message).encode()
        unsent = memoryview(line[:-1] + b',"result":' + result + b"}\n" if result else line + b"\n")
        with self._sending:
            try:
                while unsent:
                    unsent = unsent[os.write(self._descriptor, unsent) :]
            except OSError:
                crash()

    def report_outdated(self, reason: str) -> None:
        self.send({"outdated": encodable(reason)})


def json_of(message: Mapping[str, object]) -> str:
    """Encode a message for the worker, without the middle of any very long error or log record."""
    ends = _TEXT_END_BYTES
    return json.dumps({name: _shortened(it, ends, ends) if isinstance(it, str) else it for name, it in message.items()})


def handler_of(handlers: Mapping[str, Handler], kind: str) -> Handler:
    handler = handlers.get(kind)
    if handler is None:
        raise Unsupported(f"this worker has no handler for {kind}")
    return handler


def response_to(error: BaseException) -> Response:
    """Describe what a handler raised. `awa work --help` lists the exit codes."""
    if isinstance(error, Unsupported):
        return {"exit": 127, "error": encodable(str(error))}
    if isinstance(error, GiveUp):
        return {"exit": EXIT_GIVE_UP, "error": traceback_of(error) if error.__cause__ else encodable(str(error))}
    if isinstance(error, (RetryAfter, Snooze)):
        seconds = error.delay.total_seconds()
        pauses = {"pause_group": bool(error.pause_group), "pause_queue": bool(error.pause_queue)}
        if isinstance(error, Snooze):
            return {"exit": 1, "error": "snoozed", "snooze_s": seconds, **pauses}
        return {"exit": 1, "error": encodable(str(error)), "retry_after_s": seconds, **pauses}
    return {"exit": 1, "error": traceback_of(error)}


def traceback_of(error: BaseException) -> str:
    """Format a traceback so that the worker stores its first and last frames, and the exception."""
    described = traceback.TracebackException.from_exception(error)
    own = os.path.dirname(__file__) + os.sep
    described.stack[:] = [frame for frame in described.stack if not frame.filename.startswith(own)] or described.stack
    parts = [encodable(part) for part in described.format()]
    if len("".join(parts).encode()) > _START + _END:
        parts = [_shortened(part, _MESSAGE, 0) for part in parts]
    return _shortened("".join(parts), _START, _END).rstrip()


def traceback_with_class(error: BaseException) -> str:
    """Format a traceback from which :func:`class_in` can read the exception's class."""
    text, path = traceback_of(error), f"{type(error).__module__}.{type(error).__qualname__}"
    return text if class_in(text) == path else f"{text}\n[raised {path}]"


def class_in(error: str) -> str:
    """Return the dotted path of a stored error's class. An error without a traceback counts as an ``Exception``."""
    names = re.findall(r"\n\[raised (\S+)]\Z", error) or re.findall(r"(?m)^  .*\n([A-Za-z_][\w.]*)(?::|$)", error)
    name = names[-1] if names else "Exception"
    return name if "." in name else f"builtins.{name}"


def _shortened(text: str, start: int, end: int) -> str:
    """Keep about ``start`` bytes of the beginning and ``end`` bytes of the end."""
    data = text.encode()
    if len(data) <= start + end:
        return text
    first, last = data[:start].decode(errors="ignore"), data[len(data) - end :].decode(errors="ignore")
    _, _, whole_lines = last.partition("\n")
    return f"{first}\n  [...]\n{whole_lines}"


def encodable(text: str) -> str:
    """Escape unpaired surrogates, as in undecodable file names, which are not valid in JSON."""
    return text.encode(errors="backslashreplace").decode()


def flush_output() -> None:
    """Flush a job's output, which would be lost if the process were killed during a later job."""
    for stream in (sys.stdout, sys.stderr):
        # A handler may have closed or replaced the stream.
        with suppress(OSError, ValueError, AttributeError):
            stream.flush()


def print_traceback() -> None:
    # A handler may have closed the stream.
    with suppress(OSError, ValueError):
        traceback.print_exc()


def exit_now(code: int) -> NoReturn:
    flush_output()
    os._exit(code)


def abandon_jobs() -> NoReturn:
    """Exit while jobs are running. They will run again, so their queries must not continue."""
    try:
        _queries.cancel_all()
    finally:
        exit_now(1)


def crash() -> NoReturn:
    print_traceback()
    abandon_jobs()


def crash_if_failed(task: "asyncio.Task[None]") -> None:
    try:
        task.result()
    except BaseException:
        crash()
