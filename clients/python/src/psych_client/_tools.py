"""An application's functions as tools: their definitions, and the outcomes of their calls."""

import functools
import inspect
import json
import logging
import re
import sys
import typing
from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import Any, Literal, NamedTuple, overload

from . import types
from ._errors import PsychError
from ._results import NotAwaited, to_text
from ._schema import Builder, Mismatch
from ._signature import Signature, layers_of
from ._toolcall import ToolCall
from ._uncertain import is_uncertain

type Tools = Iterable[Callable[..., Any]]

log = logging.getLogger("psych_client")

# The server accepts a request of 1 MiB, which also holds the IDs.
_MAX_RESULT_BYTES = 1_000_000


class ToolError(PsychError):
    """Raise or return it in a function to report a failure whose text the model may read."""

    def __init__(self, *args: object, **kwargs: object) -> None:
        super().__init__(*args, **kwargs)
        # Python sets the context only in a raise statement. An error that is returned from "except httpx.ReadTimeout"
        # needs it too, because the timeout makes a write's outcome unknown.
        self.__context__ = sys.exception()


@dataclass(frozen=True)
class _Options:
    name: str | None = None
    description: str | None = None
    read_only: bool = False
    lease: int = 30


class Tool[**P, R]:
    """A function with the options that the decorator tool has given it. It can still be called directly."""

    def __init__(self, function: Callable[P, R], options: dict[str, Any]) -> None:
        if not callable(function) and not isinstance(function, classmethod):
            raise TypeError(f"tool needs a function, not {function!r:.80}; pass options by name, as in tool(name=...)")
        functools.update_wrapper(self, function, updated=())
        self._function: Callable[P, R] = function
        self._options: dict[str, Any] = options

    def __call__(self, *args: P.args, **kwargs: P.kwargs) -> R:
        return self._function(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Tool[..., R]:
        if isinstance(self._function, functools.partial) or not hasattr(self._function, "__get__"):
            return self
        return Tool(self._function.__get__(instance, owner), self._options)


@overload
def tool[**P, R](
    function: Callable[P, R], /, *, name: str = ..., description: str = ..., read_only: bool = ..., lease: int = ...
) -> Tool[P, R]: ...
@overload
def tool[**P, R](
    *, name: str = ..., description: str = ..., read_only: bool = ..., lease: int = ...
) -> Callable[[Callable[P, R]], Tool[P, R]]: ...
def tool(function: Any = None, /, **options: Any) -> Any:
    """Makes a tool of a plain or async function, whose name, docstring and type hints describe it to the model.

    A tool is a write unless read_only is set. lease is the time, in seconds, after which a process that has stopped
    renewing its claim on a call counts as dead.
    """
    checked = _Options(**options)
    if not isinstance(checked.lease, int) or not 1 <= checked.lease <= 3600:
        raise ValueError("lease must be a whole number of seconds from 1 to 3600")
    if checked.read_only not in (True, False, None):
        raise TypeError(f"read_only must be True or False, not {checked.read_only!r}")
    if function is None:
        return lambda decorated: Tool(decorated, options)
    return Tool(function, options)


def _options_of(layers: list[Any]) -> _Options:
    """Returns the options of a callable that may wrap a Tool, as a partial does. An outer option replaces an inner one."""
    options: dict[str, Any] = {}
    for layer in reversed(layers):
        if isinstance(layer, Tool):
            options |= layer._options
    return _Options(**options)


class Outcome(NamedTuple):
    """omitted is set if the function's result could not be sent. The Run then gets a warning."""

    outcome: Literal["ok", "error", "unknown"]
    text: str
    omitted: bool = False


class Function:
    """A tool whose type hints have been resolved."""

    def __init__(self, given: Callable[..., Any]) -> None:
        layers = layers_of(given)
        options = _options_of(layers)
        self.callable: Callable[..., Any] = given._function if isinstance(given, Tool) else given
        self.name: str = options.name or next((layer.__name__ for layer in layers if hasattr(layer, "__name__")), "")
        self.read_only = options.read_only
        self.lease = options.lease
        if not re.fullmatch(r"[A-Za-z0-9_-]{1,56}", self.name):
            raise ValueError(f"the tool name {self.name!r} needs 1 to 56 letters, digits, hyphens or underscores; use tool(name=...)")
        builder = Builder()
        try:
            signature = Signature(self.callable)
            self._shape = builder.object(signature.members, dict)
        except (TypeError, NameError) as error:
            raise TypeError(f"the tool {self.name} has no schema: {error}") from error
        self._call_parameters = signature.call_parameters
        self.definition: types.FunctionTool = {
            "name": self.name,
            "description": options.description or signature.description,
            "input_schema": self._shape.schema | ({"$defs": builder.definitions} if builder.definitions else {}),
            "read_only": self.read_only,
        }

    def bind(self, arguments: Any, call: ToolCall) -> Callable[[], Any]:
        """Returns the function with its arguments."""
        try:
            converted = self._shape.convert(arguments)
        except Mismatch as problem:
            raise ToolError(f"invalid arguments: {problem}") from None
        return functools.partial(self.callable, **converted, **dict.fromkeys(self._call_parameters, call))

    def returned(self, value: Any) -> Outcome:
        """Returns the outcome of a call that has returned. A write has then taken effect, even if its result cannot be sent."""
        if inspect.isasyncgen(value) or (inspect.isgenerator(value) and value.gi_code.co_name != "<genexpr>"):
            log.error("The tool %s returned a generator, whose body has not run; return its result instead", self.name)
            return Outcome("error" if self.read_only else "unknown", "The function returned a generator, which was not run.")
        try:
            text = _encodable(to_text(value))
            if len(json.dumps(text, ensure_ascii=False).encode()) <= _MAX_RESULT_BYTES:
                return Outcome("ok", text)
            problem = f"exceeds {_MAX_RESULT_BYTES} bytes"
            log.error("The result of the tool %s %s", self.name, problem)
        except NotAwaited as error:
            log.error("The tool %s returned %s without awaiting it; add await", self.name, error)
            return Outcome("error" if self.read_only else "unknown", "The function returned an operation that it did not await.")
        except Exception:
            problem = "cannot be converted to JSON"
            log.exception("The result of the tool %s %s", self.name, problem)
        text = f"The function has completed, but its result is omitted because it {problem}."
        return Outcome("error" if self.read_only else "ok", text, omitted=True)

    def raised(self, error: BaseException, call: ToolCall, earlier: BaseException | None) -> Outcome:
        """Logs an exception and returns the outcome. Only a ToolError's text is sent, because any other may hold secrets.

        earlier is the exception that the application was handling when the call started, if any.
        """
        level = logging.WARNING if isinstance(error, ToolError) else logging.ERROR
        log.log(level, "The tool %s failed in call %s", self.name, call.idempotency_key, exc_info=error)
        text = _encodable(str(error))[:100_000] if isinstance(error, ToolError) else type(error).__name__
        # "raise ToolError(...) from None" is how a function says that it knows the outcome.
        is_certain = isinstance(error, ToolError) and error.__suppress_context__ and error.__cause__ is None
        may_have_acted = not self.read_only and not is_certain and is_uncertain(error, earlier)
        return Outcome("unknown" if may_have_acted else "error", text)


def _encodable(text: str) -> str:
    """Escapes lone surrogates, such as those of an undecodable file name."""
    return text.encode(errors="backslashreplace").decode()


class Functions:
    """The tools of one Run."""

    def __init__(self, tools: Tools = ()) -> None:
        self._by_name: dict[str, Function] = {}
        for function in map(Function, tools):
            if self._by_name.setdefault("client__" + function.name, function) is not function:
                raise ValueError(f"two tools have the name {function.name}")

    def __bool__(self) -> bool:
        return bool(self._by_name)

    def fields(self) -> dict[str, list[types.FunctionTool]]:
        """Returns what to add to the body of a message."""
        return {"tools": [function.definition for function in self._by_name.values()]} if self else {}

    def find(self, wait: typing.Mapping[str, Any]) -> Function | None:
        """Returns the function whose result a Run waits for, or None."""
        function = self._by_name.get(wait["name"]) if wait.get("kind") == "client_tool" else None
        if function and not function.read_only and wait.get("class") == "read-only":
            raise PsychError(f"the Run was started with {function.name} as read-only and may repeat its calls, but here it is a write")
        return function
