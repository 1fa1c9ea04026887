"""Passing the psycopg connection beneath Django or a SQLAlchemy session still works."""

import drivers  # noqa: F401 (configures Django)
import psycopg
from conftest import URL
from django.db import connection, transaction
from sqlalchemy import create_engine, text
from sqlalchemy.orm import Session

import awa


def test_django(queue: str) -> None:
    with transaction.atomic():
        awa.enqueue(connection.connection, queue, "k")
        transaction.set_rollback(True)
    with transaction.atomic():
        connection.cursor().execute("select 1")
        awa.enqueue(connection.connection, queue, "k")
    assert awa.counts(connection.connection, queue).available == 1
    connection.close()


def test_sqlalchemy(queue: str) -> None:
    engine = create_engine("postgresql+psycopg://", creator=lambda: psycopg.connect(URL))
    for commits in (False, True):
        with Session(engine) as session:
            session.execute(text("select 1"))
            driver = session.connection().connection.driver_connection
            assert isinstance(driver, psycopg.Connection)
            awa.enqueue(driver, queue, "k")
            if commits:
                session.commit()
    with psycopg.connect(URL) as other:
        assert awa.counts(other, queue).available == 1
    engine.dispose()
