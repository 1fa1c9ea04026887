"""``manage.py flush``, which also ends each ``TransactionTestCase``: jobs go with the rows that they are about.

Django's signals cannot replace this command. Tests may suppress ``post_migrate``, and other code sends it too.
"""

from typing import Any

from django.core.management.commands import flush
from django.db import connections

from ..._flush import OwnJobs
from ..._settings import backends_on


class Command(flush.Command):  # type: ignore[misc]
    help = f"{flush.Command.help} Also deletes the Awa jobs of the project's tasks."

    def handle(self, **options: Any) -> None:
        connection = connections[options["database"]]
        backends = backends_on(connection.alias)
        execute = connection.ops.execute_sql_flush

        # Django calls this only once the user has confirmed.
        def execute_and_delete_jobs(statements: list[str]) -> None:
            execute(statements)
            for backend in backends:
                try:
                    OwnJobs(backend, of_tenant=_is_one_tenant(connection)).delete()
                except Exception as error:
                    # Django replaces the error with a guess at its cause.
                    self.stderr.write(f"The tables are empty, but Awa could not delete their jobs: {error!r}")
                    raise

        connection.ops.execute_sql_flush = execute_and_delete_jobs
        try:
            super().handle(**options)
        finally:
            connection.ops.execute_sql_flush = execute


def _is_one_tenant(connection: Any) -> bool:
    """With django-tenants, a flush can be limited to one schema, but all tenants share the queues."""
    if not hasattr(connection, "schema_name"):
        return False
    return bool(connection.schema_name != connections.create_connection(connection.alias).schema_name)
