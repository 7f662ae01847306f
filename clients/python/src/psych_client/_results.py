"""Converts a function's result to the text that the model reads."""

import annotationlib
import asyncio
import dataclasses
import datetime
import decimal
import enum
import functools
import inspect
import json
import re
import typing
import uuid
from collections import abc
from typing import Any

from ._schema import classes_of, needs_pydantic

# Matches the source of a hint such as Annotated[str, Field(exclude=True)], but not that of Literal["include", "exclude"].
_HIDING_HINT = re.compile(r"\bexclude(_if)?\s*=|Serializer\s*\(")


class NotAwaited(Exception):
    """A result is or contains an awaitable, so a part of the function's work may not have happened."""


def to_text(value: Any) -> str:
    """Returns a string unchanged, and any other value as JSON."""
    return value if isinstance(value, str) else json.dumps(_to_json(value), ensure_ascii=False)


def _to_json(value: Any) -> Any:
    if value is None or isinstance(value, str | int | float):
        return value
    if isinstance(value, list | tuple):
        return [_to_json(item) for item in value]
    if isinstance(value, dict):
        converted = {_to_json(key): _to_json(item) for key, item in value.items()}
        if len(converted) < len(value):
            raise TypeError("two keys of a dict have the same text")
        return converted
    return _to_json(_simplify(value))


def _simplify(value: Any) -> Any:
    """Converts a value that JSON lacks. The values in it may need a conversion too."""
    if hasattr(value, "model_dump"):
        return value.model_dump(mode="json")
    if dataclasses.is_dataclass(value):
        if _has_pydantic_serialization(value.__class__):
            return _dump_with_pydantic(value)
        return {one.name: getattr(value, one.name) for one in dataclasses.fields(value)}
    if isinstance(value, enum.Enum):
        return value.value
    if isinstance(value, datetime.date | datetime.time):
        return value.isoformat()
    if isinstance(value, uuid.UUID | decimal.Decimal):
        return str(value)
    if isinstance(value, abc.Mapping):
        return dict(value)
    if isinstance(value, abc.Set):
        return list(value)
    if needs_pydantic(value):
        return _dump_with_pydantic(value)
    if inspect.isawaitable(value) and not (asyncio.isfuture(value) and value.done()):
        raise NotAwaited(getattr(value, "__qualname__", type(value).__name__))
    raise TypeError(f"{type(value).__name__} cannot be converted to JSON")


def _dump_with_pydantic(value: Any) -> Any:
    import pydantic  # the application has it, because the value's class uses it

    # A field of the type Any may hold a value that Pydantic does not know, such as a database row that is a Mapping.
    return pydantic.TypeAdapter(type(value)).dump_python(value, mode="json", fallback=_to_json)


@functools.lru_cache(maxsize=256)
def _has_pydantic_serialization(dataclass: Any) -> bool:
    """Reports whether a dataclass is Pydantic's own, or is a plain one that uses Pydantic to hide or mask a field."""
    if hasattr(dataclass, "__pydantic_serializer__") or hasattr(dataclass, "__get_pydantic_core_schema__"):
        return True
    attributes = [attribute for base in dataclass.__mro__ for attribute in vars(base).values()]
    defaults = [field.default for field in dataclasses.fields(dataclass)]
    hints = [_hint_of(dataclass, field) for field in dataclasses.fields(dataclass)]
    return any(map(_changes_serialization, [*attributes, *defaults, *hints]))


def _hint_of(dataclass: Any, field: dataclasses.Field[Any]) -> Any:
    """Resolves one hint on its own, because another may name a class that is imported only for type checkers."""
    annotations = {base: annotationlib.get_annotations(base, format=annotationlib.Format.FORWARDREF) for base in dataclass.__mro__}
    owner = next((base for base in dataclass.__mro__ if field.name in annotations[base]), dataclass)
    hint = annotations[owner].get(field.name, field.type)
    holder = type("Field", (), {"__annotations__": {"value": hint}, "__module__": owner.__module__})
    try:
        return typing.get_type_hints(holder, include_extras=True)["value"]
    except Exception:
        return annotationlib.ForwardRef(hint) if isinstance(hint, str) else hint


def _changes_serialization(marker: Any, aliases: tuple[typing.TypeAliasType, ...] = ()) -> bool:
    """Reports whether a default, a method or a part of a hint is Field(exclude=True) or one of Pydantic's serializers.

    aliases are those that enclose the marker, since an alias may contain itself.
    """
    if isinstance(marker, annotationlib.ForwardRef):
        if _HIDING_HINT.search(marker.__forward_arg__):
            raise TypeError(f"the hint {marker.__forward_arg__} may hide a value, but cannot be resolved")
        # In "Missing | Masked", Python has resolved Masked. It stores that here, and has only a placeholder in the text.
        resolved = getattr(marker, "__extra_names__", None) or {}
        return any(_changes_serialization(part, aliases) for part in resolved.values())
    classes = classes_of(type(marker))
    if "pydantic.fields.FieldInfo" in classes:
        return bool(marker.exclude or getattr(marker, "exclude_if", None))
    if any(name.endswith(".PydanticDescriptorProxy") for name in classes):
        return "Serializer" in type(marker.decorator_info).__name__
    if any(name.startswith("pydantic.functional_serializers.") for name in classes):
        return True
    parts = typing.get_args(marker)
    origin = typing.get_origin(marker) or marker
    if isinstance(origin, typing.TypeAliasType) and origin not in aliases:
        aliases += (origin,)
        parts += (annotationlib.call_evaluate_function(origin.evaluate_value, annotationlib.Format.FORWARDREF),)
    return any(_changes_serialization(part, aliases) for part in parts)
