"""Tests how signatures become tools, without a server. TestFunctions in test/e2e/clients runs it.

The main test is a comparison with pydantic-ai. A call is accepted if it matches the schema that the model is shown, which the
runtime checks, and the library can convert it. Both must accept the same calls, and give the function the same values.

The differences are deliberate. See is_only_guessed and agrees_with_pydantic_ai, and the tests of an ellipsis and an InitVar,
which we treat as ordinary defaults.
"""

import asyncio
import dataclasses
import datetime
import enum
import functools
import json
import uuid
from collections.abc import AsyncIterator, Callable, Iterator, Sequence
from decimal import Decimal
from typing import TYPE_CHECKING, Annotated, Any, Literal, Never, NewType, NotRequired, ReadOnly, Required

import annotated_types
import jsonschema
import pydantic
import pydantic_ai
from pydantic import Field, HttpUrl
from typing_extensions import Doc, TypedDict

from psych_client import ToolCall, ToolError, _loop, tool
from psych_client._schema import Number
from psych_client._tools import Function

if TYPE_CHECKING:
    from fractions import Fraction

    from annotated_types import Le

type Call = ToolCall
type Cents = Annotated[int, Field(gt=0)]
type Nested = int | list[Nested]

CALL = ToolCall("run_1", "c1", "acme", "ann")
REJECTED = object()
NO_DEFAULT = object()


class Color(enum.Enum):
    RED = "red"
    GREEN = "green"


class Level(enum.IntEnum):
    LOW = 1


class Address(pydantic.BaseModel):
    floor: int = Field(gt=0)
    zip_code: str = Field("none", alias="zip")


@dataclasses.dataclass
class Box:
    scale: dataclasses.InitVar[int]
    count: int = Field(1, le=10)

    def __post_init__(self, scale: int) -> None:
        self.count *= scale


@pydantic.dataclasses.dataclass
class Crate:
    count: int = Field(1, le=10)


class Filter(TypedDict, total=False):
    count: "Required[int]"  # noqa: UP037
    floor: NotRequired[Annotated[int, Field(gt=0)]]


class Positive(annotated_types.Gt):
    """An application's own constraint."""


# Each row is a parameter's hint and default. Both libraries must support all of them.
PARAMETERS: list[tuple[Any, Any]] = [
    *[(hint, NO_DEFAULT) for hint in (int, float, str, bool, Any, Decimal, uuid.UUID, datetime.date, datetime.time, Color, Level)],
    *[(hint, NO_DEFAULT) for hint in (list[int], Sequence[str], tuple[int, str], tuple[int, ...], dict[str, int], dict[Color, int])],
    *[(hint, NO_DEFAULT) for hint in (Address, Box, Crate, Filter, list[Address], Literal["red", 5], int | str, NewType("ID", int))],
    *[(hint, NO_DEFAULT) for hint in (HttpUrl, list[HttpUrl], pydantic.AnyUrl, pydantic.PositiveInt, pydantic.SecretStr)],
    *[(hint, NO_DEFAULT) for hint in (pydantic.StrictInt, pydantic.AwareDatetime, pydantic.UUID4, pydantic.IPvAnyAddress)],
    (datetime.datetime | datetime.date, NO_DEFAULT),
    (datetime.datetime, NO_DEFAULT),
    (Cents, NO_DEFAULT),
    (Nested, NO_DEFAULT),
    (int, 10),
    (int | None, None),
    (HttpUrl | None, None),
    (int, Field(10, le=100)),
    (int, Field(le=100)),
    (int, Field(..., description="Cents")),
    (int, Field(10, alias="from")),
    (int | None, Field(None, ge=1)),
    (str, Field("red", pattern="^r", max_length=3)),
    (Decimal, Field(Decimal(1), gt=0)),
    (list[int], Field(default_factory=list, max_length=1)),
    (Address, Field(description="Where to")),
    (Annotated[int, Field(le=100)], NO_DEFAULT),
    (Annotated[int, Field(le=100)], 10),
    (Annotated[int, Field(default=10, le=100)], NO_DEFAULT),
    (Annotated[int, Field(alias="from")], NO_DEFAULT),
    (Annotated[int, Field(ge=1)], Field(10, le=100)),
    (Annotated[int, annotated_types.Le(100)], NO_DEFAULT),
    (Annotated[int, Positive(0)], NO_DEFAULT),
    (Annotated[str, pydantic.AfterValidator(str.upper)], NO_DEFAULT),
    (Annotated[str, pydantic.StringConstraints(to_upper=True, min_length=1)], NO_DEFAULT),
    (list[Annotated[int, Field(le=100)]], NO_DEFAULT),
]

VALUES = [
    *("null", "true", "0", "1", "5", "-5", "5.0", "19.99", "5000", "1234567890123456789"),
    *('""', '"5"', '"19.99"', '"NaN"', '"red"', '"blue"', '"https://example.com/a"', '"ftp://example.com"', '"192.0.2.1"'),
    *('"2030-01-02"', '"2030-13-02"', '"2030-01-02T03:04:05Z"', '"03:04:05"', '"0b9f6f4e-8a3c-4c5e-9a51-2f1d7f0e6b1a"'),
    *("[]", "[1]", "[1, 5000]", '[1, "a"]', '["https://example.com/a"]', '[{"floor": 1}]'),
    *("{}", '{"red": 1}', '{"count": 2}', '{"count": 50}', '{"count": 2, "scale": 3}', '{"count": 1, "floor": 0}'),
    *('{"floor": 0}', '{"floor": 2, "zip": "10115"}'),
]
ARGUMENTS = ["{}", '{"other": 1}', *[f'{{"{name}": {value}}}' for name in ("value", "from") for value in VALUES]]


def function_with(hint: Any, default: Any = NO_DEFAULT) -> Callable[..., Any]:
    # pydantic-ai would make a lone model's fields the parameters, so there is a second one.
    def echo(*, value: Any, unused: int = 0) -> Any:
        return value

    echo.__annotations__["value"] = hint
    if default is not NO_DEFAULT:
        echo.__kwdefaults__ = {"value": default, "unused": 0}
    return echo


def is_valid(schema: Any, arguments: str) -> bool:
    return bool(jsonschema.Draft202012Validator(schema).is_valid(json.loads(arguments)))


def ours(function: Function, arguments: str) -> Any:
    if not is_valid(function.definition["input_schema"], arguments):
        return REJECTED
    try:
        return function.bind(json.loads(arguments, parse_float=Number), CALL)()
    except ToolError:
        return REJECTED


def theirs(peer: Any, arguments: str) -> Any:
    if not is_valid(peer.function_schema.json_schema, arguments):
        return REJECTED
    try:
        return peer.function(**peer.function_schema.validator.validate_json(arguments))
    except pydantic.ValidationError:
        return REJECTED


def is_only_guessed(hint: Any, arguments: str) -> bool:
    """Reports the calls that we reject on purpose. pydantic-ai drops an unknown field, and reads "5" as seconds since 1970."""
    value = json.loads(arguments).get("value")
    if hint in (datetime.datetime, datetime.datetime | datetime.date):
        return value in ("5", "19.99")
    known = {Box: {"count", "scale"}, Filter: {"count", "floor"}}.get(hint) if isinstance(hint, type) else None
    return known is not None and isinstance(value, dict) and not value.keys() <= known


def agrees_with_pydantic_ai() -> None:
    differences = []
    for hint, default in PARAMETERS:
        function = Function(function_with(hint, default))
        if isinstance(default, pydantic.fields.FieldInfo) and default.is_required():
            # pydantic-ai would pass the Field itself for a missing argument, so it gets the same Field in Annotated.
            peer = pydantic_ai.Tool(function_with(Annotated[hint, default]))
        else:
            peer = pydantic_ai.Tool(function_with(hint, default))
        accepted = 0
        for arguments in ARGUMENTS:
            got = ours(function, arguments)
            want = REJECTED if is_only_guessed(hint, arguments) else theirs(peer, arguments)
            accepted += got is not REJECTED
            if type(want) is float and type(got) is int:  # Python accepts an int for a float, and we keep all of its digits
                got = float(got)
            if got != want or type(got) is not type(want):
                differences.append(f"{hint} = {default!r} with {arguments}: {got!r}, but pydantic-ai has {want!r}")
        assert accepted > 0, hint
    assert not differences, "\n".join(differences).replace(repr(REJECTED), "rejected")


def google(order: int, note: str = "") -> None:
    """Refund an order.

    Args:
        order (int): The order's number.
        note: Why, as in
            "broken: lid".
    """


def numpy(order: int, note: str = "") -> None:
    """Refund an order.

    Parameters
    ----------
    order : int
        The order's number.
    note
        Why, as in
        "broken: lid".
    """


def sphinx(order: int, note: str = "") -> None:
    """Refund an order.

    :param int order: The order's number.
    :param note: Why, as in
        "broken: lid".
    :type note: str
    """


def descriptions(definition: Any, key: str = "input_schema") -> dict[str, str]:
    return {name: one.get("description", "") for name, one in definition[key]["properties"].items()}


def reads_docstrings() -> None:
    for function in (google, numpy, sphinx):
        definition = Function(function).definition
        peer = pydantic_ai.Tool(function).tool_def
        assert definition["description"] == peer.description == "Refund an order.", definition
        assert descriptions(definition) == descriptions(vars(peer), "parameters_json_schema"), definition

    def unusual(order: Annotated[int, "A number", Field(gt=0)], note: Annotated[str, Doc("Why")]) -> None:
        """Refund an order.

        order: This line is prose.

        Args:
            order: Of the order.
            gone: No parameter has this name.

        Returns:
            note: What was done.
        """

    definition = Function(unusual).definition
    assert descriptions(definition) == {"order": "A number Of the order.", "note": "Why"}, definition
    for kept in ("order: This line is prose.", "Args:\n    gone: No", "Returns:\n    note: What was done."):
        assert kept in definition["description"], definition


def orders(user: str, status: str = "open") -> str:
    """List orders.

    Args:
        user: The secret user.
        status: Which ones.
    """
    return f"{user}/{status}"


def logged(function: Callable[..., Any]) -> Callable[..., Any]:
    @functools.wraps(function)
    def wrapper(*args: Any, **kwargs: Any) -> Any:
        return function(*args, **kwargs)

    return wrapper


def hides_bound_arguments() -> None:
    class Shop:
        def orders(self, user: str, status: str = "open") -> str:
            return orders(user, status)

        orders.__doc__ = globals()["orders"].__doc__
        mine = functools.partialmethod(orders, user="ann")

    bound: list[Callable[..., Any]] = [
        functools.partial(orders, user="ann"),
        functools.partial(orders, "ann"),
        functools.partial(functools.partial(orders, user="bob"), user="ann"),
        functools.update_wrapper(functools.partial(orders, user="ann"), orders),
        functools.update_wrapper(functools.partial(orders, "ann"), orders),
        logged(functools.partial(orders, user="ann")),
        functools.partial(logged(orders), user="ann"),
        functools.partial(tool(orders), user="ann"),
        functools.partial(Shop().orders, user="ann"),
        tool(functools.partial(orders, user="ann")),
        Shop().mine,
    ]
    for index, one in enumerate(bound):
        function = Function(tool(one, name="orders"))
        assert function.definition["description"] == "List orders.", (index, function.definition)
        assert descriptions(function.definition) == {"status": "Which ones."}, (index, function.definition)
        assert ours(function, '{"status": "paid"}') == "ann/paid", index
        try:
            function.bind({"user": "bob"}, CALL)
        except ToolError:
            continue
        raise AssertionError(f"the model replaced the bound argument of {index}")


def keeps_the_options_of_a_wrapped_tool() -> None:
    inner = tool(orders, name="mine", read_only=True, lease=5)
    for wrapped in (functools.partial(inner, user="ann"), logged(inner), tool(inner, description="Other")):
        function = Function(wrapped)
        assert (function.name, function.read_only, function.lease) == ("mine", True, 5), wrapped
    assert not Function(tool(inner, read_only=False)).read_only


def hides_the_call() -> None:
    hints: list[Any] = [ToolCall, Call, ToolCall | None, Annotated[ToolCall, "The call"], Annotated[ToolCall | None, "The call"]]
    for hint in hints:
        function = Function(function_with(hint))
        assert "value" not in descriptions(function.definition) and ours(function, "{}") is CALL, hint


def resolves_only_the_hints_that_it_needs() -> None:
    def split(share: Fraction | None, count: int) -> Fraction | int:
        return share or count

    for one in (split, tool(split), logged(split)):
        assert ours(Function(functools.partial(one, share=None)), '{"count": 2}') == 2, one


def passes_an_ellipsis_for_an_omitted_argument() -> None:
    """An update uses it to distinguish an omitted argument from None."""
    assert ours(Function(function_with(str | None, ...)), "{}") is ...


def accepts_defaults_that_are_named_like_markers() -> None:
    @dataclasses.dataclass(frozen=True)
    class Security:
        ticker: str

    class Dependency(enum.StrEnum):
        HARD = "hard"

    defaults: list[tuple[Any, Any]] = [
        (Security, Security("A")),
        (Annotated[Security | None, "Which"], Security("A")),
        (str, Dependency.HARD),
    ]
    for hint, default in defaults:
        assert ours(Function(function_with(hint, default)), "{}") is default, hint


def hides_an_init_var_with_a_default() -> None:
    @dataclasses.dataclass
    class Order:
        number: int
        trusted: dataclasses.InitVar[bool] = False
        loop: dataclasses.InitVar[asyncio.AbstractEventLoop | None] = None

    function = Function(function_with(Order))
    assert ours(function, '{"value": {"number": 7}}') == Order(7)
    assert ours(function, '{"value": {"number": 7, "trusted": true}}') is REJECTED


def accepts_read_only_keys() -> None:
    class Order(TypedDict):
        number: ReadOnly[int]
        note: ReadOnly[NotRequired[str]]
        count: Annotated[NotRequired[ReadOnly[int]], Field(gt=0)]

    function = Function(function_with(Order))
    assert ours(function, '{"value": {"number": 7}}') == {"number": 7}
    assert ours(function, '{"value": {"number": 7, "note": "a", "count": 1}}') == {"number": 7, "note": "a", "count": 1}
    assert ours(function, '{"value": {"number": 7, "count": 0}}') is REJECTED
    assert ours(function, '{"value": {"note": "a"}}') is REJECTED


def accepts_extra_items() -> None:
    class Days(TypedDict, extra_items=ReadOnly[datetime.date]):  # type: ignore[call-arg]
        name: str

    class Inherited(Days):
        pass

    class Closed(TypedDict, extra_items=Never):  # type: ignore[call-arg]
        name: str

    for hint in (Days, Inherited):
        function = Function(function_with(hint))
        assert ours(function, '{"value": {"name": "a", "due": "2030-01-02"}}') == {"name": "a", "due": datetime.date(2030, 1, 2)}
        assert ours(function, '{"value": {"name": "a", "due": 7}}') is REJECTED
    assert ours(Function(function_with(Closed)), '{"value": {"name": "a", "due": 7}}') is REJECTED


def accepts_a_frozendict() -> None:
    function = Function(function_with(frozendict[str, Color]))
    value = ours(function, '{"value": {"car": "red"}}')
    assert type(value) is frozendict and value["car"] is Color.RED
    assert function.returned(value).text == '{"car": "red"}'


def hides_a_sentinel() -> None:
    omitted = sentinel("omitted")
    function = Function(function_with(int | None | omitted, omitted))
    assert [ours(function, one) for one in ("{}", '{"value": null}', '{"value": 7}')] == [omitted, None, 7]
    assert ours(function, '{"value": "omitted"}') is REJECTED
    assert Function(function_with(int | omitted, omitted)).definition["input_schema"]["properties"]["value"] == {"type": "integer"}


def keeps_the_digits_of_numbers() -> None:
    digits = "12345678901234567890.123456789"
    assert ours(Function(function_with(Decimal)), f'{{"value": {digits}}}') == Decimal(digits)
    assert ours(Function(function_with(int)), '{"value": 1234567890123456789.0}') == 1234567890123456789
    assert ours(Function(function_with(float)), '{"value": 1e999}') is REJECTED
    assert type(ours(Function(function_with(Decimal | float)), '{"value": 1.5}')) is float
    assert type(ours(Function(function_with(Any)), '{"value": [1.5]}')[0]) is float


def generate(count: int) -> Iterator[int]:
    yield count


def refuses_what_it_would_ignore() -> None:
    class Depends:
        """It stands for FastAPI's."""

    class InjectedToolArg:
        """It stands for LangChain's."""

    class Stream:
        async def __call__(self) -> AsyncIterator[int]:
            yield 1

    @dataclasses.dataclass
    class Holder:
        call: ToolCall

    @dataclasses.dataclass
    class Limited:
        count: int = dataclasses.field(metadata={"le": 5})

    class Model(pydantic.BaseModel):
        call: ToolCall

    def unresolved_type(share: Fraction) -> None: ...
    def unresolved_note(counts: Annotated[list[Annotated[int, Le(5)]], Field(min_length=1)]) -> None: ...

    refused: list[tuple[Callable[..., Any], str]] = [
        (function_with(str, Depends()), "functools.partial"),
        (function_with(Annotated[str, Depends()]), "functools.partial"),
        (function_with(Annotated[str, InjectedToolArg, Field(min_length=1)]), "functools.partial"),
        (function_with(list[int], dataclasses.field(default_factory=list)), "plain default"),
        (function_with(int, Field(validation_alias=pydantic.AliasChoices("a", "b"))), "use a string"),
        (function_with(Limited), "use Field"),
        (unresolved_type, "'Fraction' is not defined"),
        (unresolved_note, "Le(5) cannot be resolved"),
        (function_with(int, Field(alias="unused")), "rename one"),
        (function_with(int, Field(default_factory=lambda data: data["unused"])), "compute it in the function"),
        (function_with(pydantic.json_schema.SkipJsonSchema[int], 1), "has no schema"),
        (function_with(enum.Enum("Price", {"LOW": Decimal(1)})), "use strings or numbers"),
        *[(function_with(hint), "parameter of its own") for hint in (Holder, Model, list[ToolCall], ToolCall | str)],
        *[(one, "return its result") for one in (generate, functools.partial(generate, count=1), logged(generate), Stream())],
    ]
    for function, advice in refused:
        try:
            definition = Function(tool(function, name="refused")).definition
        except TypeError as error:
            assert advice in str(error), error
        else:
            raise AssertionError(f"no error advises {advice!r} for {definition}")


def converts_results() -> None:
    write = Function(orders)
    assert write.returned([HttpUrl("https://example.com/a")]) == ("ok", '["https://example.com/a"]', False)
    assert write.returned(generate(1)).outcome == "unknown"


def shares_one_event_loop() -> None:
    async def find() -> asyncio.AbstractEventLoop:
        return asyncio.get_running_loop()

    async def nested() -> Any:
        return _loop.wait_for(asyncio.sleep(0, "inner"))

    async def leave() -> None:
        raise SystemExit

    first = _loop.wait_for(find())
    assert _loop.wait_for(nested()) == "inner"
    try:
        _loop.wait_for(leave())
    except SystemExit:
        assert _loop.wait_for(find()) is first and first.is_running()
    else:
        raise AssertionError("SystemExit was lost")


for test in (
    reads_docstrings,
    hides_bound_arguments,
    keeps_the_options_of_a_wrapped_tool,
    hides_the_call,
    resolves_only_the_hints_that_it_needs,
    passes_an_ellipsis_for_an_omitted_argument,
    accepts_defaults_that_are_named_like_markers,
    hides_an_init_var_with_a_default,
    accepts_read_only_keys,
    accepts_extra_items,
    accepts_a_frozendict,
    hides_a_sentinel,
    keeps_the_digits_of_numbers,
    refuses_what_it_would_ignore,
    converts_results,
    shares_one_event_loop,
    agrees_with_pydantic_ai,
):
    test()
