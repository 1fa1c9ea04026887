"""Projects with libraries that cannot be imported, and with tasks that have moved."""

import os
import subprocess
import sys
import uuid
from importlib.util import find_spec

import pytest
from conftest import awa_command
from drivers import DJANGO_DATABASE

import awa

FRAMEWORK = "django.tasks" if find_spec("django.tasks") else "django_tasks"
HEAD = f"import awa, awa.django, os\nfrom datetime import timedelta\nfrom {FRAMEWORK} import task\n"
SCHEDULED = HEAD + "@task\n@awa.django.options(schedule='0 0 29 2 *')\ndef digest(): pass\n"
TRAP = "open('imported', 'a').write(__name__)\n"
SETUP = "import django; django.setup()\n"


class Site:
    def __init__(self, directory, connection):
        self.directory = directory
        self.connection = connection
        self.name = f"site_{uuid.uuid4().hex[:8]}"
        self.schema = awa.Schema(self.name)
        path = [str(directory / "site-packages"), str(directory / "target"), os.environ.get("PYTHONPATH", "")]
        self.env = {**os.environ, "PYTHONPATH": os.pathsep.join(path), "PYTHONDONTWRITEBYTECODE": "1", "AWA_SCHEMA": self.name}

    def use_django(self, *apps, settings="settings.py"):
        self.env["DJANGO_SETTINGS_MODULE"] = "settings"
        source = f"""
SECRET_KEY = "test"
TIME_ZONE = "UTC"
INSTALLED_APPS = {["awa.django", *apps]}
DATABASES = {{"default": {DJANGO_DATABASE}}}
TASKS = {{"default": {{"BACKEND": "awa.django.Backend", "OPTIONS": {{"schema": "{self.name}"}}}}}}
"""
        self.write({settings: source})

    def write(self, files):
        for name, source in files.items():
            path = self.directory / name
            path.parent.mkdir(parents=True, exist_ok=True)
            path.write_text(source)
            if path.parent != self.directory:
                path.with_name("__init__.py").touch()

    def python(self, *arguments, code=0):
        command = [sys.executable, *arguments]
        ended = subprocess.run(command, cwd=self.directory, env=self.env, capture_output=True, text=True, timeout=300, check=False)
        assert ended.returncode == code, ended.stdout + ended.stderr
        return ended.stdout + ended.stderr

    def migrate(self):
        return self.python("-m", "django", "migrate")

    def work(self, *arguments):
        return self.python("-m", "awa", "work", *arguments, "--drain", "--ready-timeout", "4m")

    def enqueue(self, kinds, args=None):
        return {kind: self.schema.enqueue(self.connection, "default", kind, args or {}).id for kind in kinds}

    def states(self, jobs):
        return {kind: self.schema.job_state(self.connection, job) for kind, job in jobs.items()}

    def schedules(self):
        return {it.name: it.state for it in self.schema.schedules(self.connection)}


@pytest.fixture
def site(tmp_path, connection):
    return Site(tmp_path, connection)


def test_broken_libraries_stop_nothing_and_keep_their_schedules(site):
    hook = "@awa.around_attempt\ndef wrap(attempt): yield 1 / 0\n"
    faults = {
        "missing": "import another_queue",
        "unconfigured": hook + "from django.conf import settings; settings.BROKER_URL",
        "ancient": "print 'hello'",
        "exits": "raise SystemExit(3)",
        "aborts": "raise BaseException",
        "queries": "from django.db import connection; connection.cursor().execute('table no_such_table')",
    }
    files = {f"site-packages/{name}/tasks.py": fault for name, fault in faults.items()}
    files["target/bundled/tasks.py"] = "import another_queue"
    libraries = [*faults, "bundled"]
    site.use_django(*libraries, "fresh", "shop")
    site.write(dict.fromkeys([*files, "shop/tasks.py"], SCHEDULED))
    site.write({"target/bundled-1.dist-info/RECORD": "bundled/tasks.py,,", "site-packages/fresh/tasks.py": ""})
    site.migrate()
    names = {f"django:{app}.tasks.digest" for app in [*libraries, "shop"]}
    assert site.schedules().keys() == names

    site.write({name: SCHEDULED + fault for name, fault in files.items()})
    site.write({"site-packages/fresh/tasks.py": SCHEDULED + "1 / 0", "shop/tasks.py": SCHEDULED + "@task\ndef send(): pass"})
    assert "Kept the schedule of missing.tasks.digest" in site.migrate()
    assert site.schedules().keys() == names

    own = site.enqueue(["shop.tasks.digest", "shop.tasks.send"])
    theirs = site.enqueue(f"{library}.tasks.digest" for library in libraries)
    output = site.work("--process-per-task", "--concurrency", "1", "--max-jobs-per-process", "4")
    assert site.states(own | theirs) == dict.fromkeys(own, "completed") | dict.fromkeys(theirs, "scheduled")
    assert [output.count(f"library module {library}.tasks") for library in libraries] == [1] * len(libraries), output


@pytest.mark.parametrize("root", ["", "site-packages/"])
def test_a_broken_project_does_not_start_even_if_it_is_installed(site, root):
    site.use_django("shop", settings=f"{root}settings.py")
    site.write({f"{root}shop/tasks.py": "import misspelt", "site-packages/shop-1.dist-info/RECORD": "settings.py,,\nshop/tasks.py,,"})
    assert "ModuleNotFoundError: No module named 'misspelt'" in site.python("-m", "django", "migrate", code=1)


# The source of the old module, by the old name of `shop.mail.send`.
MOVES = {
    "shop.tasks.send": "from .mail import send",
    "shop.exported.send": "from .mail import send",
    "shop.renamed.post": "from shop.mail import send as post",
    "shop.assigned.post": "from . import mail\npost = mail.send",
    "shop.rebound.post": "from .mail import plain as send\nfrom .mail import send\npost = send\nfrom .mail import plain as send",
    "shop.twice.notify": "from .renamed import post\nnotify = post",
    "shop.starred.send": "from .mail import *\nfrom .starred import *",
    "shop.guarded.send": "try:\n from .mail import send\nexcept ImportError:\n send = None",
    "shop.replaced.send": "import sys\nfrom . import mail\nsys.modules[__name__] = mail",
    "shop.forwarded.send": "def __getattr__(name):\n from . import mail\n return getattr(mail, name)",
    "shop.deprecated.post": "def __getattr__(name):\n if name == 'post':\n  from .mail import send\n  return send\n raise AttributeError",
    "shop.mapped.post": """
from pkgutil import resolve_name
MOVED = {"post": "shop.mail:send", "Script": "shop.script:Script"}
def __getattr__(name):
    if name.startswith('_'):
        raise AttributeError(name)
    return resolve_name(MOVED[name])
""",
    "former_app.tasks.send": "from shop.mail import send",
}
NOT_TASKS = ["shop.mapped.Script", "shop.forwarded.plain", "shop.starred.plain", "shop.starred.os", "shop.lazy.script"]
NOT_TASKS += ["shop.shadowed.send", "shop.script.main", "shop.mail.send.func", "shop.mail.named", "shop.mail.proxy", "this.s"]
NOT_TASKS += ["shop.ops.send", "shop.forwarding_script.send"]
MAIL = f"""
from django.utils.functional import SimpleLazyObject
from . import lazy
def plain(): {TRAP}
@awa.task(kind="explicit")
def named(): plain()
proxy = SimpleLazyObject(plain)
"""
DJANGO_TASK = "@task\n@awa.django.options(deadline=timedelta(hours=2))\n"
AWA_TASK = "@awa.task(deadline=timedelta(hours=2))\n"
WITHOUT_WORKER = """
import awa.testing, os, psycopg, shop.mail
with psycopg.connect(os.environ["DATABASE_URL"]) as connection, awa.testing.capture(os.environ["AWA_SCHEMA"]) as jobs:
    for kind in KINDS:
        awa.Schema(os.environ["AWA_SCHEMA"]).enqueue(connection, "default", kind)
    assert [attempt.result for attempt in jobs.run(connection)] == KINDS
    connection.rollback()
"""


@pytest.mark.parametrize(
    ("is_django", "definition", "arguments"),
    [
        (True, DJANGO_TASK + "def", ["--process-per-task", "--concurrency", "2"]),
        (True, DJANGO_TASK + "async def", []),
        (True, AWA_TASK + "async def", ["--process-per-task", "--concurrency", "2"]),
        (False, AWA_TASK + "def", ["shop.tasks"]),
    ],
    ids=["django", "async django", "async awa in django", "awa"],
)
def test_a_moved_task_runs_under_its_old_names_and_nothing_else_does(site, is_django, definition, arguments):
    if is_django:
        site.use_django("shop")
    site.write({kind.rpartition(".")[0].replace(".", "/") + ".py": source for kind, source in MOVES.items()})
    site.write({
        "shop/mail.py": f"{HEAD}{MAIL}{definition} send(): return awa.current_attempt().kind",
        "shop/script.py": TRAP + "from .mail import send\ndef main(): pass",
        "shop/shadowed.py": TRAP + "from .mail import send\ndef send(): pass",
        "shop/lazy.py": "def __getattr__(name):\n if '_' in name: raise AttributeError\n return __import__(f'shop.{name}')",
        "shop/ops/__init__.py": "import shop.mail\ndef __getattr__(name): return __import__(f'shop.ops.{name}')",
        "shop/ops/send.py": TRAP,
        "shop/forwarding_script.py": TRAP + MOVES["shop.forwarded.send"],
        "shop/unparsable.py": "send(",
    })
    awa_command("--schema", site.name, "migrate")
    awa_command("--schema", site.name, "declare-queue", "default")
    has_results = definition.startswith(DJANGO_TASK)
    moved = site.enqueue([*MOVES, "shop.script.send"], has_results and {"args": [], "kwargs": {}, "secret": "0" * 32})
    others = site.enqueue(NOT_TASKS)
    output = site.work(*arguments, "--deadline-s", "3600")
    assert site.states(moved | others) == dict.fromkeys(moved, "completed") | dict.fromkeys(others, "scheduled"), output
    # The worker warns of each kind whose deadline it knows to exceed the flag.
    assert [kind for kind in moved if f'deadline of "{kind}"' not in output] == [], output
    assert "too late" not in output

    results = f"""
from {FRAMEWORK} import default_task_backend
for kind, job in reversed({moved}.items()):
    result = default_task_backend.get_result(f"{{job}}-{"0" * 32}")
    assert (result.return_value, result.task.module_path) == (kind, "shop.mail.send")
"""
    site.python("-c", SETUP * is_django + results * has_results + f"KINDS = {list(moved)}" + WITHOUT_WORKER)
    assert not (site.directory / "imported").exists()


def test_a_decorator_may_come_from_a_star_import(site):
    site.use_django("shop")
    digest = SCHEDULED.removeprefix(HEAD)
    found = {
        "direct": f"import awa.django\nfrom {FRAMEWORK} import *\n",
        "exported": "from .common import *\n",
        "chained": "from os.path import *\nfrom .prelude import *\n",
    }
    site.write({f"shop/{name}.py": head + digest for name, head in found.items()})
    site.write({
        "shop/common.py": HEAD,
        "shop/prelude.py": "from .common import *\nfrom .prelude import *",
        "shop/hooks.py": "from .common import *\nfrom awa import *\n@around_attempt\ndef wrap(attempt): open('wrapped', 'a'); yield",
        "shop/unparsable.py": "task(",
        "shop/broken.py": TRAP + "from .unparsable import *\n" + digest,
        "shop/shadowed.py": TRAP + "from .common import *\ndef task(function): pass\n" + digest,
        "shop/private.py": HEAD + "__all__ = ['awa']",
        "shop/unlisted.py": TRAP + "from .shadowed import *\nfrom .private import *\n" + digest,
        "shop/legacy.py": "from .common import *\nimport gone\n" + digest,
        "shop/replaced.py": TRAP + "from .common import *\nfrom .shadowed import *\n" + digest,
    })
    site.migrate()
    assert site.schedules().keys() == {f"django:shop.{name}.digest" for name in found}
    jobs = site.enqueue(f"shop.{name}.digest" for name in found)
    others = site.enqueue(f"shop.{name}.digest" for name in ["broken", "shadowed", "replaced", "unlisted", "legacy"])
    output = site.work()
    assert site.states(jobs | others) == dict.fromkeys(jobs, "completed") | dict.fromkeys(others, "scheduled"), output
    assert "cannot import shop.legacy" in output
    assert (site.directory / "wrapped").exists()
    assert not (site.directory / "imported").exists()


def test_any_module_of_a_bundled_library_may_be_broken(site):
    site.use_django("bundled")
    site.write({"target/bundled/extra.py": SCHEDULED + "import another_queue", "target/bundled-1.dist-info/RECORD": "bundled/extra.py,,"})
    assert "skipped the library module bundled.extra" in site.migrate()


def test_a_name_is_never_guessed(site):
    site.use_django("shop")
    either = "import os\nif os.name == 'posix':\n from .first import digest\nelse:\n from .second import digest"
    site.write({"shop/first.py": SCHEDULED, "shop/second.py": SCHEDULED, "shop/either.py": either, "shop/tasks.py": either})
    site.migrate()
    jobs = site.enqueue(["shop.either.digest", "shop.tasks.digest"])
    assert "import shop.either when the worker starts" in site.work()
    assert list(site.states(jobs).values()) == ["scheduled", "completed"]


def test_a_moved_task_has_one_schedule_and_stays_paused(site):
    site.use_django("shop")
    site.write({"shop/tasks.py": SCHEDULED})
    site.migrate()
    old = "django:shop.tasks.digest"
    # Validates the expression, as a worker would.
    job = ["--queue", "default", "--job", '{"kind": "shop.tasks.digest"}']
    awa_command("--schema", site.name, "schedule", "set", old, "--cron", "0 0 29 2 *", *job)
    awa_command("--schema", site.name, "schedule", "pause", old)
    site.write({"shop/mail.py": SCHEDULED, "shop/tasks.py": "from .mail import digest\nalias = digest"})
    site.migrate()
    assert site.schedules() == {old: "paused"}
    awa_command("--schema", site.name, "schedule", "resume", old)
    site.migrate()
    assert list(site.schedules()) == ["django:shop.mail.digest"]
