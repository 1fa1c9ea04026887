"""Schedules."""

import os
import subprocess
import time
from contextlib import closing
from datetime import timedelta

import drivers
import pytest

import awa

YEARLY = "0 3 1 1 *"


@pytest.mark.parametrize("name", drivers.NAMES)
def test_schedules_change_in_the_callers_transaction(name, queue):
    job = awa.Job(queue, "report", {"é": 1}, deadline=timedelta(minutes=5))
    with closing(drivers.Driver(name)) as driver:
        with driver.transaction(commit=False):
            assert driver.call(awa.set_schedule, "s", YEARLY, job, zone="Asia/Tokyo", catch_up=3, skip_overlap=True) == "pending"
            assert driver.call(awa.schedules) == [
                awa.Schedule("s", "pending", None, YEARLY, "Asia/Tokyo", queue, "report", {"é": 1}, 3, True, None, None, None, 0, None)
            ]
        with pytest.raises(awa.Refused, match='"key"'), driver.transaction():
            driver.call(awa.set_schedule, "s", YEARLY, awa.Job(queue, "report", key="k"))
        with driver.transaction():
            assert driver.call(awa.remove_schedule, "s") is False
            driver.call(awa.set_schedule, "s", YEARLY, job)
            assert driver.call(awa.remove_schedule, "s") is True


def test_a_worker_validates_schedules(connection, queue):
    for name, expression in (("bad", "61 * * * *"), ("good", YEARLY)):
        awa.set_schedule(connection, name, expression, awa.Job(queue, "report"))
    with subprocess.Popen([os.environ["AWA"], "work", queue, "--exec", "true"]) as worker:
        try:
            while any(schedule.state == "pending" for schedule in awa.schedules(connection)) and worker.poll() is None:
                time.sleep(0.02)
            bad, good = awa.schedules(connection)
        finally:
            worker.terminate()
            awa.remove_schedule(connection, "bad")
            awa.remove_schedule(connection, "good")
    assert (bad.state, bad.next_at, good.state, good.error) == ("invalid", None, "active", None)
    assert "61" in bad.error and good.next_at.month in (1, 12)
