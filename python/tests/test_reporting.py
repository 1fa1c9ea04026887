"""Failures reach `logging` and the real Sentry SDK, and hooks run around processes and attempts."""

import json
from datetime import timedelta
from urllib.parse import urlencode

import pytest
from drivers import PARTS
from workers import until

import awa

SENTRY = """
import json, sentry_sdk
from sentry_sdk.integrations.logging import LoggingIntegration

class Transport(sentry_sdk.Transport):
    def capture_envelope(self, envelope):
        if event := envelope.get_event():
            with open(f"{event['event_id']}.part", "w") as file:
                json.dump(event, file, default=str)
            os.rename(file.name, file.name + ".event")

integrations = [LoggingIntegration(event_level=logging.ERROR)]
sentry_sdk.init(dsn="http://key@localhost/1", integrations=integrations, transport=Transport, auto_enabling_integrations=False)

@awa.around_attempt
def own_scope(attempt):
    with sentry_sdk.isolation_scope() as scope:
        scope.set_tag("task", attempt.kind)
        yield

@task
def fails(): raise ValueError("in a thread")

@task
async def gives_up(): raise awa.GiveUp("in a coroutine")
"""


def test_sentry_hears_of_each_kind_of_failure(app):
    def events():
        found = [json.loads(path.read_text()) for path in app.directory.glob("*.event")]
        return {event["extra"]["awa_kind"]: event for event in found if event["extra"]["awa_attempt"] == 1}

    app.define(SENTRY)
    app.start("--concurrency=10", DATABASE_URL=f"postgresql+asyncpg://?{urlencode(PARTS)}")
    app.outcomes(app.enqueue("crash"))
    for kind in ("snooze", "unknown", "fails", "gives_up", "large"):
        app.enqueue(kind, max_attempts=25)
    for kind in ("hang", "wait"):
        app.enqueue(kind, deadline=timedelta(seconds=1))
    raised = {"fails": "ValueError", "gives_up": "GiveUp", "hang": "DeadlineExceeded", "wait": "DeadlineExceeded"}
    until(lambda: len(events()) >= 6)
    assert events().keys() == {*raised, "crash", "large"}
    assert "SIGSEGV" in str(events()["crash"]["exception"])
    for kind, name in raised.items():
        [exception] = events()[kind]["exception"]["values"]
        assert (exception["type"], events()[kind]["tags"]["task"]) == (name, kind)
        assert kind in [frame["function"] for frame in exception["stacktrace"]["frames"]]


def test_a_lifespan_that_fails_stops_the_deploy(app):
    app.define("@awa.lifespan\nasync def broken():\n    raise OSError('no pool')\n    yield")
    [job] = app.enqueue("nap")
    app.start()
    assert "OSError: no pool" in app.end(1)
    assert awa.job_state(app.connection, job) == "available"


def test_a_hook_of_the_wrong_shape_is_rejected():
    async def asynchronous(*_):
        yield

    with pytest.raises(TypeError, match="plain `def`"):
        awa.around_attempt(asynchronous)
    with pytest.raises(TypeError, match="async def"):
        awa.lifespan(lambda: (yield))
