"""Finds the jobs of a handler's enqueue that its own job must not absorb as duplicates, such as its next page."""

from __future__ import annotations

import json
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from ._attempt import CURRENT
from ._errors import Refused

if TYPE_CHECKING:
    from ._schema import Job

Meaning = Callable[[Any], object]
"""Reduces a job's args to the part that distinguishes calls."""

OWN_KEY = (
    "the running job has this unique key itself, so the job with other args would be dropped: "
    "put the page or cursor in the key, or use until='started'"
)
# Fails the whole statement, and so discards its other jobs and its token. Plain SQL can raise an error only by a cast.
SQL_GUARD = """
 where case when e.place = any({successors}::bigint[]) and (e.told).job_id = {own_job}::bigint
            then ({own_key}::text || e.place)::boolean else true end"""


@dataclass(frozen=True)
class Successors:
    """The keyed jobs that have the kind of the running job, but other args."""

    of: int
    places: list[int]
    """Their positions in the enqueue, from 1."""

    def check(self, ids: Sequence[int]) -> None:
        if any(ids[place - 1] == self.of for place in self.places):
            raise Refused(OWN_KEY)

    def sql_parameters(self) -> dict[str, object]:
        return {"successors": self.places, "own_job": self.of, "own_key": OWN_KEY}


def successors_among(jobs: Sequence[Job], meaning: Meaning) -> Successors | None:
    attempt = CURRENT.get(None)
    if attempt is None:
        return None
    related = {place: job for place, job in enumerate(jobs, 1) if job.key is not None and job.kind == attempt.kind}
    if not related:
        return None
    own = meaning(json.loads(attempt._stored_args))
    places = [place for place, job in related.items() if not _is_same(meaning(job.args), own)]
    return Successors(attempt.job, places) if places else None


def _is_same(args: object, own: object) -> bool:
    try:
        # A connection's own encoder usually writes values such as UUIDs as their text.
        return bool(json.loads(json.dumps(args, default=str)) == own)
    except (TypeError, ValueError):
        # Unless that encoder accepts these args, the enqueue reports them.
        return False
