"""Awa for Django: an app that installs the schema, and a backend for ``django.tasks`` or ``django_tasks``."""

from typing import TYPE_CHECKING

from ._options import options

if TYPE_CHECKING:
    from ._backend import Backend

__all__ = ["Backend", "options"]


def __getattr__(name: str) -> object:
    # The backend needs the tasks framework, which a project that only uses `awa.task` may not have.
    if name != "Backend":
        raise AttributeError(f"module {__name__!r} has no attribute {name!r}")
    from ._backend import Backend

    return Backend
