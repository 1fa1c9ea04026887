"""Sends a connection's cancel request while the process's other threads keep running.

The ``cancel`` methods of psycopg2 and of psycopg's C extension hold the GIL until the server responds. A busy server would
freeze every task in the process, and the worker would then kill it. So libpq is called through ctypes, which releases the GIL.
"""

import ctypes
import sys
import threading
from contextlib import suppress
from functools import cache
from queue import Empty, SimpleQueue
from typing import Any
from weakref import WeakKeyDictionary

# In seconds.
_TIMEOUT = 5
# The size that libpq recommends.
_ERROR_SIZE = 256
# Per connection. A request keeps a thread and a socket until the server responds, even after the timeout.
_UNANSWERED_MAX = 4


class _Libpq:
    """The copy of libpq that an extension module is linked to. Binary wheels bring their own."""

    def __init__(self, extension: str) -> None:
        with_gil, without_gil = ctypes.PyDLL(extension), ctypes.CDLL(extension)
        self._prepare = ctypes.PYFUNCTYPE(ctypes.c_void_p, ctypes.c_void_p)(("PQgetCancel", with_gil))
        self._send = ctypes.CFUNCTYPE(ctypes.c_int, ctypes.c_void_p, ctypes.c_char_p, ctypes.c_int)(("PQcancel", without_gil))
        self._free = ctypes.PYFUNCTYPE(None, ctypes.c_void_p)(("PQfreeCancel", with_gil))
        self._senders: WeakKeyDictionary[Any, list[threading.Thread]] = WeakKeyDictionary()

    def cancel(self, driver: Any, pgconn: Any) -> str | None:
        """Return the reason if the request fails."""
        unanswered = [sender for sender in self._senders.get(driver, []) if sender.is_alive()]
        if len(unanswered) >= _UNANSWERED_MAX:
            return f"the server has not responded to {len(unanswered)} earlier requests"
        request = self._prepare(pgconn.pgconn_ptr)
        if not request:
            return "the connection is closed"
        outcome: SimpleQueue[str | None] = SimpleQueue()
        # `PQcancel` has no timeout. The request is a copy, so it can outlive the connection.
        sender = threading.Thread(target=lambda: outcome.put(self._deliver(request)), name="awa-cancel", daemon=True)
        sender.start()
        self._senders[driver] = [*unanswered, sender]
        try:
            return outcome.get(timeout=_TIMEOUT)
        except Empty:
            return f"the server did not respond within {_TIMEOUT} s"

    def _deliver(self, request: int) -> str | None:
        error = ctypes.create_string_buffer(_ERROR_SIZE)
        is_sent = self._send(request, error, _ERROR_SIZE)
        self._free(request)
        return None if is_sent else error.value.decode(errors="replace").strip()


@cache
def _libpq_of(module: str) -> _Libpq | None:
    """Return ``None`` if the module is pure Python, or doesn't export libpq's functions."""
    if extension := getattr(sys.modules.get(module), "__file__", None):
        with suppress(OSError, AttributeError):
            return _Libpq(extension)
    return None


def send_cancel(driver: Any) -> None:
    """Raise the driver's ``OperationalError`` if the request fails."""
    is_psycopg = hasattr(driver, "pgconn")
    pgconn = driver.pgconn if is_psycopg else driver
    # With libpq 16 or older, `cancel_safe` only calls `cancel`.
    if hasattr(driver, "cancel_safe") and sys.modules["psycopg"].capabilities.has_cancel_safe():
        driver.cancel_safe(timeout=_TIMEOUT)
    elif libpq := _libpq_of(type(pgconn).__module__ if is_psycopg else "psycopg2._psycopg"):
        if error := libpq.cancel(driver, pgconn):
            raise driver.OperationalError(error)
    else:
        driver.cancel()
