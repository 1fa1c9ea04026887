"""`awa.on_enqueue` carries a tenant or a trace to the attempt."""

import json
from contextvars import ContextVar

import psycopg
import pytest
from conftest import URL
from django_versions import Shop
from opentelemetry.sdk.trace import TracerProvider
from test_wheels import README, blocks
from workers import until

import awa
import awa.testing
from awa import _enqueue_hooks

TENANT = ContextVar("tenant", default="north")
[TRACING] = [block for block in blocks(README, "python") if "opentelemetry" in block]
TRACED_TASKS = """
from opentelemetry.sdk.trace import TracerProvider
trace.set_tracer_provider(TracerProvider())

def parent():
    span = trace.get_current_span()
    return [f"{span.get_span_context().trace_id:032x}", f"{span.parent.span_id:016x}"]

@task
def in_thread(): return parent()

@task
async def on_loop(): return await asyncio.to_thread(parent)
"""


@pytest.fixture
def hooks():
    requests = iter(range(1000))
    awa.on_enqueue(separates_keys=True)(lambda job: None if job.kind == "shared" else {"tenant": TENANT.get()})
    awa.on_enqueue(separates_keys=False)(lambda _: {"request": next(requests)})
    yield
    _enqueue_hooks.ENQUEUE_HOOKS.clear()


@awa.task(kind="whose")
def whose() -> str:
    return awa.current_attempt().metadata["tenant"]


def in_tenant(name, enqueue):
    token = TENANT.set(name)
    try:
        return enqueue()
    finally:
        TENANT.reset(token)


def stored(connection, queue):
    query = "select payload -> 'metadata' from awa.live_jobs where queue = %s order by job_id"
    return [metadata for [metadata] in connection.execute(query, [queue])]


async def test_every_way_to_enqueue_runs_the_hooks(hooks, connection, queue):
    job = awa.Job(queue, "k")
    awa.enqueue(connection, queue, "k")
    awa.enqueue_many(connection, [job, job])
    awa.enqueue_once(connection, queue, job)
    whose.using(queue=queue).enqueue(connection)
    awa.track(connection, job)
    awa.batch(connection, [job], then=job)
    awa.batch(connection, [job], on_success=job)
    async with await psycopg.AsyncConnection.connect(URL) as other:
        await awa.enqueue(other, queue, "k")
    assert [(it["tenant"], sorted(it)) for it in stored(connection, queue)] == [("north", ["request", "tenant"])] * 11


def test_a_failure_hook_has_the_metadata_but_a_schedule_has_none(hooks, app):
    app.define("@task\ndef fails(): raise awa.GiveUp\n@task\ndef alert(): note(awa.current_attempt().metadata['tenant'])")
    awa.track(app.connection, awa.Job(app.queue, "fails", on_failure=awa.Job(app.queue, "alert")))
    awa.set_schedule(app.connection, "leap", "0 0 29 2 *", awa.Job(app.queue, "alert"))
    assert "north" not in app.connection.execute("select s::text from awa.schedules s").fetchone()[0]
    app.start()
    until(lambda: app.notes("north"))


def test_keys_and_tokens_are_separate_for_each_tenant(hooks, connection, queue):
    def outcomes(enqueue):
        return [in_tenant(tenant, enqueue).outcome for tenant in ["north", "south", "north"]]

    assert outcomes(lambda: awa.enqueue(connection, queue, "k", key="order-17")) == ["new", "new", "exists"]
    assert outcomes(lambda: awa.enqueue_once(connection, "order-17", awa.Job(queue, "k"))) == ["new", "new", "repeated"]
    assert outcomes(lambda: awa.enqueue(connection, queue, "shared", key="order-17")) == ["new", "exists", "exists"]
    assert awa.enqueue(connection, queue, "k", key="order-17", metadata={"tenant": "south"}).outcome == "exists"
    held = "select outcome from awa.enqueue_job(%s, 'k', key => 'tenant=north/order-17')"
    assert connection.execute(held, [queue]).fetchone() == ("exists",)
    with pytest.raises(awa.Refused):
        awa.enqueue(connection, queue, "k", key="")


def test_a_hook_that_returns_no_mapping_stops_the_enqueue(hooks, connection, queue):
    awa.on_enqueue(separates_keys=False)(lambda _: "north")
    with pytest.raises(TypeError, match="must return a mapping"):
        awa.enqueue(connection, queue, "k")


def test_a_test_lists_jobs_as_given_and_runs_them_with_the_metadata(hooks, connection, queue):
    keyed = whose.using(queue=queue, key="order-17")
    with connection.transaction(force_rollback=True), awa.testing.capture() as jobs:
        for tenant in ["north", "south", "north"]:
            in_tenant(tenant, lambda: keyed.enqueue(connection))
        assert jobs.enqueued(connection) == [keyed.job()] * 2
        assert [attempt.result for attempt in jobs.run(connection)] == ["north", "south"]


def test_an_enqueue_that_waits_for_the_commit_keeps_its_tenant(tmp_path, connection, queue):
    settings = "DATABASES['jobs'] = dict(DATABASES['default']); TASKS['default']['OPTIONS'] = {'database': 'jobs'}"
    script = """
tenant = "north"
awa.on_enqueue(separates_keys=True)(lambda _: {"tenant": tenant})
with transaction.atomic():
    greet.enqueue()
    tenant = "public"
"""
    tasks = "from django_tasks import task\n@task(queue_name='QUEUE')\ndef greet(): pass"
    Shop(tmp_path, queue).write(tasks, settings).run(script, backport="0.9.0")
    assert stored(connection, queue) == [{"tenant": "north"}]


def test_an_attempt_continues_the_trace_of_its_producer(app):
    app.define(TRACING + TRACED_TASKS)
    try:
        exec(TRACING.partition("@awa.around_attempt")[0], {})  # noqa: S102
        with TracerProvider().get_tracer("test").start_as_current_span("request") as span:
            handles = [awa.track(app.connection, awa.Job(app.queue, kind)) for kind in ("in_thread", "on_loop")]
    finally:
        _enqueue_hooks.ENQUEUE_HOOKS.clear()
    expected = [f"{span.context.trace_id:032x}", f"{span.context.span_id:016x}"]
    # This is where a Rust producer stores it.
    [from_rust] = app.enqueue("in_thread", metadata={"other": 1})
    payload = json.dumps({"traceparent": "00-{}-{}-01".format(*expected)})
    app.connection.execute("update awa.ready_entries set payload = %s where job_id = %s", [payload, from_rust])
    app.start("--drain")
    app.end()
    assert [awa.result(app.connection, handle).value for handle in handles] == [expected] * 2
    assert app.connection.execute("select result from awa.load_job(%s)", [from_rust]).fetchone() == (expected,)
