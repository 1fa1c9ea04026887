"""Tells a call that has failed from a call that may have committed before its error."""

from collections.abc import Iterator
from contextlib import contextmanager

from ._errors import driver_error, sqlstate

_MARK = "_awa_outcome_unknown"
_NOTE = "Awa: this call was its own transaction, so its change may or may not be stored. See awa.is_outcome_unknown."
# A lost connection (08), a cancellation or a shutdown (57), and the codes with which poolers report a lost server.
_CAN_FOLLOW_COMMIT = ("08", "57", "58", "XX", "40003")


def is_outcome_unknown(error: BaseException) -> bool:
    """Whether the call that raised ``error`` may have stored its change anyway.

    In autocommit mode, a call can commit and then be cancelled or lose its connection. To retry an
    enqueue without storing its job twice, use :func:`awa.enqueue_once` from the first try on.
    This is also true if the commit's wait for a synchronous standby was cancelled: the primary has the
    change, but a failover can lose it.

    A call inside a transaction commits nothing, so this is false for its errors. It is also false
    for an error of your own ``COMMIT``, or from the end of a psycopg pipeline, which Awa never sees.
    psycopg2 doesn't reveal a ``with`` block on an autocommit connection before its first statement,
    so that statement counts as its own transaction.
    """
    return hasattr(error, _MARK) or (error.__cause__ is not None and is_outcome_unknown(error.__cause__))


def _can_follow_commit(error: BaseException) -> bool:
    if cause := driver_error(error):
        return sqlstate(cause).startswith(_CAN_FOLLOW_COMMIT)
    # These come from encoding the parameters, before anything is sent.
    return not isinstance(error, (TypeError, ValueError))


@contextmanager
def marking_unknown() -> Iterator[None]:
    """Mark an error that leaves the outcome unknown. It keeps its type, because programs catch their driver's errors."""
    try:
        yield
    except BaseException as error:
        if _can_follow_commit(error):
            setattr(error, _MARK, True)
            # Python 3.10 has no notes.
            if hasattr(error, "add_note"):
                error.add_note(_NOTE)
        raise
