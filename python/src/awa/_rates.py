"""Asks the worker to take named rates, and hands its responses to the handlers that wait for them."""

import itertools
import threading
from collections.abc import Mapping
from concurrent.futures import Future
from typing import Any

from ._attempt import RateOutcome
from ._protocol import Worker


class RateCalls:
    """One job's calls of ``take_rate``, from any thread."""

    def __init__(self, worker: Worker, run: int) -> None:
        self._worker = worker
        self._run = run
        self._numbers = itertools.count()
        self._lock = threading.Lock()
        # None once the job has been stopped or has ended.
        self._waiting: dict[int, Future[RateOutcome]] | None = {}

    def begin(self, name: str, cost: int) -> Future[RateOutcome]:
        if self._worker.is_in_fork:
            raise RuntimeError("a forked process cannot take a rate: take it in the task's own process")
        outcome: Future[RateOutcome] = Future()
        # A running future cannot be cancelled, so setting its result never fails.
        outcome.set_running_or_notify_cancel()
        with self._lock:
            if self._waiting is None:
                outcome.set_result(None)
                return outcome
            call = next(self._numbers)
            self._waiting[call] = outcome
        self._worker.send({"id": self._run, "take_rate": {"call": call, "name": name, "cost": cost}})
        return outcome

    def settle(self, response: Mapping[str, Any]) -> None:
        with self._lock:
            if self._waiting is not None:
                self._waiting.pop(response["call"]).set_result(response)

    def end(self) -> None:
        """End the current and all later calls, because the worker no longer responds to them."""
        with self._lock:
            for outcome in (self._waiting or {}).values():
                outcome.set_result(None)
            self._waiting = None
