# The part of the interpreter that tells the host what a program waits for. See program.py.

import asyncio
import threading

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from program import Calls, Loop, send

OWN_DESCRIPTORS = 2  # the loop always watches the host's descriptor, and the one with which threads wake it


class WatchedLoop(Loop):
    """The program's event loop. It notices failed tasks, reports when the program is idle, and can stop its timers."""

    _ready: "Any"
    _scheduled: "Any"
    _selector: "Any"
    _stopping: bool

    def __init__(self) -> None:
        self.stopped_at: float | None = None
        self.task_failed = False
        self.watched: Calls | None = None  # None if the host wants no reports
        self.reported: tuple[int, int] | None = None  # the numbers of calls and answers at the latest report
        super().__init__()

    def stop_timers(self) -> None:
        self.stopped_at = self.time()

    def time(self) -> float:
        return super().time() if self.stopped_at is None else self.stopped_at

    def create_task(self, coro: "Any", **options: "Any") -> "asyncio.Task[Any]":
        task = super().create_task(coro, **options)
        task.add_done_callback(self.note_failure)
        return task

    def note_failure(self, task: "Any") -> None:
        # Calling task.exception() would suppress asyncio's message about an exception that the program never retrieved.
        if isinstance(task._exception, Exception):
            self.task_failed = True

    def _run_once(self) -> None:
        if self.watched and self.is_idle():
            calls = self.watched.count
            answers = calls - len(self.watched.open)
            if self.reported != (calls, answers):
                self.reported = (calls, answers)
                send(b'{"idle":%d}\n' % answers)
        super()._run_once()  # type: ignore[misc]

    def is_idle(self) -> bool:
        """Report whether only an answer can make the program continue. A held program does not wait for its threads."""
        if self.stopped_at is None:
            has_timers = any(not timer.cancelled() for timer in self._scheduled)
            if has_timers or threading.active_count() > 1 or len(self._selector.get_map()) > OWN_DESCRIPTORS:
                return False
        return not self._ready and not self._stopping
