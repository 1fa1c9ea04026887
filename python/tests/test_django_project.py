"""`migrate`, `flush` and the search for `@awa.task` in a Django project."""

import subprocess
import sys

import pytest
from conftest import awa_command
from test_discovery import SCHEDULED, SETUP, TRAP, site  # noqa: F401

import awa

ORDERS = {
    "shop/models.py": "from django.db import models\nclass Order(models.Model): id = models.AutoField(primary_key=True)",
    "shop/tasks.py": SCHEDULED
    + """
@task
@awa.django.options(key="order-{order}", until="forever")
def receipt(order): pass
""",
    "shop/mail.py": "import awa\n@awa.task(kind='alert')\ndef alert(): pass",
}
TESTS = """
from django.core.management import call_command
from django.db import connection
from django.test import TestCase, TransactionTestCase
import awa
from shop.tasks import receipt

def enqueue():
    return awa.Schema(SCHEMA).enqueue(connection, "default", "shop.tasks.receipt", key="17").outcome

class Committed(TransactionTestCase):
    def test_first(self):
        assert (enqueue(), awa.Schema(SCHEMA).counts(connection, "default").available) == ("new", 1)
    test_second = test_first

class Serialized(Committed):
    serialized_rollback = True

class RolledBack(TestCase):
    def test_flush(self):
        enqueue()
        call_command("flush", interactive=False)
        assert enqueue() == "new"
"""


@pytest.fixture
def shop(site):  # noqa: F811
    site.use_django("shop")
    return site


@pytest.mark.parametrize(
    ("expression", "zone", "culprit"),
    [("61 * * * *", "UTC", "61"), ("daily", "UTC", "expected 5 fields"), ("0 0 30 2 *", "UTC", "0 0 30 2"), ("@daily", "zone.tab", "IANA")],
)
def test_migrate_rejects_an_invalid_schedule_and_keeps_the_stored_one(shop, expression, zone, culprit):
    shop.write({"shop/tasks.py": SCHEDULED})
    shop.migrate()
    shop.write({"shop/tasks.py": SCHEDULED.replace("0 0 29 2 *", expression)})
    # Django itself checks only that the zone's file exists.
    settings = (shop.directory / "settings.py").read_text()
    shop.write({"settings.py": f"{settings}TIME_ZONE = {zone!r}\nDATABASES['default']['TIME_ZONE'] = 'UTC'"})
    output = shop.python("-m", "django", "migrate", code=1)
    assert "shop.tasks.digest was rejected" in output and culprit in output
    assert [(it.expression, it.zone) for it in shop.schema.schedules(shop.connection)] == [("0 0 29 2 *", "UTC")]


def test_flush_deletes_the_projects_jobs_and_nothing_else(shop):
    shop.write(ORDERS)
    shop.python("-m", "django", "makemigrations", "shop")
    shop.migrate()
    enqueue = SETUP + "from shop.tasks import receipt; print(receipt.enqueue(ORDER).id.partition('-')[0])"
    done = int(shop.python("-c", enqueue.replace("ORDER", "1")))
    shop.work()
    shop.python("-c", enqueue.replace("ORDER", "2"))
    alert = awa.Job("default", "alert")
    shop.schema.track(shop.connection, awa.Job("default", "shop.tasks.digest", on_failure=alert, on_cancel=True))
    awa_command("--schema", shop.name, "declare-queue", "theirs")
    theirs = [awa.Job("default", "resize", key="1"), awa.Job("theirs", "shop.tasks.receipt", key="1")]
    kept = [it.id for it in shop.schema.enqueue_many(shop.connection, theirs)]

    def stored():
        query = f"select job_id from {shop.name}.live_jobs union all select job_id from {shop.name}.terminal_jobs order by 1"
        return [job for [job] in shop.connection.execute(query)]

    before = stored()
    subprocess.run([sys.executable, "-m", "django", "flush"], cwd=shop.directory, env=shop.env, input=b"no\n", check=True)
    # Data migrations send this signal to create permissions.
    shop.python("-c", SETUP + "from django.core.management import sql; sql.emit_post_migrate_signal(0, False, 'default')")
    assert stored() == before
    shop.python("-m", "django", "flush", "--no-input")
    assert stored() == sorted(kept)
    assert [it.outcome for it in shop.schema.enqueue_many(shop.connection, theirs)] == ["exists"] * 2
    assert int(shop.python("-c", enqueue.replace("ORDER", "1"))) > max(done, *kept)
    assert list(shop.schedules()) == ["django:shop.tasks.digest"]


def test_flush_needs_no_installation(shop):
    shop.write(ORDERS)
    assert shop.python("-m", "django", "flush", "--no-input") == ""


def test_a_transaction_test_case_starts_without_jobs(shop):
    shop.write({**ORDERS, "shop/tests.py": TESTS.replace("SCHEMA", repr(shop.name))})
    assert "Ran 5 tests" in shop.python("-m", "django", "test", "--no-input", "shop")


def test_an_awa_task_is_found_in_any_module(shop):
    body = "\ndef send(): pass"
    shop.write({
        "shop/mail.py": "import awa\n@awa.task(queue='mail', kind='send')" + body,
        "shop/named.py": "from awa import task\n@task" + body,
        "shop/common.py": "import awa\nurgent = awa.task(priority=1)",
        "shop/aliased.py": "from .common import urgent\n@urgent" + body,
        "shop/gpu.py": "import awa, cuda\n@awa.task(queue='gpu')" + body,
        "shop/script.py": TRAP + "import awa" + body,
        "outside.py": "import awa\n@awa.task" + body,
    })
    assert "No module named 'cuda'" in shop.python("-m", "django", "migrate", code=1)
    gpu = shop.directory / "shop/gpu.py"
    gpu.rename(gpu.with_suffix(".txt"))
    shop.migrate()
    gpu.with_suffix(".txt").rename(gpu)
    jobs = shop.enqueue(["shop.named.send", "shop.aliased.send", "outside.send"])
    jobs["send"] = shop.schema.enqueue(shop.connection, "mail", "send").id
    other = shop.enqueue(["shop.script.send"])
    output = shop.work()
    assert shop.states(jobs | other) == dict.fromkeys(jobs, "completed") | dict.fromkeys(other, "scheduled"), output
    assert "cannot import shop.gpu" in output and not (shop.directory / "imported").exists()
