"""Every supported kind of connection, behind one synchronous interface."""

import asyncio
import importlib
import inspect
import json
import os
import sys
from contextlib import contextmanager

import asyncpg
import django
import psycopg
import psycopg2
import psycopg2.extras
import sqlalchemy
from conftest import URL
from django.conf import settings
from django.db import connection as django_connection
from django.db import connections, transaction
from psycopg.conninfo import conninfo_to_dict
from sqlalchemy.ext.asyncio import async_scoped_session, async_sessionmaker, create_async_engine
from sqlalchemy.orm import scoped_session, sessionmaker

PARTS = conninfo_to_dict(URL)
DJANGO_DATABASE = {
    "ENGINE": "django.db.backends.postgresql",
    **{name.upper(): PARTS.get(name, "") for name in ("host", "port", "user", "password")},
    "NAME": PARTS["dbname"],
}
NAMES = [
    "psycopg",
    "psycopg-async",
    "psycopg2",
    "asyncpg",
    "asyncpg-pooled",
    "django",
    "django-alias",
    *(f"sqlalchemy-{d}-{kind}" for d in ("psycopg", "psycopg2") for kind in ("connection", "session")),
    *(f"sqlalchemy-{d}-async_{kind}" for d in ("psycopg", "asyncpg") for kind in ("connection", "session")),
    "sqlalchemy-psycopg-scoped_session",
    "sqlalchemy-asyncpg-async_scoped_session",
]

if os.environ.get("DJANGO_DRIVER") == "psycopg2":
    # Django chooses its driver once, and prefers psycopg if it can import it.
    sys.modules["psycopg"] = None
    assert importlib.import_module("django.db.backends.postgresql.base").Database is psycopg2
    sys.modules["psycopg"] = psycopg
settings.configure(
    DATABASES={"default": DJANGO_DATABASE, "other": {"ENGINE": "django.db.backends.sqlite3", "NAME": ":memory:"}}
)
django.setup()


class Driver:
    def __init__(self, name, autocommit=False):
        self.name = name
        self.autocommit = autocommit
        self.loop = asyncio.new_event_loop()
        self.pool = self.engine = None
        self.connection = self.wait(self.connect(*name.split("-")))

    def wait(self, result):
        is_pending = inspect.iscoroutine(result)
        return self.loop.run_until_complete(result) if is_pending else result

    def call(self, function, *args, **kwargs):
        result = function(self.connection, *args, **kwargs)
        assert inspect.iscoroutine(result) == ("async" in self.name)
        return self.wait(result)

    def execute(self, sql):
        """Run a statement of the application's own."""
        if self.name.startswith(("django", "psycopg2")):
            with self.connection.cursor() as cursor:
                cursor.execute(sql)
        else:
            self.wait(self.connection.execute(sqlalchemy.text(sql) if self.engine else sql))

    def connect(self, library, variant=None, kind=None):
        match library:
            case "psycopg":
                return (psycopg.AsyncConnection if variant else psycopg.Connection).connect(URL, autocommit=self.autocommit)
            case "psycopg2":
                connection = psycopg2.connect(URL, cursor_factory=psycopg2.extras.RealDictCursor)
                connection.autocommit = self.autocommit
                return connection
            case "asyncpg":
                return self.connect_asyncpg(is_pooled=bool(variant))
            case "django":
                return connections["default"] if variant else django_connection
        query = {"host": PARTS["host"], "port": PARTS.get("port", "5432")}
        url = sqlalchemy.URL.create(
            f"postgresql+{variant}", PARTS["user"], PARTS.get("password"), database=PARTS["dbname"], query=query
        )
        options = {"isolation_level": "AUTOCOMMIT"} if self.autocommit else {}
        self.engine = (create_async_engine if "async" in kind else sqlalchemy.create_engine)(url, **options)
        return {
            "connection": lambda: self.engine.connect(),
            "session": lambda: sessionmaker(self.engine)(),
            "scoped_session": lambda: scoped_session(sessionmaker(self.engine)),
            "async_connection": lambda: self.engine.connect().start(),
            "async_session": lambda: async_sessionmaker(self.engine)(),
            "async_scoped_session": lambda: async_scoped_session(async_sessionmaker(self.engine), lambda: 0),
        }[kind]()

    async def connect_asyncpg(self, is_pooled):
        options = {name: PARTS.get(name) for name in ("host", "port", "user", "password")}
        if is_pooled:
            self.pool = await asyncpg.create_pool(database=PARTS["dbname"], min_size=1, **options)
            return await self.pool.acquire()
        connection = await asyncpg.connect(database=PARTS["dbname"], **options)
        # Many applications register this codec, which must not encode args a second time.
        await connection.set_type_codec("jsonb", schema="pg_catalog", encoder=json.dumps, decoder=json.loads)
        return connection

    @contextmanager
    def transaction(self, commit=True):
        """A transaction in which Awa's statement is the first, ended as the library's users end it."""
        if self.name.startswith("django"):
            with transaction.atomic():
                yield
                transaction.set_rollback(not commit)
            return
        scope = self.connection
        if self.name.startswith("asyncpg"):
            scope = self.connection.transaction()
            self.wait(scope.start())
        try:
            yield
        except Exception:
            self.wait(scope.rollback())
            raise
        self.wait(scope.commit() if commit else scope.rollback())

    def close(self):
        if self.pool:
            self.wait(self.pool.release(self.connection))
        self.wait((self.pool or self.connection).close())
        if self.engine:
            self.wait(self.engine.dispose())
        self.loop.close()
