"""Tests what the model reads of a result, of defaults and of docstrings, without a server. TestFunctions in test/e2e/clients runs it."""

import asyncio
import collections
import dataclasses
import datetime
import enum
import functools
import json
import logging
import uuid
import warnings
from collections.abc import Callable
from decimal import Decimal
from typing import TYPE_CHECKING, Annotated, Any, Literal, NamedTuple, TypedDict

import pydantic
from pydantic import Field

from psych_client import tool
from psych_client._tools import Function, Outcome
from psych_client._wire import expand

if TYPE_CHECKING:
    from fractions import Fraction

    from pydantic import Field as AbsentField

PIN = "4711"
DAY = datetime.date(2030, 1, 2)
KEY = uuid.UUID(int=7)
Masked = Annotated[str, pydantic.PlainSerializer(lambda _: "****")]
type Secret[T] = Annotated[T, pydantic.PlainSerializer(lambda _: "****")]
type OptionalSecret = Secret[str] | None
type Shares = Fraction | int | list[Shares]


class Color(enum.Enum):
    RED = "red"


def write() -> None: ...


def returned(value: object, read_only: bool = False) -> Outcome:
    return Function(tool(write, read_only=read_only)).returned(value)


@pydantic.dataclasses.dataclass
class Excluded:
    pin: str = Field(exclude=True)
    name: str = "ann"


@pydantic.dataclasses.dataclass
class Serialized:
    pin: str

    @pydantic.field_serializer("pin")
    def mask(self, _: str) -> str:
        return "****"


@pydantic.dataclasses.dataclass
class Noted:
    pin: Masked


@dataclasses.dataclass
class Inherited(Excluded):
    city: str = "Oslo"


@dataclasses.dataclass
class PlainExcluded:
    pin: str = Field(exclude=True)


@dataclasses.dataclass
class PlainNoted:
    pin: "Masked | None"  # noqa: UP037


@dataclasses.dataclass
class PlainAliased:
    pin: OptionalSecret


@dataclasses.dataclass
class PlainEarly:
    pin: DefinedLater


DefinedLater = Masked


@dataclasses.dataclass
class PlainSerialized:
    pin: str

    @pydantic.field_serializer("pin")
    def mask(self, _: str) -> str:
        return "****"


@dataclasses.dataclass
class Holder:
    inner: Any


@pydantic.dataclasses.dataclass
class OwnHolder:
    inner: Any


class Pair(NamedTuple):
    inner: Any


class Model(pydantic.BaseModel):
    inner: Any


def hides_what_pydantic_hides() -> None:
    masked = {"pin": "****"}
    own: list[tuple[object, object]] = [(Excluded(PIN), {"name": "ann"}), (Serialized(PIN), masked), (Noted(PIN), masked)]
    plain = [(PlainExcluded(PIN), {}), (PlainNoted(PIN), masked), (PlainSerialized(PIN), masked)]
    plain += [(PlainAliased(PIN), masked), (PlainEarly(PIN), masked)]
    for value, want in [*own, *plain, (Inherited(PIN), {"name": "ann", "city": "Oslo"})]:
        got = returned([value, {"a": (value,)}, Holder(value), Pair(value)]).text
        assert json.loads(got) == [want, {"a": [want]}, {"inner": want}, [want]], got
        assert json.loads(returned(value).text) == want
        assert json.loads(returned(OwnHolder(collections.UserDict(row=value))).text) == {"inner": {"row": want}}
    for value, want in own:
        assert json.loads(returned(Model(inner=value)).text) == {"inner": want}

    @dataclasses.dataclass
    class Unresolved:
        pin: "Annotated[Fraction | str, Field(exclude=True)]"  # noqa: UP037

    @dataclasses.dataclass
    class UnresolvedType:
        pin: Annotated[Fraction | str, Field(exclude=True)]

    @dataclasses.dataclass
    class UnresolvedNote:
        pin: Annotated[str, AbsentField(exclude=True)]

    @dataclasses.dataclass
    class UnresolvedUnion:
        pin: Fraction | Masked

    for unresolved in (Unresolved, UnresolvedType, UnresolvedNote, UnresolvedUnion):
        assert returned(unresolved(PIN)).omitted, unresolved


def leaves_other_dataclasses_alone() -> None:
    @dataclasses.dataclass
    class Order:
        at: datetime.datetime
        share: Fraction | None = None
        count: Annotated[int, Field(le=10)] = 1

    got = returned(Order(datetime.datetime(2030, 1, 2, tzinfo=datetime.UTC)))
    assert got == Outcome("ok", '{"at": "2030-01-02T00:00:00+00:00", "share": null, "count": 1}'), got

    @dataclasses.dataclass
    class Filter:
        mode: Literal["include", "exclude"] | Fraction
        quoted: "Literal['include', 'exclude'] | Fraction"  # noqa: UP037
        shares: Shares

    assert returned(Filter("exclude", "exclude", [1])) == Outcome("ok", '{"mode": "exclude", "quoted": "exclude", "shares": [1]}')


def converts_keys() -> None:
    got = returned([{DAY: 1, KEY: {Color.RED: 2}, Decimal("1.50"): 3, 4: 5, None: 6}])
    assert json.loads(got.text) == [{"2030-01-02": 1, str(KEY): {"red": 2}, "1.50": 3, "4": 5, "null": 6}], got
    circle: list[object] = []
    circle.append(circle)
    for value in ({DAY: 1, "2030-01-02": 2}, {(1, 2): 3}, circle, object(), "x" * 1_000_001):
        assert returned(value).outcome == "ok" and returned(value).omitted
        assert returned(value, read_only=True).outcome == "error"


async def notices_a_missing_await() -> None:
    async def pay() -> None: ...

    task = asyncio.create_task(pay())
    for value in (pay(), {"receipt": pay()}, [Holder(pay())], OwnHolder(pay()), task):
        assert returned(value).outcome == "unknown", value
        assert returned(value, read_only=True).outcome == "error", value
    await task
    assert returned(task).outcome == "ok"


def schema_of(function: Callable[..., Any]) -> Any:
    return Function(tool(function, name="f")).definition["input_schema"]


def shows_defaults_except_strings() -> None:
    def send(
        notify: bool = True,
        silent: bool = False,
        count: int = 0,
        share: float = 0.5,
        price: Decimal = Decimal("19.99"),
        color: Color = Color.RED,
        limit: Annotated[int, Field(le=100)] = 10,
        label: str = Field("shown"),
        key: str = PIN,
        other_key: Annotated[str, Field(min_length=1)] = PIN,
        mode: Literal["a", "b"] = "a",
        keys: tuple[str, ...] = (PIN,),
        note: str | None = None,
        most: float = float("inf"),
        account: int = 7,
    ) -> None: ...

    properties = schema_of(functools.partial(send, account=int(PIN)))["properties"]
    shown = json.dumps({name: one["default"] for name, one in properties.items() if "default" in one})
    want = {"notify": True, "silent": False, "count": 0, "share": 0.5, "price": 19.99, "color": "red", "limit": 10, "label": "shown"}
    assert shown == json.dumps(want), shown


@dataclasses.dataclass
class Written:
    """A parcel.

    Args:
        insured: Whether a loss is paid.
    """

    insured: bool = True
    key: str = PIN


@dataclasses.dataclass(slots=True)
class Generated:
    key: str = PIN

    def __call__(self, order: int) -> None:
        """Refund an order."""


class Keys(TypedDict):
    """Search (by name)"""

    name: str


def shows_only_written_docstrings() -> None:
    def ship(parcel: Written, other: Generated, keys: Keys) -> None: ...

    properties = schema_of(ship)["properties"]
    assert [one.get("description") for one in properties.values()] == ["A parcel.", None, "Search (by name)"], properties
    assert properties["parcel"]["properties"]["insured"] == {"type": "boolean", "default": True, "description": "Whether a loss is paid."}
    assert Function(tool(Generated(), name="f")).definition["description"] == "Refund an order."

    class Derived(Generated): ...

    functions: list[Callable[..., Any]] = [ship, Generated, Generated(), Derived(), functools.partial(Generated(), order=7)]
    for function in functions:
        assert PIN not in json.dumps(Function(tool(function, name="f")).definition), function


def accepts_the_paths_of_the_model() -> None:
    memory = "/v1/memory/{memory}/{path}"
    for path, want in {"/memory/MEMORY.md": "MEMORY.md", "memory/a": "memory/a", "/memory/memory/a": "memory/a", "a/": "a/"}.items():
        assert expand(memory, {"memory": "m", "path": path}) == "/v1/memory/m/" + want
    assert expand("/v1/runs/{run}/files/{path}", {"run": "r", "path": "/files/a"}) == "/v1/runs/r/files/a"
    for path in ("/MEMORY.md", "/files/a", "a//b", "/memory//a", "/memory/../a", "/memory/"):
        try:
            expand(memory, {"memory": "m", "path": path})
        except ValueError as error:
            assert repr(path) in str(error), error
        else:
            raise AssertionError(f"{path} was accepted")


logging.disable()
warnings.filterwarnings("ignore", "coroutine .* was never awaited")
hides_what_pydantic_hides()
leaves_other_dataclasses_alone()
converts_keys()
asyncio.run(notices_a_missing_await())
shows_defaults_except_strings()
shows_only_written_docstrings()
accepts_the_paths_of_the_model()
