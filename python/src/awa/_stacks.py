"""Finds where a running job is, without interrupting it."""

import asyncio
import os
import sys
import traceback
from collections.abc import Iterator
from itertools import dropwhile
from types import FrameType, TracebackType


def of_thread(thread: int | None) -> TracebackType | None:
    frame = sys._current_frames().get(thread or 0)
    return _traceback([each for each, _ in traceback.walk_stack(frame)][::-1] if frame else [])


def of_task(task: "asyncio.Task[None]", loop_thread: int) -> TracebackType | None:
    if asyncio.current_task(task.get_loop()) is task:
        return of_thread(loop_thread)
    return _traceback(list(_awaiting(task.get_coro())))


def _awaiting(coroutine: object) -> Iterator[FrameType]:
    while frame := getattr(coroutine, "cr_frame", None) or getattr(coroutine, "gi_frame", None):
        yield frame
        coroutine = getattr(coroutine, "cr_await", None) or getattr(coroutine, "gi_yieldfrom", None)


def _is_above_job(frame: FrameType) -> bool:
    is_own = os.path.dirname(frame.f_code.co_filename) == os.path.dirname(__file__)
    return not (is_own and frame.f_code.co_name in ("run_sync", "run_async"))


def _traceback(outermost_first: list[FrameType]) -> TracebackType | None:
    chain = None
    for frame in reversed(list(dropwhile(_is_above_job, outermost_first))):
        chain = TracebackType(chain, frame, frame.f_lasti, frame.f_lineno or frame.f_code.co_firstlineno)
    return chain
