"""A django-tenants project with the README's hooks. With AWA_WHEELS, it runs 1,000 tasks of ten tenants in each mode."""

import os

import psycopg
import pytest
from conftest import URL
from drivers import DJANGO_DATABASE
from test_wheels import README, blocks, path, shell  # noqa: F401

IS_FULL = "AWA_WHEELS" in os.environ
TENANTS = 10 if IS_FULL else 2
TASKS = 1000 if IS_FULL else 24
MODES = {
    "persistent threads": ("--threads", {"CONN_MAX_AGE": None}),
    "pooled threads": ("--threads", {"OPTIONS": {"pool": True}}),
    "processes": ("", {}),
    "persistent processes": ("", {"CONN_MAX_AGE": None}),
}
[HOOKS] = [block for block in blocks(README, "python") if "django_tenants" in block]
FILES = {
    "manage.py": "from django.core.management import execute_from_command_line\nexecute_from_command_line()",
    "settings.py": f"""
import os
SECRET_KEY = "test"
DEFAULT_AUTO_FIELD = "django.db.models.BigAutoField"
DATABASES = {{"default": {{**{DJANGO_DATABASE}, "NAME": "tenants", "ENGINE": "django_tenants.postgresql_backend"}}}}
DATABASES["default"].update(eval(os.environ.get("DATABASE", "{{}}")))
DATABASE_ROUTERS = ["django_tenants.routers.TenantSyncRouter"]
TENANT_MODEL = "clients.Client"
TENANT_DOMAIN_MODEL = "clients.Domain"
TENANT_LIMIT_SET_CALLS = True
TENANT_APPS = ["shop"]
# The public schema has the table too, so that a stray row is stored instead of rejected.
INSTALLED_APPS = SHARED_APPS = ["django_tenants", "django.contrib.contenttypes", "clients", "awa.django", "django_tasks", "shop"]
TASKS = {{"default": {{"BACKEND": "awa.django.Backend"}}}}
""",
    "clients/__init__.py": "",
    "clients/models.py": """
from django_tenants.models import DomainMixin, TenantMixin
class Client(TenantMixin): pass
class Domain(DomainMixin): pass
""",
    "shop/__init__.py": "",
    "shop/hooks.py": HOOKS,
    "shop/apps.py": """
from django.apps import AppConfig
class Shop(AppConfig):
    name = "shop"
    def ready(self):
        from . import hooks
""",
    "shop/models.py": "from django.db import models\nclass Note(models.Model): tenant = models.TextField()",
    "shop/tasks.py": """
import asyncio
import awa, awa.django
from asgiref.sync import sync_to_async
from django.db import connection
from django_tasks import task
from .models import Note

def write(tenant, order):
    Note.objects.create(tenant=tenant)
    connection.set_schema("t0" if tenant != "t0" else "t1")
    Note.objects.exists()
    if order % 3 == 0:
        raise awa.GiveUp("in another tenant")

@task
@awa.django.options(key="order-{order}")
def in_thread(tenant, order): write(tenant, order)

@task
async def on_loop(tenant, order): await sync_to_async(write)(tenant, order)

@task
async def to_thread(tenant, order): await asyncio.to_thread(write, tenant, order)

@awa.task
def typed(tenant: str, order: int): write(tenant, order)
""",
    "enqueue.py": f"""
from django.db import connection
from django_tenants.utils import schema_context
from shop.tasks import in_thread, on_loop, to_thread, typed
for order in range({TASKS // TENANTS}):
    for tenant in (f"t{{number}}" for number in range({TENANTS})):
        with schema_context(tenant):
            if order % 4 == 3:
                typed.enqueue(connection, tenant, order)
            else:
                [in_thread, on_loop, to_thread][order % 4].enqueue(tenant, order)
""",
}


@pytest.fixture(scope="module")
def manage(path, tmp_path_factory):  # noqa: F811
    directory = tmp_path_factory.mktemp("tenants")
    for name, source in FILES.items():
        (directory / name).parent.mkdir(exist_ok=True)
        (directory / name).write_text(source)
    with psycopg.connect(URL, autocommit=True) as connection:
        connection.execute("create database tenants")

    def manage(arguments, **env):
        return shell(f"python manage.py {arguments}", directory, PATH=path, DJANGO_SETTINGS_MODULE="settings", **env)

    manage("makemigrations clients shop")
    manage("migrate_schemas")
    manage(f"""shell -c 'from clients.models import Client\nfor it in range({TENANTS}): Client(schema_name=f"t{{it}}").save()'""")
    return manage


@pytest.fixture
def database(manage):
    with psycopg.connect(URL, dbname="tenants", autocommit=True) as connection:
        yield connection


@pytest.mark.parametrize("name", MODES if IS_FULL else ["persistent threads"])
def test_each_row_is_in_the_schema_of_its_tenant(manage, database, name):
    mode, settings = MODES[name]
    tenants = [f"t{number}" for number in range(TENANTS)]
    for schema in ["public", *tenants]:
        database.execute(f"truncate {schema}.shop_note")
    manage("shell -c 'import enqueue'")
    output = manage(f"awa work --drain {mode}", DATABASE=repr(settings))
    rows = {it: database.execute(f"select tenant, count(*) from {it}.shop_note group by 1").fetchall() for it in ["public", *tenants]}
    assert rows == {"public": []} | {tenant: [(tenant, TASKS // TENANTS)] for tenant in tenants}, output[-3000:]
    failures = TENANTS * len(range(0, TASKS // TENANTS, 3))
    assert f"{TASKS - failures} completed" in output and f"{failures} failed" in output


def test_flushing_one_tenant_deletes_only_its_jobs(manage, database):
    manage("shell -c 'import enqueue'")
    manage("tenant_command flush --schema=t0 --no-input")
    left = database.execute("select payload #>> '{metadata,tenant}', count(*) from awa.live_jobs group by 1 order by 1").fetchall()
    assert left == [(f"t{number}", TASKS // TENANTS) for number in range(1, TENANTS)]
