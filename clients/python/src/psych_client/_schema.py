"""Derives a JSON Schema from a type hint, and converts JSON values to that type."""

import dataclasses
import datetime
import decimal
import enum
import inspect
import json
import math
import re
import types
import typing
import uuid
from collections import abc
from collections.abc import Callable, Mapping
from typing import Any, NamedTuple, Self

from . import _docstring
from ._toolcall import ToolCall

type Schema = dict[str, Any]


class Mismatch(Exception):
    """A value does not have its type. The message is about the model's arguments, so the model may read it."""


class Shape(NamedTuple):
    """The schema of a type, and the function that converts a JSON value to that type or raises Mismatch."""

    schema: Schema
    convert: Callable[[Any], Any]


class Member(NamedTuple):
    """A parameter or a field."""

    hint: Any
    required: bool
    default: Any = inspect.Parameter.empty
    description: str = ""


class _Property(NamedTuple):
    """A member as the model sees it. fill returns the value for an omitted member, if Python's own default is not that."""

    key: str
    shape: Shape
    required: bool
    fill: Callable[[], Any] | None = None


class Number(float):
    """A JSON number with a fraction or an exponent. It keeps its text, because a float has only 17 digits."""

    text: str

    def __new__(cls, text: str) -> Self:
        number = super().__new__(cls, text)
        number.text = text
        return number


def _time(text: str) -> datetime.time:
    if "." in text and text.count(":") < 2:  # Python would read 19.30 as 0.3 seconds after 19:00
        raise ValueError(text)
    return datetime.time.fromisoformat(text)


_SCALARS: dict[Any, str] = {str: "string", bool: "boolean", int: "integer", float: "number", types.NoneType: "null"}
_STRINGS: dict[Any, Shape] = {
    datetime.datetime: Shape({"format": "date-time"}, datetime.datetime.fromisoformat),
    datetime.date: Shape({"format": "date"}, datetime.date.fromisoformat),
    datetime.time: Shape({"format": "time"}, _time),
    uuid.UUID: Shape({"format": "uuid"}, uuid.UUID),
}
_COLLECTIONS: dict[Any, type] = {list: list, set: set, frozenset: frozenset, tuple: tuple, abc.Sequence: list, abc.Iterable: list}

_MAPPINGS: dict[Any, type] = {dict: dict, frozendict: frozendict, abc.Mapping: dict}
# The qualifiers of a TypedDict's keys. They do not affect a value.
_QUALIFIERS = (typing.Required, typing.NotRequired, typing.ReadOnly)

_DECIMAL = r"^[+-]?([0-9]+\.?[0-9]*|\.[0-9]+)([eE][+-]?[0-9]{1,3})?$"

# Other frameworks use these classes to supply a parameter themselves. Here, the model would choose its value.
_INJECTED = re.compile(r"Depends|_?Dependency|_Depends|Security|Provide|FromDishka|_FromComponent|Inject(ed\w*)?")
# These have a default or constraints that only another library would apply.
_FOREIGN = {"dataclasses.Field", "msgspec.Meta", "pydantic.v1.fields.FieldInfo", "typer.models.ParameterInfo", "attr._make._CountingAttr"}
# Pydantic would enforce these keys in the metadata of a dataclass's field.
_CONSTRAINTS = {"gt", "ge", "lt", "le", "multiple_of", "min_length", "max_length", "pattern"}

_HIDDEN_CALL = "a ToolCall must be a parameter of its own, as in call: ToolCall, because the model would supply it anywhere else"


def _exact(value: float) -> decimal.Decimal:
    if not math.isfinite(value):
        raise Mismatch("a number is too large")
    return decimal.Decimal(value.text if isinstance(value, Number) else repr(value))


def _expect(value: Any, kind: type) -> Any:
    if kind is int and isinstance(value, float) and _exact(value) == int(_exact(value)):
        return int(_exact(value))
    if kind is float and isinstance(value, float):
        return float(_exact(value))
    if kind is float and type(value) is int:
        return value
    if type(value) is not kind:
        raise Mismatch(f"{value!r:.80} is not of type {kind.__name__}")
    return value


def _decimal(value: Any) -> decimal.Decimal:
    if isinstance(value, float):
        return _exact(value)
    if type(value) is int or (isinstance(value, str) and re.search(_DECIMAL, value)):
        return decimal.Decimal(value)
    raise Mismatch(f"{value!r:.80} is not a decimal number")


def _describe(shape: Shape, *texts: str) -> Shape:
    """Adds to the description of a shape."""
    distinct = dict.fromkeys(text for text in (shape.schema.get("description"), *texts) if text)
    return Shape(shape.schema | {"description": " ".join(distinct)}, shape.convert) if distinct else shape


def _show_default(shape: Shape, default: Any) -> Shape:
    """Adds a default that is a boolean, a number or an enum's member to a schema. Any other may hold a secret, as a string may."""
    value = default.value if isinstance(default, enum.Enum) else default
    if isinstance(value, decimal.Decimal) and value.is_finite() and decimal.Decimal(repr(float(value))) == value:
        value = float(value)
    is_number = isinstance(value, int) or (isinstance(value, float) and math.isfinite(value))
    is_named = isinstance(default, enum.Enum) and isinstance(value, str)
    return Shape(shape.schema | {"default": value}, shape.convert) if is_number or is_named else shape


def classes_of(value: Any) -> list[str]:
    """Returns the qualified names of a class or of a value's class, and of its bases. It needs no import of their library."""
    return [f"{base.__module__}.{base.__name__}" for base in (value if isinstance(value, type) else type(value)).__mro__]


def _is_field(value: Any) -> bool:
    return "pydantic.fields.FieldInfo" in classes_of(value)


def needs_pydantic(value: Any) -> bool:
    """Reports whether only Pydantic can apply a type or a note, such as HttpUrl or Field(gt=0)."""
    if hasattr(value, "__get_pydantic_core_schema__") or hasattr(value, "__pydantic_validator__"):
        return True
    return any(name.startswith(("pydantic", "annotated_types")) for name in classes_of(value))


def _reject_foreign(marker: Any) -> None:
    """Raises TypeError for a default or a note that has its meaning only in another library."""
    if isinstance(marker, enum.Enum):
        return
    for name in classes_of(marker):
        if _INJECTED.fullmatch(name.rpartition(".")[2]):
            raise TypeError(f"{name} has no effect here, so the model would choose the value; bind it with functools.partial instead")
        if name in _FOREIGN:
            raise TypeError(f"{name} has no effect here; use a plain default, or Field of Pydantic 2")


def _is_instance(value: Any, hint: Any) -> bool:
    """Reports whether a hint names the class of a value. Such a default is no marker, even if its class is called Security."""
    if typing.get_origin(hint) is typing.Union:
        return any(_is_instance(value, one) for one in typing.get_args(hint))
    if typing.get_origin(hint) is typing.Annotated:
        return _is_instance(value, typing.get_args(hint)[0])
    return hint is not object and hint in type(value).__mro__


def _split_qualifiers(hint: Any) -> tuple[Any, set[Any]]:
    """Returns a hint without its qualifiers, and those. They may wrap each other and Annotated in any order."""
    origin = typing.get_origin(hint)
    if origin is not typing.Annotated and origin not in _QUALIFIERS:
        return hint, set()
    wrapped, *notes = typing.get_args(hint)
    plain, qualifiers = _split_qualifiers(wrapped)
    if origin is typing.Annotated:
        return typing.Annotated[(plain, *notes)], qualifiers
    return plain, qualifiers | {origin}


def _notes_of(hint: Any) -> tuple[Any, ...]:
    return typing.get_args(hint)[1:] if typing.get_origin(hint) is typing.Annotated else ()


def _texts_of(notes: tuple[Any, ...]) -> list[str]:
    """Returns the descriptions among the notes of Annotated, which are strings or instances of typing_extensions.Doc."""
    texts = [getattr(note, "documentation", note) for note in notes]
    return [text for text in texts if isinstance(text, str)]


def _choice(choices: abc.Iterable[Any]) -> Shape:
    pairs = [(choice.value if isinstance(choice, enum.Enum) else choice, choice) for choice in choices]

    def convert(value: Any) -> Any:
        for encoded, choice in pairs:
            if encoded == value and isinstance(encoded, bool) == isinstance(value, bool):
                return choice
        raise Mismatch(f"{value!r:.80} is not one of the allowed values")

    schema: Schema = {"enum": [encoded for encoded, _ in pairs]}
    kinds = {_SCALARS.get(type(encoded)) for encoded, _ in pairs}
    if any(not isinstance(encoded, str | int | float | list | dict | None) for encoded, _ in pairs):
        raise TypeError(f"JSON cannot express the values {schema['enum']!r:.80}; use strings or numbers")
    if len(kinds) == 1 and None not in kinds:
        schema = {"type": kinds.pop()} | schema
    return Shape(schema, convert)


def _string(shape: Shape) -> Shape:
    def convert(value: Any) -> Any:
        try:
            return shape.convert(_expect(value, str))
        except (ValueError, ArithmeticError):
            raise Mismatch(f"{value!r:.80} does not match {json.dumps(shape.schema)}") from None

    return Shape({"type": "string"} | shape.schema, convert)


def _union(hints: tuple[Any, ...], options: list[Shape]) -> Shape:
    """A value gets the first type that accepts it. A datetime, which also accepts a date, and a Decimal are tried last."""
    overlaps = {datetime.datetime: datetime.date in hints, decimal.Decimal: int in hints or float in hints}
    pairs = sorted(zip(hints, options, strict=True), key=lambda pair: isinstance(pair[0], type) and overlaps.get(pair[0], False))

    def convert(value: Any) -> Any:
        problems = []
        for _, option in pairs:
            try:
                return option.convert(value)
            except Mismatch as problem:
                problems.append(str(problem))
        raise Mismatch("; ".join(problems))

    return Shape({"anyOf": [option.schema for option in options]}, convert)


def _tuple(items: list[Shape]) -> Shape:
    def convert(value: Any) -> Any:
        if len(_expect(value, list)) != len(items):
            raise Mismatch(f"{value!r:.80} does not have {len(items)} items")
        return tuple(item.convert(one) for item, one in zip(items, value, strict=True))

    schema = {"type": "array", "prefixItems": [item.schema for item in items], "minItems": len(items), "maxItems": len(items)}
    return Shape(schema, convert)


class Builder:
    """Builds the shapes of one function's parameters. definitions becomes the "$defs" of its schema."""

    def __init__(self) -> None:
        self.definitions: Schema = {}
        self._finished: dict[Any, Shape] = {}
        self._references: dict[Any, str] = {}
        self._unfinished: set[Any] = set()

    def shape(self, hint: Any) -> Shape:
        """Raises TypeError for a type that JSON cannot express."""
        hint = types.NoneType if hint is None else hint
        origin = typing.get_origin(hint) or hint
        arguments = typing.get_args(hint)
        if hint is Any or hint is object:
            return Shape({}, lambda value: json.loads(json.dumps(value)))  # each Number becomes a float
        if isinstance(origin, type) and issubclass(origin, ToolCall):
            raise TypeError(_HIDDEN_CALL)
        if origin is typing.Annotated:
            return self._annotated(arguments[0], arguments[1:])
        if origin is typing.Literal:
            return _choice(arguments)
        if origin is typing.Union:
            hints = tuple(one for one in arguments if not isinstance(one, sentinel))  # a sentinel stands for an omitted value
            if hints:
                return _union(hints, [self.shape(one) for one in hints]) if len(hints) > 1 else self.shape(hints[0])
        if origin in _SCALARS:
            return Shape({"type": _SCALARS[origin]}, lambda value: _expect(value, origin))
        if origin is decimal.Decimal:
            return Shape({"anyOf": [{"type": "number"}, {"type": "string", "pattern": _DECIMAL}]}, _decimal)
        if origin in _STRINGS:
            return _string(_STRINGS[origin])
        if origin is tuple and arguments and arguments[-1] is not ...:
            return _tuple([self.shape(one) for one in arguments])
        if origin in _COLLECTIONS:
            item = self.shape(arguments[0] if arguments else Any)
            collection = _COLLECTIONS[origin]
            return Shape({"type": "array", "items": item.schema}, lambda value: collection(map(item.convert, _expect(value, list))))
        if origin in _MAPPINGS:
            return self._mapping(_MAPPINGS[origin], *(arguments or (str, Any)))
        if isinstance(hint, typing.NewType):
            return self.shape(hint.__supertype__)
        if isinstance(hint, typing.TypeAliasType):
            return self._named(hint, lambda: self.shape(hint.__value__))
        if isinstance(hint, enum.EnumType):
            return _choice(hint)
        if needs_pydantic(origin) or hasattr(hint, "__pydantic_config__"):
            return self._pydantic(hint)
        if dataclasses.is_dataclass(hint) or hasattr(hint, "__required_keys__"):
            return self._named(hint, lambda: self._class(hint))
        raise TypeError(f"{hint!r} has no JSON Schema; use a basic type, an enum, a dataclass, a TypedDict or a Pydantic model")

    def object(self, members: Mapping[str, Member], build: Callable[..., Any], extra: Shape | None = None) -> Shape:
        """Returns the shape of an object, whose converted members are passed to build by name. extra is that of any other member."""
        properties = {name: self._property(name, member) for name, member in members.items()}
        names = {one.key: name for name, one in properties.items()}
        if len(names) < len(properties):
            raise TypeError("two parameters or fields have the same alias; rename one")
        required = [one.key for one in properties.values() if one.required]

        def convert(value: Any) -> Any:
            unknown = _expect(value, dict).keys() - names.keys()
            if extra:
                unknown &= properties.keys()  # a member that has an alias, which must not be set under its own name
            missing = required - value.keys()
            if unknown or missing:
                raise Mismatch(f"unknown fields: {sorted(unknown)}; missing fields: {sorted(missing)}")
            given = {}
            for key, one in value.items():
                shape = extra if extra and key not in names else properties[names[key]].shape
                try:
                    given[names.get(key, key)] = shape.convert(one)
                except Mismatch as problem:
                    raise Mismatch(f"{key}: {problem}") from None
            defaults = {name: one.fill() for name, one in properties.items() if one.fill and name not in given}
            return build(**given, **defaults)

        schemas = {one.key: one.shape.schema for one in properties.values()}
        others = extra.schema if extra else False
        return Shape({"type": "object", "properties": schemas, "required": required, "additionalProperties": others}, convert)

    def _property(self, name: str, member: Member) -> _Property:
        try:
            if not _is_instance(member.default, member.hint):
                _reject_foreign(member.default)
            if _is_field(member.default) or any(map(_is_field, _notes_of(member.hint))):
                found = self._field(name, member)
            else:
                found = _Property(name, self.shape(member.hint), member.required)
        except TypeError as error:
            raise TypeError(f"{name}: {error}") from error
        return found._replace(shape=_describe(_show_default(found.shape, member.default), member.description))

    def _field(self, name: str, member: Member) -> _Property:
        """Returns a member that has Pydantic's Field as its default or in Annotated.

        A Field's default and alias have an effect only in a model, so this makes a model with that one field.
        """
        import pydantic  # the application has it, because it has made the Field

        hint = member.hint
        for note in _notes_of(hint):
            _reject_foreign(note)
        namespace: dict[str, Any] = {"__annotations__": {"value": hint}, "__module__": __name__}
        if _is_field(member.default):
            namespace["value"] = member.default
        try:
            model: Any = type("Parameter", (pydantic.BaseModel,), namespace)
        except pydantic.PydanticUserError as error:
            raise TypeError(f"Pydantic cannot validate {hint!r}: {error}") from error
        field = model.model_fields["value"]
        alias = field.validation_alias or field.alias
        if not isinstance(alias, str | None):
            raise TypeError("the model can be shown only one name; use a string as the alias")
        if getattr(field, "default_factory_takes_validated_data", False):
            raise TypeError("a default_factory cannot read other arguments; use None as the default, and compute it in the function")
        whole = self._pydantic(model)
        inner = alias or "value"
        if inner not in whole.schema["properties"]:
            raise TypeError("SkipJsonSchema does not keep the model from sending a value; bind it with functools.partial instead")
        schema = whole.schema["properties"][inner]
        if field.title is None:
            schema.pop("title", None)
        key = alias or name

        def convert(value: Any) -> Any:
            try:
                return whole.convert({inner: value}).value
            except Mismatch as problem:
                raise Mismatch(str(problem).removeprefix(inner).lstrip(".: ")) from None

        shape = _describe(Shape(schema, convert), *_texts_of(_notes_of(hint)))
        has_plain_default = not member.required and not _is_field(member.default)
        if has_plain_default:
            schema.pop("default", None)
            return _Property(key, shape, False)
        if field.is_required():
            return _Property(key, shape, True)
        return _Property(key, shape, False, lambda: whole.convert({}).value)

    def _annotated(self, hint: Any, notes: tuple[Any, ...]) -> Shape:
        for note in notes:
            _reject_foreign(note)
        if any(map(needs_pydantic, notes)):
            return _describe(self._pydantic(typing.Annotated[(hint, *notes)]), *_texts_of(notes))
        return _describe(self.shape(hint), *_texts_of(notes))

    def _mapping(self, mapping: type, key_hint: Any, value_hint: Any) -> Shape:
        key = self.shape(key_hint)
        item = self.shape(value_hint)
        if key.schema.get("type", "string") != "string":
            raise TypeError(f"the keys of a JSON object are strings, not {key_hint!r}")
        names = {} if key_hint in (str, Any) else {"propertyNames": key.schema}
        return Shape(
            {"type": "object", "additionalProperties": item.schema} | names,
            lambda value: mapping({key.convert(name): item.convert(one) for name, one in _expect(value, dict).items()}),
        )

    def _named(self, hint: Any, build: Callable[[], Shape]) -> Shape:
        """Builds the shape of a class or an alias. Where the type contains itself, its schema refers to a definition."""
        if hint in self._unfinished:
            name = self._references.setdefault(hint, f"{hint.__name__}_{len(self._references)}")
            return Shape({"$ref": f"#/$defs/{name}"}, lambda value: self._finished[hint].convert(value))
        self._unfinished.add(hint)
        shape = build()
        self._unfinished.remove(hint)
        self._finished[hint] = shape
        if hint in self._references:
            self.definitions[self._references[hint]] = shape.schema
        return shape

    def _class(self, hint: Any) -> Shape:
        hints = typing.get_type_hints(hint, include_extras=True)
        members = _fields_of(hint, hints) if dataclasses.is_dataclass(hint) else _keys_of(hint, hints)
        docstring = inspect.cleandoc(hint.__doc__ or "")
        documented = _docstring.parse("" if _docstring.is_generated(docstring, hint) else docstring, hints)
        members = {name: member._replace(description=documented.parameters.get(name, "")) for name, member in members.items()}
        extra = _extra_items_of(hint)
        return _describe(self.object(members, hint, None if extra is typing.Never else self.shape(extra)), documented.description)

    def _pydantic(self, hint: Any) -> Shape:
        try:
            import pydantic
            import pydantic_core
        except ImportError as error:
            raise TypeError(f"{hint!r} can be enforced only with Pydantic 2; install it") from error
        try:
            adapter = pydantic.TypeAdapter(hint)
            schema: Schema = adapter.json_schema()
        except (pydantic.PydanticUserError, pydantic_core.PydanticOmit) as error:
            raise TypeError(f"Pydantic has no JSON Schema for {hint!r}: {error}") from error
        for name, definition in schema.pop("$defs", {}).items():
            if {"run_id", "call_id", "tenant", "principal", "cancelled"} <= definition.get("properties", {}).keys():
                raise TypeError(_HIDDEN_CALL)
            if self.definitions.setdefault(name, definition) != definition:
                raise TypeError(f"two different Pydantic models have the name {name}; rename one")

        def convert(value: Any) -> Any:
            try:
                return adapter.validate_json(json.dumps(value))
            except pydantic.ValidationError as error:
                problems = [f"{'.'.join(map(str, one['loc']))}: {one['msg']}" for one in error.errors()]
                raise Mismatch("; ".join(problem.removeprefix(": ") for problem in problems)) from None

        return Shape(schema, convert)


def _fields_of(dataclass: Any, hints: dict[str, Any]) -> dict[str, Member]:
    """Returns the members that the constructor of a dataclass takes, except for an InitVar that has a default."""
    members = {}
    for name, field in dataclass.__dataclass_fields__.items():
        hint = hints[name]
        if not field.init or (typing.get_origin(hint) or hint) is typing.ClassVar:
            continue
        if constraints := sorted(_CONSTRAINTS & field.metadata.keys()):
            raise TypeError(f"{name}: the metadata {constraints} has no effect here; use Field of Pydantic 2")
        required = field.default is dataclasses.MISSING and field.default_factory is dataclasses.MISSING
        if not required and (isinstance(hint, dataclasses.InitVar) or hint is dataclasses.InitVar):
            continue  # it is not a field, and may be for the application's own use, such as a connection
        members[name] = Member(hint.type if isinstance(hint, dataclasses.InitVar) else hint, required, field.default)
    return members


def _keys_of(typed_dict: Any, hints: dict[str, Any]) -> dict[str, Member]:
    """Returns the members of a TypedDict. Its own __required_keys__ misses Required and NotRequired in a quoted hint."""
    members = {}
    for name, hint in hints.items():
        plain, qualifiers = _split_qualifiers(hint)
        required = typing.Required in qualifiers or (name in typed_dict.__required_keys__ and typing.NotRequired not in qualifiers)
        members[name] = Member(plain, required)
    return members


def _extra_items_of(hint: Any) -> Any:
    """Returns the type that a TypedDict or one of its bases declares for its other keys, or Never if it accepts none."""
    if getattr(hint, "__closed__", None):
        return typing.Never
    declared = getattr(hint, "__extra_items__", typing.NoExtraItems)
    if declared is typing.NoExtraItems:
        inherited = map(_extra_items_of, getattr(hint, "__orig_bases__", ()))
        return next((one for one in inherited if one is not typing.Never), typing.Never)
    holder = type("Extra", (), {"__annotations__": {"value": declared}, "__module__": hint.__module__})  # it may be quoted
    return _split_qualifiers(typing.get_type_hints(holder, include_extras=True)["value"])[0]
