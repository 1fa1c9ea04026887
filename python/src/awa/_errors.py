"""The exceptions of calls."""


class Error(Exception):
    """Awa rejected a call.

    ``__cause__`` is the error of the driver or framework, if any, and an open transaction must be
    rolled back. Other failures, such as a lost connection, raise that library's own exceptions:
    see :func:`awa.is_outcome_unknown`.
    """


class Refused(Error):
    """The call is invalid, so retrying will not help.

    An argument is wrong, the queue is not declared, or the transaction is not READ COMMITTED.
    """


class Busy(Error):
    """Another transaction is enqueuing the same unique key or token. Roll back and retry."""


class NotReady(Error):
    """Awa's schema is missing or outdated, or the role lacks a privilege.

    The message says how to fix it.
    """


def sqlstate(error: BaseException) -> str:
    state = getattr(error, "sqlstate", None) or getattr(error, "pgcode", None)
    # A driver that rejects a value itself raises the DB-API's DataError, without an SQLSTATE.
    return str(state or ("22000" if type(error).__name__ == "DataError" else ""))


def driver_error(error: BaseException) -> BaseException | None:
    """Return the innermost cause with an SQLSTATE: frameworks wrap their driver's errors."""
    inner = driver_error(error.__cause__) if error.__cause__ else None
    return inner or (error if sqlstate(error) else None)
