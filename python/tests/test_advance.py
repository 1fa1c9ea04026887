"""A test can move time forward, with `Jobs.advance` or by changing Python's clock."""

from datetime import datetime, timedelta, timezone

import pytest
from freezegun import freeze_time

import awa
import awa.testing

DAY = timedelta(days=1)


@awa.task(kind="remind")
def remind(days: int) -> int:
    return days


@pytest.fixture
def jobs(connection):
    with connection.transaction(force_rollback=True), awa.testing.capture() as jobs:
        yield jobs


def schedule(connection, *delays):
    for days in delays:
        remind.using(run_at=datetime.now(timezone.utc) + days * DAY).enqueue(connection, days)


def ran(jobs, connection):
    return [attempt.result for attempt in jobs.run(connection)]


def test_only_the_jobs_that_have_become_due_run(connection, jobs):
    schedule(connection, 1, 7)
    assert ran(jobs, connection) == []
    jobs.advance(2 * DAY)
    schedule(connection, 2)
    assert ran(jobs, connection) == [1]
    jobs.advance(2 * DAY)
    assert ran(jobs, connection) == [2]
    jobs.advance(3 * DAY)
    assert ran(jobs, connection) == [7]
    with pytest.raises(ValueError, match="go back"):
        jobs.advance(-DAY)


@pytest.mark.parametrize("start", ["2020-01-01", "2120-01-01"])
def test_run_follows_a_frozen_clock(connection, jobs, start):
    with freeze_time(start) as clock:
        schedule(connection, 1, 7)
        assert ran(jobs, connection) == []
        clock.tick(2 * DAY)
        assert ran(jobs, connection) == [1]


def test_a_key_is_free_once_its_period_is_over(connection, jobs):
    def outcome():
        return remind.using(key="ada", until="period", period=10_000 * DAY).enqueue(connection, 0).outcome

    assert [outcome(), outcome()] == ["new", "exists"]
    jobs.advance(10_000 * DAY)
    assert [outcome(), outcome()] == ["new", "exists"]
