"""A task's own backoff sets the delay after its exceptions."""

from datetime import timedelta

import pytest
from django_versions import Shop
from workers import until

import awa
import awa.django

TASKS = """
def define(function, backoff):
    awa.task(queue=os.environ["QUEUE"], kind=function.__name__, backoff=backoff)(function)

def fails():
    raise KeyError("own error")

async def fails_on_loop():
    raise KeyError("own error")

def chooses():
    raise awa.RetryAfter(timedelta(days=3))

def has_bad_backoff():
    raise KeyError("own error")

for function in (fails, fails_on_loop, chooses):
    define(function, lambda failed: timedelta(days=10 * (failed - 1)))
define(has_bad_backoff, lambda failed: 30)
"""
WAITING = "select attempt, round(extract(epoch from run_at - now()) / 86400)::int from awa.live_jobs where job_id = %s and run_at > now() + '1 day'"


def test_a_backoff_delays_the_retries_of_exceptions(app, connection):
    app.define(TASKS)
    jobs = [app.enqueue(kind, max_attempts=5)[0] for kind in ("fails", "fails_on_loop", "chooses")]
    with_default = app.enqueue("has_bad_backoff", max_attempts=2)
    app.start()
    assert app.outcomes(with_default) == {("failed", 2): 1}
    assert [until(lambda job=job: connection.execute(WAITING, [job]).fetchone()) for job in jobs] == [(2, 10), (2, 10), (1, 3)]
    output = app.output()
    assert f"ERROR awa: fails failed (job {jobs[0]}, attempt 1)" in output
    assert "the backoff of has_bad_backoff failed" in output and "not int 30" in output


def test_a_django_task_has_its_own_backoff(tmp_path, queue, connection):
    tasks = """
from datetime import timedelta
import awa.django
from django_tasks import task

@task(queue_name="QUEUE")
@awa.django.options(backoff=lambda failed: timedelta(days=10 * failed))
def fails():
    raise KeyError("own error")
"""
    ended = Shop(tmp_path, queue).write(tasks).run("""
result = fails.enqueue()
work(result)
assert (result.status, result.errors[0].exception_class) == ("READY", KeyError)
print(job_of(result))
""")
    assert connection.execute(WAITING, [int(ended.stdout)]).fetchone() == (1, 10)


@pytest.mark.parametrize("decorator", [awa.task, awa.django.options])
def test_a_backoff_must_be_a_function(decorator):
    with pytest.raises(awa.InvalidArgument, match="^backoff must be a plain function"):
        decorator(backoff=timedelta(seconds=10))
