# The part of the interpreter that converts a program's values to JSON. See program.py.

import json
import sys
import types

TYPE_CHECKING = False  # as typing.TYPE_CHECKING, without the time that importing typing takes
if TYPE_CHECKING:
    from typing import Any

# NumPy prints a larger array in abridged form. In full, it could exceed the output limit and fail the program.
MAX_RETURNED_ITEMS = 1000


def jsonable(value: object) -> object:
    """Return the program's value as plain data, or its repr if JSON cannot express it."""
    try:
        return json.loads(to_json(value, MAX_RETURNED_ITEMS))
    except (TypeError, ValueError, RecursionError):
        return repr(value)


def to_json(value: object, max_items: int) -> str:
    """Encode a value. max_items limits the size of each NumPy array in it."""
    encode = json.JSONEncoder(ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode
    try:
        return encode(value)
    except TypeError:
        return encode(plain(value, max_items))


def plain(value: object, max_items: int) -> object:
    """Convert what has one obvious form in JSON, such as numpy.int64(3), and leave the rest for the encoder to reject."""
    import datetime
    import decimal

    numpy = sys.modules.get("numpy")
    if isinstance(value, dict):
        return plain_dict(value, max_items)
    if isinstance(value, (list, tuple)):
        return [plain(item, max_items) for item in value]
    if isinstance(value, decimal.Decimal):
        return exact_float(str(value))
    if isinstance(value, (datetime.date, datetime.time)) and value == value:  # pandas.NaT is a date that differs from itself
        return value.isoformat()
    if numpy and isinstance(value, numpy.ndarray):
        return plain_array(numpy, value, max_items)
    if numpy and isinstance(value, numpy.generic):
        return plain_scalar(numpy, value)
    return value


def plain_dict(value: dict[object, object], max_items: int) -> dict[object, object]:
    converted = {}
    for key, item in value.items():
        name = key if isinstance(key, tuple) else plain(key, max_items)  # a list cannot be a key
        if name in converted:
            raise ValueError(f"two keys become {name!r}")
        converted[name] = plain(item, max_items)
    return converted


def plain_array(numpy: types.ModuleType, array: "Any", max_items: int) -> object:
    if array.size > max_items:
        raise ValueError(f"an array has more than {max_items} items")
    if array.dtype.kind in "biuU" or array.dtype == numpy.float64:
        return array.tolist()
    if type(array) is not numpy.ndarray:
        return array
    # Here tolist would add digits to a float32, and turn a time into a number of nanoseconds.
    return plain(list(array) if array.ndim else array[()], max_items)


def plain_scalar(numpy: types.ModuleType, scalar: "Any") -> object:
    kind = scalar.dtype.kind  # isinstance would take a timedelta64 for an integer
    if kind in "biu":
        return scalar.item()
    if kind == "f" and scalar.is_integer() and float(scalar) == scalar:
        return float(scalar)
    if kind == "f" and numpy.isfinite(scalar):
        return exact_float(numpy.format_float_scientific(scalar))  # float32(0.1) is 0.1, not 0.10000000149011612
    if kind == "f":
        return float(scalar)
    if kind == "M" and not numpy.isnat(scalar):
        return str(scalar)
    return scalar


def exact_float(digits: str) -> float:
    """Return the float that JSON writes with the same value."""
    import decimal

    number = float(digits)
    if decimal.Decimal(repr(number)) != decimal.Decimal(digits):
        raise ValueError(f"a float cannot hold {digits}; round it, or pass it as a string")
    return number


