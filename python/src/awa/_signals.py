"""Keeps a process running when a service manager signals every process, so that the worker can stop it in order."""

import os
import signal
import threading


def leave_shutdown_to_worker() -> None:
    """Disregard the signals that shut the worker down, except those that the application handles."""
    if threading.current_thread() is not threading.main_thread():
        return
    handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP)}
    defaults = {number: it for number, it in handlers.items() if it in (signal.SIG_DFL, signal.default_int_handler)}
    for number in defaults:
        # Unlike SIG_IGN, a handler is not inherited by the programs that tasks start.
        signal.signal(number, _disregard)
        signal.siginterrupt(number, False)

    # Forked children, such as those of `multiprocessing`, must end on SIGTERM, even one that comes right after the fork.
    forking = threading.local()

    def block() -> None:
        forking.mask = signal.pthread_sigmask(signal.SIG_BLOCK, defaults)

    def unblock() -> None:
        signal.pthread_sigmask(signal.SIG_SETMASK, forking.mask)

    def restore() -> None:
        for number, default in defaults.items():
            if signal.getsignal(number) is _disregard:
                signal.signal(number, default)
        unblock()

    os.register_at_fork(before=block, after_in_parent=unblock, after_in_child=restore)


def _disregard(*_: object) -> None:
    pass
