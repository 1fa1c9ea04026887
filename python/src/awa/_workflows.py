"""The values that the calls for results, signals and batches return."""

from dataclasses import dataclass
from typing import Any, Literal

SendOutcome = Literal["queued", "duplicate", "closed", "full", "unknown_token", "job_cancelled", "job_completed"]
SignalOutcome = Literal["accepted", "duplicate", "timed_out", "unknown_token", "job_cancelled", "job_completed"]


@dataclass(frozen=True)
class Result:
    """The outcome of a tracked job or a batch."""

    state: Literal["pending", "completed", "failed", "cancelled"]
    value: Any
    """The result of a job that completed, or ``None`` if it set none."""
    error: str | None
    """The last error of a job that failed or was cancelled, or the reason why a batch failed."""


@dataclass(frozen=True)
class Batch:
    """The handles of a new batch and of its follow-up."""

    handle: str
    follow_up: str | None


@dataclass(frozen=True)
class BatchProgress:
    """The exact numbers of a batch's members, by outcome."""

    pending: int
    completed: int
    failed: int
    cancelled: int

    @property
    def total(self) -> int:
        return self.pending + self.completed + self.failed + self.cancelled
