"""Django installs and upgrades Awa with the migration that the manual shows."""

import gzip
import sys
from pathlib import Path

import psycopg
import pytest
from conftest import URL, awa_command, run
from drivers import DJANGO_DATABASE
from psycopg.conninfo import make_conninfo

ROOT = Path(__file__).parents[2]
MIGRATION = (ROOT / "docs/operations/upgrades.md").read_text().split("```python\n")[1].split("```")[0]
# In the same transaction, where a changed search path would misplace the table.
LATER = """    operations += [
        migrations.RunSQL("select awa.declare_queue('django', 2)"),
        migrations.RunSQL("create table orders (id bigint)"),
    ]
"""
MANAGE = """
import django
from django.conf import settings
from django.core.management import call_command

settings.configure(DATABASES={{"default": {database!r}}}, INSTALLED_APPS={apps!r})
django.setup()
call_command("migrate")
"""


@pytest.mark.parametrize(("version", "apps"), [(None, []), (33, []), (None, ["awa.django"])])
def test_django_migrates(version, apps, connection, tmp_path):
    name = f"django_from_{version or 0}_{len(apps)}"
    connection.execute(f"create database {name}")
    url = make_conninfo(URL, dbname=name)
    flags = []
    if version:
        flags = ["--from", str(version)]
        with psycopg.connect(url) as old:
            old.execute(gzip.decompress((ROOT / "compat/databases/3714838.sql.gz").read_bytes()))

    migrations = tmp_path / "shop/migrations"
    migrations.mkdir(parents=True)
    (migrations / "__init__.py").touch()
    (migrations / "0001_awa.py").write_text(MIGRATION + LATER)
    (migrations / "0001_awa.sql").write_text(awa_command("migrate", "--sql", "--no-transaction", *flags))
    (tmp_path / "manage.py").write_text(MANAGE.format(database={**DJANGO_DATABASE, "NAME": name}, apps=["shop", *apps]))
    run(sys.executable, str(tmp_path / "manage.py"))

    assert "already at" in awa_command("--database-url", url, "migrate")
    with psycopg.connect(url) as migrated:
        assert migrated.execute("select name from public.django_migrations").fetchall() == [("0001_awa",)]
        assert migrated.execute("select count(*) from public.orders").fetchone() == (0,)
        assert migrated.execute("select awa.enqueue('django', 'k', shard => 1) > 0").fetchone() == (True,)
