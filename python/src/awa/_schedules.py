"""The values that the calls for schedules return."""

from dataclasses import dataclass
from datetime import datetime
from typing import Any, Literal

ScheduleState = Literal["active", "paused", "stopped", "pending", "invalid"]


@dataclass(frozen=True)
class Schedule:
    """A stored cron schedule."""

    name: str
    state: ScheduleState
    """``pending`` until a worker validates the expression and the zone. An ``invalid`` schedule never fires.

    A schedule is ``stopped`` if it came from the code of a Rust worker that no longer declares it.
    """
    error: str | None
    """Why the schedule is invalid."""
    expression: str
    zone: str
    queue: str
    kind: str
    args: Any
    catch_up: int
    skip_overlap: bool
    next_at: datetime | None
    """The next occurrence, unless the schedule is pending or invalid."""
    last_at: datetime | None
    """The last occurrence that enqueued a job."""
    last_job: int | None
    skipped: int
    """How many occurrences were skipped to avoid overlapping runs."""
    last_skipped_at: datetime | None
