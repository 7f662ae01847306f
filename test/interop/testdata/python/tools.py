"""The tools that do not depend on the SDK."""

import asyncio
import base64
import datetime
import enum
from collections.abc import Callable

from pydantic import BaseModel, Field

from serving import report

INSTRUCTIONS = "Use it well."
PIXEL = base64.b64decode("iVBORw0KGgoAAAANSUhEUgAAAAEAAAABCAYAAAAfFcSJAAAADUlEQVR42mNk+M9QDwADhgGAWjR9awAAAABJRU5ErkJggg==")


class Sum(BaseModel):
    sum: int


def echo(text: str) -> str:
    report(ran="echo")
    return text


def add(a: int, b: int) -> Sum:
    return Sum(sum=a + b)


async def slow() -> None:
    report(ran="slow")
    await asyncio.Event().wait()


def constant(name: str) -> Callable[[], str]:
    """Return a tool that returns its own name."""

    def tool() -> str:
        report(ran=name)
        return name

    tool.__name__ = name
    return tool


class Size(enum.Enum):
    SMALL = "small"
    LARGE = "large"


class Part(BaseModel):
    name: str = Field(pattern=r"^(?:\w|-)+$")
    size: Size = Size.SMALL
    parts: list["Part"] = []


class Guest(BaseModel):
    """The form of an elicitation."""

    name: str = Field(description="The guest's name")
    seats: int = Field(default=2, ge=1)
    area: str = Field(default="inside", json_schema_extra={"enum": ["inside", "outside"]})
    note: str | None = None


def order(part: Part, due: datetime.date | None = None, box: tuple[int, int] = (1, 1)) -> str:
    """Order a part. The schema has a recursive reference, an enumeration, a union with null and a tuple."""
    return f"{part.name} {part.parts[0].size.value} {due} {box}"


def primes(below: int) -> list[int]:
    return [n for n in range(2, below) if all(n % d for d in range(2, n))]


def nothing() -> None:
    print("a stray line on standard output")


def manual() -> str:
    return "Turn it off and on."


def logo() -> bytes:
    return PIXEL


def profile(user: str) -> str:
    return f"Profile of {user}"


FEATURES: list[Callable[..., object]] = [echo, order, primes, nothing]
RESOURCES: list[tuple[str, str, Callable[..., object]]] = [
    ("doc://manual", "text/plain", manual),
    ("doc://logo", "image/png", logo),
    ("users://{user}/profile", "text/plain", profile),
]
