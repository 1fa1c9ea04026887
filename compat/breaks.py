"""The protected names that the working tree removes on purpose. The changelog has an upgrade step for each."""

import re
from collections.abc import Iterable, Iterator

# For each check, the patterns of the problems that it may report.
DELIBERATE = {
    "flags": [r"^rejected: awa deactivate$"],
    "rust-api": [
        r"\bDeactivateOutcome\b",
        r"\bClient::(deactivate|is_activated)\b",
        r"\bUserError::OlderPrograms\b",
        r"\bWorkerStatus::is_excluded\b",
        r"\bProblem::(OlderLeader|WorkerExcluded|SequencesMisaligned)\b",
        r"\bWorld::set_older_(leader|worker)\b",
        r"\bconst fn awa::engine::Sql::installations$",
        r"\bfunction awa::Selection::(since|until) \(self: Self, awa::Instant\) -> Self$",
        # It returns a named future instead, so its callers need no change.
        r"\bfunction awa::Client::set_schedule .* async$",
    ],
    "transcript-maintenance": [r": 0 awa deactivate: the status is "],
    "transcript-results": [r": 3 awa deactivate: the status is ", r": 0 awa workers: \$\[\d+\]\.excluded is missing$"],
}


def unlisted(check: str, problems: Iterable[str]) -> Iterator[str]:
    """Yield the problems that are not deliberate."""
    patterns = DELIBERATE.get(check, [])
    return (problem for problem in problems if not any(re.search(pattern, problem) for pattern in patterns))
