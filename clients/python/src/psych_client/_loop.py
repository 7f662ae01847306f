"""The event loop on which the synchronous client runs async functions.

An object such as httpx.AsyncClient works only on the loop that first used it, so all calls of a process share one loop.
It has its own thread, because the caller's may already run a loop, as in a notebook.
"""

import asyncio
import atexit
import concurrent.futures
import contextvars
import os
import threading
from collections.abc import Awaitable
from contextlib import suppress
from typing import Any


class _SharedLoop:
    def __init__(self) -> None:
        self.reset()

    def reset(self) -> None:
        """Forgets the loop. A forked process must do that, because it has no copy of the loop's thread."""
        self._lock = threading.Lock()
        self._loop: asyncio.AbstractEventLoop | None = None
        self._thread: threading.Thread | None = None
        self._tasks: dict[concurrent.futures.Future[Any], asyncio.Task[None] | None] = {}

    def wait_for(self, pending: Awaitable[Any]) -> Any:
        """Returns the result of an awaitable, which runs with the caller's context variables."""
        outcome: concurrent.futures.Future[Any] = concurrent.futures.Future()

        async def main() -> None:
            self._tasks[outcome] = asyncio.current_task()  # the loop has only a weak reference to it
            try:
                outcome.set_result(await pending)
            except BaseException as error:  # the caller gets even SystemExit, which would otherwise stop the loop
                outcome.set_exception(error)
            finally:
                del self._tasks[outcome]

        if threading.current_thread() is self._thread:
            # An async function is using the synchronous client, and blocks the shared loop until this call returns.
            threading.Thread(target=contextvars.copy_context().run, args=(asyncio.run, main())).start()
        else:
            asyncio.run_coroutine_threadsafe(main(), self._start())
        return outcome.result()

    def finish_calls(self) -> None:
        """Waits for the functions that still run, so that the exit of the process does not interrupt a write."""
        concurrent.futures.wait(list(self._tasks))

    def _start(self) -> asyncio.AbstractEventLoop:
        with self._lock:
            if self._loop is None:
                self._loop = asyncio.new_event_loop()
                self._thread = threading.Thread(target=_run_forever, args=(self._loop,), name="psych-functions", daemon=True)
                self._thread.start()
            return self._loop


def _run_forever(loop: asyncio.AbstractEventLoop) -> None:
    asyncio.set_event_loop(loop)
    while True:
        with suppress(SystemExit, KeyboardInterrupt):  # a task that a function has left behind may raise these
            loop.run_forever()


_shared = _SharedLoop()
wait_for = _shared.wait_for
atexit.register(_shared.finish_calls)
if hasattr(os, "register_at_fork"):
    os.register_at_fork(after_in_child=_shared.reset)
