"""The modules of the tasks framework that the project uses: ``django.tasks``, or its backport."""

from importlib import import_module
from importlib.util import find_spec

from django.conf import settings

_IS_BACKPORT = "django_tasks" in settings.INSTALLED_APPS or not find_spec("django.tasks")
base, backends, signals, exceptions = (
    import_module(f"{'django_tasks' if _IS_BACKPORT else 'django.tasks'}.{name}")
    for name in ("base", "backends.base", "signals", "exceptions")
)
