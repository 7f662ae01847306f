# The last part of the interpreter: it runs the program and reports the result. See program.py.

import contextlib
import json
import linecache
import os
import sys
import traceback

TYPE_CHECKING = False
if TYPE_CHECKING:
    from typing import Any

    from discarded import Pictures, Workspace, first_names
    from program import FD, FILE, FILES, Calls, Clock, Files, Loop, Returned, bind, bound, compiled, receive, seed_random, send, share
    from values import jsonable


def limit_of(error: BaseException) -> "str | None":
    """The limit that an exception tells of, None for any other."""
    if isinstance(error, MemoryError):
        return "memory"
    if isinstance(error, RuntimeError) and "can't start new thread" in str(error):
        return "processes"
    if isinstance(error, OSError) and error.errno is not None:
        return {11: "processes", 23: "files", 24: "files", 27: "disk", 28: "disk"}.get(error.errno)
    return None


def run(told: "dict[str, Any]", files: "Files | None") -> dict[str, object]:
    loop = Loop()
    share(loop)
    clock = Clock(told.get("start", 0))
    if "start" in told:
        clock.install()
        seed_random(told.get("seed", 0))
    calls = Calls(loop, told["most_open"], told["largest_arguments"], clock, files)
    own = bind(calls, told["bindings"])
    if files:
        files.calls, files.variables = calls, own  # an open file must not be collected before finish flushes it
    own["__returned__"] = Returned
    try:
        coroutine = eval(compiled(told["code"]), own)  # None unless the program awaits at the top level
        if coroutine is not None:
            loop.run(coroutine)
    except Returned as returned:
        return {} if returned.value is None else {"value": jsonable(returned.value)}
    return {}


def ended(told: "dict[str, Any]", files: "Files | None") -> dict[str, object]:
    try:
        return run(told, files)
    except SystemExit as error:
        if not error.code:
            return {}
        return {"traceback": f"SystemExit: {error.code}"}
    except BaseException as error:
        where = error.__traceback__
        while where is not None and where.tb_frame.f_code.co_filename != FILE:
            where = where.tb_next
        report = traceback.TracebackException(type(error), error, where)
        report.stack = traceback.StackSummary.from_list(
            frame for frame in report.stack if frame.filename != "<string>" and not frame.filename.endswith("asyncio/base_events.py"))
        return {"traceback": "".join(report.format()), "limit": limit_of(error)}


os.closerange(FD + 1, 1 << 30)  # what the host itself was started with
os.set_inheritable(FD, False)
os.environ.pop("PYTHONHASHSEED", None)
sys.stdout.reconfigure(line_buffering=True)  # type: ignore[union-attr]
send(b'{"ready":true}\n')
told, files = receive()
linecache.cache[FILE] = (len(told["code"]), None, told["code"].splitlines(True), FILE)
bound(told["limits"])
if "VIRTUAL_ENV" in os.environ:
    import site

    site.main()  # the interpreter was started without it, to save time
workspace = Workspace()
pictures = Pictures()
end = ended(told, files)
if files and not end.get("limit"):  # a file may be incomplete after a limit was reached
    try:
        end["unsaved"] = files.finish()
    except BaseException as error:
        end["unsaved"] = [f"{FILES}: saving failed with {error!r}"]
if not end.get("limit"):
    try:
        end["discarded"] = first_names(pictures.lost() + workspace.lost(files))
    except BaseException as error:
        end["discarded"] = [f"unknown, because the search failed with {error!r}"]
for stream in (sys.stdout, sys.stderr):
    with contextlib.suppress(Exception):
        stream.flush()
said = json.dumps({"end": end}, ensure_ascii=False, allow_nan=False, separators=(",", ":"))
send(said.encode(errors="replace") + b"\n")
os._exit(0)
