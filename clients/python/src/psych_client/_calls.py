"""Executes the calls that a Run waits for: it claims each, renews the lease while the function runs, and returns the result."""

import asyncio
import inspect
import json
import math
import sys
import threading
import time
import uuid
from collections import deque
from collections.abc import Awaitable, Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from itertools import takewhile
from typing import TYPE_CHECKING, Any, Literal

import httpx

from . import _loop, types
from ._errors import ConflictError, NotFoundError, PsychError, error_of
from ._postponed import PostponedCancellation, Work
from ._schema import Number
from ._toolcall import ToolCall
from ._tools import Function, Functions, Outcome, ToolError, log
from ._wire import FINISHED, expand

if TYPE_CHECKING:
    from ._async import AsyncClient
    from ._sync import Client

# The seconds between two attempts to claim a call that another process holds.
_POLL = 1.0
# The seconds for which a process that is being interrupted tries to report that, or to complete a claim.
# If it fails, the lease expires.
_LAST_REPORT = 5.0
# The longest time in seconds between two checks whether the Run still waits for a call.
_CHECK = 2.0

_CLAIM = "/v1/runs/{run}/claim"
# The codes with which the server rejects a claim on a call that the Run does not expect from this claimant.
_TAKEN = ("not_claimant", "not_waiting", "wait_expired")


class _Claim:
    """One attempt to execute a call."""

    def __init__(self, run: types.Run, call_id: str, function: Function) -> None:
        self.call = ToolCall(run["run_id"], call_id, run["scope"]["tenant"], run["scope"]["principal"])
        self.function = function
        self.path = {"run": run["run_id"]}
        self.request: types.ClaimCallRequest = {"call_id": call_id, "claimant": str(uuid.uuid4()), "lease_seconds": function.lease}
        checks_per_renewal = math.ceil(function.lease / 3 / _CHECK)
        self._interval = function.lease / 3 / checks_per_renewal
        self.delay = self._interval  # the seconds until the next renewal or check
        self._renew_at = time.monotonic() + function.lease / 3
        self._earlier = sys.exception()
        self._has_result = False
        self._interrupt: Callable[[], object] | None = None

    async def interruptible(self, pending: Awaitable[Any]) -> Any:
        """Awaits the function. A cancellation of the call interrupts it only if it is read-only."""
        if not self.function.read_only:
            return await pending
        task = asyncio.ensure_future(pending)
        self._interrupt = lambda: task.get_loop().call_soon_threadsafe(task.cancel)
        if self.call.cancelled:
            task.cancel()
        return await task

    def _cancel(self) -> None:
        if self._has_result:
            return  # the claim was rejected because of this process's own result
        self.call._cancel()
        if self._interrupt:
            with suppress(RuntimeError):  # the function has returned, and its loop is closed
                self._interrupt()

    def returned(self, value: Any) -> Outcome:
        return self.raised(value) if isinstance(value, ToolError) else self.function.returned(value)

    def raised(self, error: BaseException) -> Outcome:
        if self.call.cancelled and self.function.read_only and isinstance(error, asyncio.CancelledError):
            return Outcome("error", "The call was cancelled.")
        return self.function.raised(error, self.call, self._earlier)

    def result(self, outcome: Outcome) -> types.ReturnResultRequest:
        self._has_result = True
        result: types.ReturnResultRequest = {
            "call_id": self.call.call_id,
            "claimant": self.request["claimant"],
            "outcome": outcome.outcome,
            "text": outcome.text,
        }
        if outcome.omitted:
            result["omitted"] = True
        return result

    def is_wanted(self) -> bool:
        """Reports whether to send the result. After a cancellation, the Run still records what a write has done."""
        return not (self.call.cancelled and self.function.read_only)

    @contextmanager
    def renewed_by_thread(self, renew: Callable[[types.ClaimCallRequest], object]) -> Iterator[None]:
        done = threading.Event()

        def loop() -> None:
            while not done.wait(self.delay) and not self.call.cancelled:
                with self.renewing() as request:
                    renew(request)

        threading.Thread(target=loop, name="psych-lease", daemon=True).start()
        try:
            yield
        finally:
            done.set()

    @contextmanager
    def renewing(self) -> Iterator[types.ClaimCallRequest]:
        """Yields the next claim to send while the function runs. The server rejects it once the Run is cancelled.

        Each renewal adds a record to the Run. So between two renewals, the claim is for a lease that is too short to
        extend the current one, and only checks that the Run still waits.
        """
        now = time.monotonic()
        is_due = now + self._interval / 2 >= self._renew_at
        self.delay = self._interval
        try:
            yield self.request if is_due else {**self.request, "lease_seconds": 1}
            if is_due:
                self._renew_at = now + self.function.lease / 3
            elif time.monotonic() > self._renew_at:  # the check took long, as when the server restarted
                self.delay = 0
        except (PsychError, httpx.HTTPError) as error:
            if (isinstance(error, NotFoundError) and error.code) or (isinstance(error, ConflictError) and error.code in _TAKEN):
                self._cancel()
            else:
                log.warning("Could not renew the claim on call %s: %s", self.call.idempotency_key, error)

    @contextmanager
    def returning(self) -> Iterator[None]:
        try:
            yield
        except ConflictError as error:
            log.warning("The Run no longer accepts the result of call %s: %s", self.call.idempotency_key, error)


def _claims(run: types.Run, functions: Functions) -> list[_Claim]:
    waits = [] if run["status"] in (*FINISHED, "cancelling") else run["waits"]
    found = [(wait, functions.find(wait)) for wait in waits]
    return [_Claim(run, wait["call_id"], function) for wait, function in found if function]


def _must_wait(error: ConflictError) -> bool:
    """Reports whether a claim was rejected because that call or an earlier one is running.

    It returns False if the Run no longer waits for the call, and raises any other error.
    """
    if error.code not in _TAKEN:
        raise error
    return error.code == "not_claimant"


def _pass_over(pending: deque[_Claim]) -> None:
    """Handles a first call that another process holds, or that must wait. It leaves only the calls that may overlap with that one.

    Those are the reads that directly follow a read. A later write has to wait until the Run has been read again.
    """
    reads = list(takewhile(lambda claim: claim.function.read_only, pending))
    pending.clear()
    pending.extend(reads[1:])


def _lease_of(response: httpx.Response) -> types.Lease:
    lease: types.Lease = json.loads(response.content, parse_float=Number)
    return lease


class Executor:
    """Executes calls one after another, in the caller's thread."""

    def __init__(self, client: Client, functions: Functions) -> None:
        self._client = client
        self._functions = functions

    def execute(self, run: types.Run) -> bool:
        """Returns False if the Run waits for none of the functions. Otherwise the caller must read it again."""
        pending = deque(_claims(run, self._functions))
        if not pending:
            return False
        has_executed = False
        while pending:
            claim = pending[0]
            try:
                lease = _lease_of(self._client._send("POST", _CLAIM, path=claim.path, body=claim.request))
            except ConflictError as error:
                if _must_wait(error):
                    _pass_over(pending)
                    continue
            else:
                self._execute(claim, lease)
                has_executed = True
            pending.popleft()
        if not has_executed:
            time.sleep(_POLL)
        return True

    def _execute(self, claim: _Claim, lease: types.Lease) -> None:
        api = self._client.api
        with claim.renewed_by_thread(lambda request: api.claim_call(claim.call.run_id, request)):
            try:
                value = claim.function.bind(lease["arguments"], claim.call)()
                if inspect.isawaitable(value):
                    value = _loop.wait_for(claim.interruptible(value))
                outcome = claim.returned(value)
            except (Exception, asyncio.CancelledError) as error:
                outcome = claim.raised(error)
            except BaseException as error:
                self._report_interruption(claim, error)
                raise
            if claim.is_wanted():
                with claim.returning():
                    self._client.api.return_result(claim.call.run_id, claim.result(outcome))

    def _report_interruption(self, claim: _Claim, error: BaseException) -> None:
        if claim.function.read_only:
            return  # another process can claim it once the lease has expired
        result = claim.result(Outcome("unknown", type(error).__name__))

        def report() -> None:
            with suppress(PsychError):
                self._client.api.return_result(claim.call.run_id, result)

        thread = threading.Thread(target=report, daemon=True)
        thread.start()
        thread.join(_LAST_REPORT)


class AsyncExecutor:
    """Executes calls in order, and concurrently those that the server lets overlap. A plain function runs in a thread."""

    def __init__(self, client: AsyncClient, functions: Functions) -> None:
        self._client = client
        self._functions = functions
        self._is_ordered = False  # the server has made a call wait, so a claim beside a write would be in vain

    async def execute(self, run: types.Run) -> bool:
        """Returns False if the Run waits for none of the functions. Otherwise the caller must read it again.

        If the caller is cancelled, as when a browser disconnects, each claimed write still finishes and returns its result.
        Only then is the cancellation raised.
        """
        pending = deque(_claims(run, self._functions))
        if not pending:
            return False
        has_executed = False
        while pending and await self._execute_next(run, pending):
            has_executed = True
        if not has_executed:
            await asyncio.sleep(_POLL)
        return True

    async def _execute_next(self, run: types.Run, pending: deque[_Claim]) -> bool:
        """Takes calls from pending until one must wait, and executes them concurrently. Returns False if it could claim none."""
        cancellation = PostponedCancellation()
        held: list[tuple[_Claim, types.Lease]] = []
        results: list[Any] = []
        with ExitStack() as renewals:
            # A function may block the event loop, so none starts before every lease is being renewed.
            while pending and not cancellation.error:
                claim = pending[0]
                if held and self._is_ordered and not (held[-1][0].function.read_only and claim.function.read_only):
                    break
                # The server may have recorded a claim whose response is in flight. Abandoning that of a write would make its
                # outcome unknown.
                [lease] = await cancellation.gather([Work(self._claim(claim, renewals), 0 if claim.function.read_only else _LAST_REPORT)])
                if isinstance(lease, BaseException):
                    results.append(lease)
                    break
                if lease == "wait":
                    self._is_ordered = True
                    if claim.function.read_only and all(other.function.read_only for other, _ in held):
                        _pass_over(pending)
                        continue
                    break
                pending.popleft()
                if lease != "skip":
                    held.append((claim, lease))
            work = [Work(self._execute(claim, lease), 0 if claim.function.read_only else None) for claim, lease in held]
            results += await cancellation.gather(work)
        errors = [error for error in results if isinstance(error, BaseException)]
        if cancellation.error:
            for error in errors:
                if isinstance(error, Exception):
                    log.error("Could not complete a call of run %s after its caller was cancelled", run["run_id"], exc_info=error)
            raise cancellation.error
        if errors:
            raise errors[0]
        return bool(held)

    async def _claim(self, claim: _Claim, renewals: ExitStack) -> types.Lease | Literal["wait", "skip"]:
        try:
            lease = _lease_of(await self._client._send("POST", _CLAIM, path=claim.path, body=claim.request))
        except ConflictError as error:
            return "wait" if _must_wait(error) else "skip"
        renewals.enter_context(self._renewed(claim))
        return lease

    async def _execute(self, claim: _Claim, lease: types.Lease) -> None:
        outcome = await self._call(claim, lease["arguments"])
        if claim.is_wanted():
            with claim.returning():
                await self._client.api.return_result(claim.call.run_id, claim.result(outcome))

    async def _call(self, claim: _Claim, arguments: Any) -> Outcome:
        function = claim.function
        try:
            bound = function.bind(arguments, claim.call)
            is_async = inspect.iscoroutinefunction(function.callable)
            value = bound() if is_async else await claim.interruptible(asyncio.to_thread(bound))
            return claim.returned(await claim.interruptible(value) if inspect.isawaitable(value) else value)
        except Exception as error:
            return claim.raised(error)
        except asyncio.CancelledError as error:
            task = asyncio.current_task()
            if task and not task.cancelling():  # only something inside the function was cancelled
                return claim.raised(error)
            if not function.read_only:  # a write's own task is cancelled only with all tasks, as when asyncio.run exits
                report = self._client.api.return_result(claim.call.run_id, claim.result(claim.raised(error)))
                with suppress(PsychError, TimeoutError):
                    await asyncio.wait_for(report, _LAST_REPORT)
            raise

    @contextmanager
    def _renewed(self, claim: _Claim) -> Iterator[None]:
        """Renews a lease from a thread, because an async function may block the event loop, as with time.sleep.

        That thread cannot use an httpx.AsyncClient that the application has supplied, and must not bypass its settings.
        With such a client, a task renews the lease instead.
        """
        client = self._client
        if client._owns_http:
            url = client._url + expand(_CLAIM, claim.path)

            def renew(request: types.ClaimCallRequest) -> None:
                response = httpx.post(url, headers=client._headers, json=request, timeout=claim.function.lease)
                if not response.is_success:
                    raise error_of(response)

            with claim.renewed_by_thread(renew):
                yield
            return

        async def loop() -> None:
            while not claim.call.cancelled:
                await asyncio.sleep(claim.delay)
                with claim.renewing() as request:
                    await client.api.claim_call(claim.call.run_id, request)

        task = asyncio.create_task(loop())
        try:
            yield
        finally:
            task.cancel()
