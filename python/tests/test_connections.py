"""What is specific to one kind of connection."""

import json
import sys
from contextlib import closing
from decimal import Decimal

import pytest
from conftest import run
from django.db import connections
from drivers import Driver
from psycopg.types.json import set_json_dumps

import awa


def test_objects_without_a_transaction_are_rejected():
    with closing(Driver("asyncpg-pooled")) as pooled, closing(Driver("sqlalchemy-psycopg-session")) as sqlalchemy:
        for wrong in (pooled.pool, sqlalchemy.engine, "postgresql://", None):
            with pytest.raises(TypeError, match="expected a connection"):
                awa.enqueue(wrong, "default", "k")
    with pytest.raises(TypeError, match="'other' is sqlite"):
        awa.enqueue(connections["other"], "default", "k")


def test_a_savepoint_of_a_session_covers_its_job(connection, queue):
    with closing(Driver("sqlalchemy-psycopg-session")) as driver, driver.connection.begin():
        savepoint = driver.connection.begin_nested()
        awa.enqueue(driver.connection, queue, "k")
        savepoint.rollback()
        kept = awa.enqueue(driver.connection, queue, "k")
    assert connection.execute("select job_id from awa.live_jobs where queue = %s", [queue]).fetchall() == [(kept.id,)]


def test_psycopgs_json_encoder_applies(connection, queue):
    set_json_dumps(lambda value: json.dumps(value, default=str, ensure_ascii=False).encode(), connection)
    awa.enqueue(connection, queue, "k", [Decimal("1.10"), "ä"])
    assert connection.execute("select args from awa.live_jobs where queue = %s", [queue]).fetchone() == (["1.10", "ä"],)


def test_importing_awa_imports_no_driver():
    modules = run(sys.executable, "-c", "import awa, sys; print(*sys.modules)").split()
    assert not {"psycopg", "psycopg2", "asyncpg", "django", "sqlalchemy"} & set(modules)
