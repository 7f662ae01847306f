"""Reads the signature of a callable, which may be a partial, a decorated function, a method or an object with __call__."""

import annotationlib
import functools
import inspect
import types
import typing
from collections.abc import Callable, Mapping
from typing import Any

from . import _docstring
from ._schema import Member
from ._toolcall import ToolCall


def layers_of(function: Callable[..., Any]) -> list[Any]:
    """Returns a callable and everything that it wraps, the outermost first."""
    layers: list[Any] = [function]
    while True:
        outer = layers[-1]
        inner = outer.func if isinstance(outer, functools.partial) else getattr(outer, "__wrapped__", None)
        if inner is None or any(inner is one for one in layers):
            return layers
        layers.append(inner)


class Signature:
    """What the model may know of a callable. The constructor raises TypeError if the model cannot call it."""

    def __init__(self, function: Callable[..., Any]) -> None:
        layers = layers_of(function)
        code = _code_of(layers[-1])
        if inspect.isgeneratorfunction(code) or inspect.isasyncgenfunction(code):
            raise TypeError("it is a generator; return its result instead")
        parameters = _unbound_parameters(function, layers)
        documented = _docstring.parse(_docstring_of(layers), {*parameters, *_parameters_of(layers[-1])})
        self.description = documented.description
        self.members: dict[str, Member] = {}
        self.call_parameters: list[str] = []
        for name, parameter in parameters.items():
            hint = _hint_of(parameter, getattr(inspect.unwrap(code), "__globals__", {}))
            if _is_call(hint):
                self.call_parameters.append(name)
            else:
                required = parameter.default is parameter.empty
                self.members[name] = Member(hint, required, parameter.default, documented.parameters.get(name, ""))


def _code_of(function: Any) -> Any:
    """Returns the function that has the body and the type hints of a callable."""
    if inspect.isroutine(function):
        return function
    return inspect.getattr_static(function, "__init__") if isinstance(function, type) else type(function).__call__


def _parameters_of(function: Callable[..., Any]) -> Mapping[str, inspect.Parameter]:
    """The return type, or that of a bound parameter, may be imported only for type checkers, so this leaves such names unresolved."""
    return inspect.signature(function, annotation_format=annotationlib.Format.FORWARDREF).parameters


def _unbound_parameters(function: Callable[..., Any], layers: list[Any]) -> dict[str, inspect.Parameter]:
    """Returns the parameters that no partial has bound. Python treats a bound keyword as a default that a caller may replace."""
    bound = {name for layer in layers if isinstance(layer, functools.partial) for name in layer.keywords}
    # After functools.update_wrapper on a partial, inspect would skip the partial and list the parameters that it has bound.
    outer = inspect.unwrap(function, stop=lambda layer: isinstance(layer, functools.partial) or hasattr(layer, "__signature__"))
    if isinstance(outer, functools.partial) and not inspect.ismethod(function):
        function = functools.partial(outer.func, *outer.args, **outer.keywords)
    try:
        parameters = _parameters_of(function)
    except ValueError as error:
        raise TypeError(f"its signature cannot be read ({error}); call it from a function with type hints") from error
    return {name: parameter for name, parameter in parameters.items() if name not in bound}


def _docstring_of(layers: list[Any]) -> str:
    for layer in layers:
        text = inspect.getdoc(layer)
        if text and _docstring.is_generated(text, layers[-1]):
            continue
        if text and text != inspect.getdoc(functools.partial):  # a partial has its class's docstring, and a decorator copies that
            return text
    innermost = layers[-1]
    if inspect.isroutine(innermost) or isinstance(innermost, type):
        return ""
    return inspect.cleandoc(_code_of(innermost).__doc__ or "")


def _hint_of(parameter: inspect.Parameter, namespace: dict[str, Any]) -> Any:
    if parameter.kind not in (parameter.POSITIONAL_OR_KEYWORD, parameter.KEYWORD_ONLY):
        raise TypeError(f"its parameter {parameter.name} cannot be passed by name; list each parameter, without /, *args or **kwargs")
    if parameter.annotation is parameter.empty:
        raise TypeError(f"its parameter {parameter.name} has no type hint; add one, or bind it with functools.partial")
    # Resolve each hint on its own, because the return type may be imported only for type checkers.
    holder = type("Parameter", (), {"__annotations__": {"value": parameter.annotation}})
    hint = typing.get_type_hints(holder, namespace, {}, include_extras=True)["value"]
    _reject_unresolved_notes(hint)
    return hint


def _reject_unresolved_notes(hint: Any) -> None:
    """get_type_hints does not resolve the notes of Annotated. An unresolved one may be a constraint, which would then have no effect."""
    for note in getattr(hint, "__metadata__", ()):
        if isinstance(note, annotationlib.ForwardRef):
            raise TypeError(f"{note.__forward_arg__} cannot be resolved; import its names at run time")
    for part in typing.get_args(hint):
        _reject_unresolved_notes(part)


def _is_call(hint: Any) -> bool:
    if isinstance(hint, typing.TypeAliasType):
        return _is_call(hint.__value__)
    origin = typing.get_origin(hint)
    if origin is typing.Annotated:
        return _is_call(typing.get_args(hint)[0])
    if origin is typing.Union:
        return all(one is types.NoneType or _is_call(one) for one in typing.get_args(hint))
    return hint is ToolCall
