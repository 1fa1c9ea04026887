"""The README's first example and its Django project, outside the checkout and without cargo.

The `wheels` stage of .ci/deep sets AWA_WHEELS to the output of cli/build-wheels. Otherwise these use the build under test.
"""

import json
import os
import re
import shutil
import subprocess
import sys
from datetime import date
from pathlib import Path

import pytest
from conftest import URL, run
from drivers import DJANGO_DATABASE
from psycopg.conninfo import make_conninfo

README = (Path(__file__).parents[1] / "README.md").read_text()


def blocks(text, language):
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```", text)


@pytest.fixture(scope="module")
def path(tmp_path_factory):
    """A PATH with only Python, Awa and a shell."""
    home = tmp_path_factory.mktemp("installed")
    (home / "sh").symlink_to(shutil.which("sh"))
    if "AWA_WHEELS" not in os.environ:
        (home / "awa").symlink_to(os.environ["AWA"])
        return f"{Path(sys.executable).parent}:{home}"
    run(sys.executable, "-m", "venv", "--without-pip", str(home))
    packages = ["psycopg[binary,pool]", "django", "django-tasks", "django-tenants", *map(str, Path(os.environ["AWA_WHEELS"]).iterdir())]
    run(sys.executable, "-m", "pip", "--python", str(home / "bin/python"), "install", "--no-compile", *packages)
    return f"{home}/bin:{home}"


def shell(commands, directory, **env):
    ended = subprocess.run(["sh", "-ec", commands], cwd=directory, env=env, capture_output=True, text=True, check=False)
    assert ended.returncode == 0, ended.stdout + ended.stderr
    return ended.stdout + ended.stderr


def test_the_installed_versions_name_the_schema_version(path, tmp_path):
    schema = json.loads(shell("awa version --json", tmp_path, PATH=path))["schema_version"]
    for package in ["awa", "awa-cli"] if "AWA_WHEELS" in os.environ else ["awa"]:
        program = f"from importlib.metadata import version; print(version({package!r}))"
        assert shell(f'python -c "{program}"', tmp_path, PATH=path) == f"0.1.{schema}\n"


def test_the_first_example(path, connection, tmp_path):
    connection.execute("create database first_example")
    (tmp_path / "tasks.py").write_text(blocks(README, "python")[0])
    commands = "awa migrate; awa declare-queue mail; python tasks.py; python -m awa work tasks --drain"
    output = shell(commands, tmp_path, PATH=path, DATABASE_URL=make_conninfo(URL, dbname="first_example"))
    assert "1 completed" in output and "ada@example.org" in output


def test_the_django_project(path, connection, tmp_path):
    connection.execute("create database new_project")
    section = README.split("\n## Django\n")[1].split("\n## ")[0]
    create, deploy = blocks(section, "sh")[:2]
    settings, tasks, tests = blocks(section, "python")[:3]
    shell(create, tmp_path, PATH=path)
    with open(tmp_path / "mysite/settings.py", "a") as file:
        database = {**DJANGO_DATABASE, "NAME": "new_project"}
        file.write(f"{settings}DATABASES['default'] = {database!r}\nINSTALLED_APPS += ['django_tasks']\n")
    tasks = tasks.replace("django.tasks", "django_tasks")
    # The README's schedule could come due while the worker runs.
    tasks = tasks.replace("0 6 * * MON", f"0 6 15 {(date.today().month + 5) % 12 + 1} *")
    (tmp_path / "shop/tasks.py").write_text(tasks)
    (tmp_path / "shop/tests.py").write_text(tests)
    output = shell(f"{deploy.strip()} --drain; python manage.py awa schedules", tmp_path, PATH=path)
    assert "Ran 1 test" in output and "1 completed" in output and "django:shop.tasks.send_digest" in output

    workers = ["python manage.py awa work", "DJANGO_SETTINGS_MODULE=mysite.settings python -m awa work"]
    for order, worker in enumerate(workers):
        enqueue = f"python manage.py shell -v 0 -c 'from shop.tasks import *; print(send_receipt.enqueue({order}).id)'"
        job = shell(enqueue, tmp_path, PATH=path).strip()
        output = shell(f"{worker} --drain; python manage.py awa show {job}", tmp_path, PATH=path)
        assert "1 completed" in output and f"sent the receipt for order {order}" in output

    (tmp_path / "shop/tasks.py").write_text(tasks.replace("send_digest", "renamed"))
    output = shell("python manage.py migrate", tmp_path, PATH=path)
    assert "Removed the schedule of shop.tasks.send_digest" in output and "shop.tasks.renamed" in output
