"""`manage.py awa` starts and connects as the project does."""

import json
import os
import re
import subprocess
import sys
from importlib.util import find_spec
from pathlib import Path

import psycopg
import pytest
from conftest import URL
from drivers import DJANGO_DATABASE
from psycopg.conninfo import conninfo_to_dict, make_conninfo
from queries import pgbouncer

import awa

FRAMEWORK = "django.tasks" if find_spec("django.tasks") else "django_tasks"
DATABASE = {**DJANGO_DATABASE, "PASSWORD": DJANGO_DATABASE["PASSWORD"] or "hunter2"}
OTHER_URL = "postgresql://ada:it's $ecret@/other?host=/nonexistent"
MANAGE = """
import os, sys
os.chdir(os.path.dirname(__file__))
sys.path.insert(0, os.path.abspath("apps"))
for line in open(".env").read().splitlines():
    os.environ.setdefault(*line.split("=", 1))
from django.core.management import execute_from_command_line
execute_from_command_line()
"""
SETTINGS = """
import os
SECRET_KEY, INSTALLED_APPS, ROOT_URLCONF = "test", ["awa.django", "shop"], "shop.urls"
MAIL = os.environ.get("MAIL", "console")
DATABASES = {{"default": {database!r}}}
TASKS = {{"default": {{"BACKEND": "awa.django.Backend", "QUEUES": ["{queue}"]}}}}
"""
TASKS = """
import json, os, subprocess, sys
from django.conf import settings
from {framework} import task

@task(queue_name="{queue}")
def report(path):
    commands = subprocess.check_output(["ps", "-ww", "-o", "args=", "-p", f"{{os.getpid()}},{{os.getppid()}}"], text=True)
    seen = dict(mail=settings.MAIL, env=dict(os.environ), flags=sys._xoptions, argv=sys.argv, commands=commands)
    with open(path, "w") as file:
        json.dump(dict(seen, directory=os.getcwd(), has_views="shop.urls" in sys.modules), file)
"""
ENGINE = """
import uuid
from django.db.backends.postgresql import base

class DatabaseWrapper(base.DatabaseWrapper):
    def get_connection_params(self):
        return super().get_connection_params() | {early}

    def get_new_connection(self, parameters):
        return super().get_new_connection(parameters | {late})
"""


class Site:
    def __init__(self, root, connection, queue):
        self.root, self.connection, self.queue = root, connection, queue
        self.write("manage.py", MANAGE)
        self.write(".env", "DJANGO_SETTINGS_MODULE=base\nMAIL=production\n")
        self.write("apps/base.py", SETTINGS.format(database=DATABASE, queue=queue))
        self.write("apps/shop/__init__.py", "")
        self.write("apps/shop/urls.py", "urlpatterns = []")
        self.write("apps/shop/tasks.py", TASKS.format(framework=FRAMEWORK, queue=queue))

    def write(self, name, text, mode="w"):
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        with open(self.root / name, mode) as file:
            file.write(text)

    def configure(self, source):
        self.write("apps/base.py", source + "\n", "a")

    def use_engine(self, early="{}", late="{}"):
        self.write("apps/vault/base.py", ENGINE.format(early=early, late=late))
        self.configure("DATABASES['plain'] = dict(DATABASES['default']); DATABASES['default']['ENGINE'] = 'vault'")

    def run(self, *arguments, program=("my site/manage.py",), code=0, stdin="", **env):
        inherited = {name: value for name, value in os.environ.items() if name != "DATABASE_URL"}
        ended = subprocess.run(
            [sys.executable, *program, *arguments],
            cwd=self.root.parent,
            env=inherited | env,
            input=stdin,
            capture_output=True,
            text=True,
            timeout=180,
            check=False,
        )
        assert ended.returncode == code, ended.stdout + ended.stderr
        return ended

    def work(self, *arguments, **options):
        """Run one task, and return what it saw."""
        path = self.root / "seen"
        path.unlink(missing_ok=True)
        awa.enqueue(self.connection, self.queue, "shop.tasks.report", {"path": str(path)})
        ended = self.run("awa", "work", "--drain", *arguments, **options)
        assert path.exists(), ended.stderr
        return json.loads(path.read_text()) | {"stderr": ended.stderr}

    def parameters(self, **env):
        """Return the parameters that the command has connected with."""
        return conninfo_to_dict(self.run("awa", "hold-pruning", "--", "printenv", "DATABASE_URL", **env).stdout.strip())


@pytest.fixture
def site(tmp_path, connection, queue):
    return Site(tmp_path / "my site", connection, queue)


def test_tasks_start_through_manage_py_and_see_only_their_own_environment(site):
    site.write(".env", f"DATABASE_URL={OTHER_URL}\nAWA_SCHEMA=other\nAWA_INSTALLATIONS=missing", "a")
    seen = site.work(program=["-X", "shop=1", "my site/manage.py"])
    assert (seen["mail"], seen["flags"], seen["directory"]) == ("production", {"shop": "1"}, str(site.root))
    assert seen["has_views"] and "--process-per-task" in seen["commands"]
    assert (seen["env"]["DATABASE_URL"], seen["env"]["AWA_SCHEMA"]) == (OTHER_URL, "other")
    assert "password=" not in str(seen) and "ecret" not in seen["commands"]
    assert "ignoring AWA_SCHEMA" in seen["stderr"] and "ignoring AWA_INSTALLATIONS" in seen["stderr"]


@pytest.mark.parametrize("program", [["-m", "django"], [str(Path(sys.executable).with_name("django-admin"))]])
def test_djangos_own_programs_and_options(site, program):
    site.write("apps/staging.py", "from base import *\nMAIL = 'staging'")
    seen = site.work("--settings=staging", "--threads", "--pythonpath", "my site/apps", "-v", "0", program=program)
    assert seen["mail"] == "staging"
    assert "DATABASE_URL" not in seen["env"] and "--process-per-task" not in seen["commands"]


@pytest.mark.parametrize("is_module", [False, True])
def test_tasks_start_in_the_directory_that_manage_py_has_left(site, is_module):
    site.write("manage.py", MANAGE.replace("os.path.dirname(__file__)", "'my site'"))
    program = ["-m", "my site.manage"] if is_module else [str(site.root / "manage.py")]
    stale = str(site.root / "apps")
    assert site.work(program=program, PWD=stale if is_module else str(site.root.parent))["directory"] == str(site.root)
    if not is_module:
        assert "set PWD" in site.run("awa", "work", "--drain", program=program, code=1, PWD=stale).stderr


def test_assume_role_behind_pgbouncer_names_the_fix(site, connection):
    with pgbouncer(connection.info) as address:
        site.configure(f"DATABASES['default'].update({address}, OPTIONS=dict(assume_role={connection.info.user!r}))")
        assert "needs no assume_role" in site.run("migrate", code=1).stderr
        assert "Continuing as the login role" in site.run("awa", "queues").stderr


def test_a_pooler_that_drops_assume_role_gets_a_warning(site, connection):
    with pgbouncer(connection.info, "ignore_startup_parameters = options") as address:
        site.configure(f"DATABASES['default'].update({address}, OPTIONS=dict(assume_role='pg_monitor'))")
        assert "Continuing as the login role" in site.run("awa", "queues").stderr


def test_a_missing_schema_gets_advice_if_migrate_installs_it(site):
    assert "manage.py migrate" not in site.run("awa", "queues").stderr
    site.configure("DATABASES['jobs'] = DATABASES['default']; TASKS['default']['OPTIONS'] = dict(schema='absent', database='jobs')")
    for output in (site.run("awa", "work", code=65).stderr, site.run("awa", "doctor", code=2).stdout):
        assert "manage.py migrate --database jobs" in output and not re.search(r"awa (\S+ )?migrate", output)
    assert "manage.py migrate" not in site.run("awa", "queues", "--schema=typo", code=65).stderr


def test_only_assume_role_costs_a_connection(site, connection):
    site.configure("import psycopg; real = psycopg.connect")
    site.configure("psycopg.connect = lambda *args, **kwargs: print('connecting', flush=True) or real(*args, **kwargs)")
    assert "connecting" not in site.run("awa", "queues").stdout
    site.configure(f"DATABASES['default']['OPTIONS'] = dict(assume_role={connection.info.user!r})")
    assert site.run("awa", "queues").stdout.count("connecting") == 1


def test_django_configurations(site):
    site.write("manage.py", MANAGE.replace("django.core", "configurations"))
    site.write(".env", "DJANGO_SETTINGS_MODULE=classes\nDJANGO_CONFIGURATION=Dev")
    classes = """
import base
from configurations import Configuration
class Dev(Configuration):
    SECRET_KEY = base.SECRET_KEY
    INSTALLED_APPS, DATABASES, TASKS, MAIL = base.INSTALLED_APPS, base.DATABASES, base.TASKS, "dev"
class Prod(Dev):
    MAIL = "prod"
"""
    site.write("apps/classes.py", classes)
    assert site.work("--configuration", "Prod")["mail"] == "prod"


def test_a_script_with_its_own_option_and_no_settings_module(site):
    setup = """
import base, io
from django.conf import settings
base.MAIL = sys.argv.pop(1)
sys.stdout = io.TextIOWrapper(sys.stdout.detach())
settings.configure(**{name: value for name, value in vars(base).items() if name.isupper()})
from django.core"""
    site.write("manage.py", MANAGE.replace("from django.core", setup))
    site.write(".env", "")
    seen = site.work("--database-url", URL, program=["./my site/../my site/manage.py", "eu"])
    assert seen["mail"] == "eu" and URL not in seen["argv"]


def test_other_verbs_keep_their_input_output_and_exit_code(site):
    site.run("awa", "--settings", "base", "enqueue", "--queue", site.queue, "--kind", "k", stdin='{"to": "ada"}')
    assert "ada" in str(json.loads(site.run("awa", "--json", "find", f"queue:{site.queue}", "--no-color").stdout))
    site.run("awa", "show", "999999999", code=4)
    assert site.run("awa", "hold-pruning", "--", "echo", "-v", "--help", "--").stdout == "-v --help --\n"


def test_call_command(site):
    script = f"""
import io, json
from django.core.management import CommandError, call_command
output = io.StringIO()
call_command("awa", "queues", "--json", stdout=output, database="default")
assert {site.queue!r} in str(json.loads(output.getvalue()))
for words, code, text in [
    ("show 999999999", 4, "999999999"),
    ("work --drain", 1, "manage.py awa work"),
    ("queues --database typo", 2, "default, lite"),
    ("queues --database lite", 1, "needs PostgreSQL"),
    ("queues --database default --on eu", 2, "cannot be combined"),
]:
    try:
        call_command("awa", words.split())
    except CommandError as error:
        assert error.returncode == code and text in str(error), error
    else:
        raise AssertionError(words)
"""
    site.configure("DATABASES['lite'] = {'ENGINE': 'django.db.backends.sqlite3'}")
    site.run("shell", "-c", script)


def test_help_needs_no_credentials(site):
    site.use_engine(early="1 / 0")
    for words, text in [("--help", "doctor"), ("work --help", "--threads"), ("retry -h", "--all")]:
        assert text in site.run("awa", *words.split()).stdout


def test_a_failed_check_stops_only_the_worker(site):
    site.write("apps/shop/urls.py", "urlpatterns = ['broken']")
    assert "urls.E004" in site.run("awa", "work", "--drain", code=1).stderr
    site.run("awa", "queues")
    assert not site.work("--skip-checks")["has_views"]


def test_migrate_and_work_use_the_backends_credentials_and_role(site, connection):
    connection.execute('create role "shop owner"')
    connection.execute("""create role shop_login login noinherit password 'p@ss &+%' in role "shop owner" """)
    connection.execute('create database managed owner "shop owner"')
    site.use_engine(early={"dbname": "managed"}, late={"user": "shop_login", "password": "p@ss &+%"})
    site.configure("DATABASES['default'].update(NAME='unset', USER='unset', OPTIONS={'assume_role': 'shop owner'})")
    site.run("migrate")
    with psycopg.connect(make_conninfo(URL, dbname="managed"), autocommit=True) as site.connection:
        owner = "select pg_get_userbyid(nspowner) from pg_namespace where nspname = 'awa'"
        assert site.connection.execute(owner).fetchone() == ("shop owner",)
        seen = site.work()
    assert "only once" in seen["stderr"] and "p@ss" not in str(seen) and "p%40ss" not in str(seen)


def test_a_backend_that_opens_its_own_connections_is_reported_and_left_intact(site):
    site.use_engine()
    own = "self.connection or base.Database.connect(**parameters)"
    site.write("apps/vault/base.py", f"DatabaseWrapper.get_new_connection = lambda self, parameters: {own}", "a")
    script = """
from django.core.management import call_command
from django.db import connection, transaction
for _ in range(2):
    call_command("awa", "queues")
    with transaction.atomic():
        call_command("awa", "queues")
        connection.cursor().execute("select 1")
"""
    assert "with its own code" in site.run("shell", "-c", script).stderr


def test_a_service_and_libpqs_options_are_forwarded(site, connection):
    service = conninfo_to_dict(URL) | {"options": "-c work_mem=7MB"}
    site.write("services", "[other]\noptions=-x\n[shop]\n" + "".join(f"{name}={value}\n" for name, value in service.items()))
    libpq = {"service": "shop", "passfile": "pass words", "sslmode": "prefer", "keepalives": 0, "tcp_user_timeout": 90000}
    options = {**libpq, "assume_role": connection.info.user, "isolation_level": 4, "server_side_binding": True, "pool": True}
    options["krbsrvname"] = "postgres"
    site.configure(f"DATABASES['default'] = dict(ENGINE='django.db.backends.postgresql', OPTIONS={options})")
    expected = {name: str(value) for name, value in libpq.items()}
    assert site.parameters(PGSERVICEFILE="services") == expected | {"options": f"-c work_mem=7MB -c role={connection.info.user}"}


@pytest.mark.parametrize("password", ["uuid.uuid4().hex", "'db/?Action=connect&X-Amz-Expires=900'", "'eyJhbGc.eyJleHA.c2ln'"])
def test_a_worker_rejects_an_expiring_token(site, password):
    site.use_engine(late=f"dict(password={password})")
    error = site.run("awa", "work", "--drain", code=1).stderr
    assert "expiring token" in error and "--database" in error and password.strip("'") not in error


def test_another_alias_replaces_an_expiring_token(site):
    site.use_engine(early="dict(password=uuid.uuid4().hex)")
    assert "password" not in site.work("--database", "plain")["stderr"]


@pytest.mark.parametrize("mode", [[], ["--threads"]])
def test_a_crash_stores_its_stack_and_django_logs_once(site, mode):
    site.configure("DEBUG = True")
    crash = "import ctypes, logging; logging.getLogger('django.shop').warning('hello'); fails and ctypes.string_at(0)"
    site.write("apps/shop/tasks.py", f"\n@task(queue_name='{site.queue}')\ndef resize(fails): {crash}\n", "a")
    awa.enqueue(site.connection, site.queue, "shop.tasks.resize", {"fails": False})
    assert site.run("awa", "work", "--drain").stderr.count("hello") == 1
    job = awa.enqueue(site.connection, site.queue, "shop.tasks.resize", {"fails": True}, max_attempts=1)
    site.run("awa", "work", "--drain", *mode)
    shown = site.run("awa", "show", f"{job.id}-{'0' * 32}").stdout
    assert "in resize" in shown and "hello" not in shown


def test_a_queue_in_place_of_a_module_gets_advice(site):
    assert f"pass --queue {site.queue}" in site.run("awa", "work", site.queue, code=1).stderr
