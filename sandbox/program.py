"""The interpreter's side of a conversation, over descriptor 3; see doc.go.

It runs before the program and shares the interpreter with it, so it guards nothing:
it bounds the process, speaks for the program, and tells how it ended.

The host appends the other Python files to this one, so all of them share one namespace.
"""
import sys

sys.path[:] = filter(None, sys.path)  # as with -I, which would ignore PYTHONHASHSEED
sys.modules["ssl"] = None  # asyncio does without it, and it takes a tenth of the start

import _ast
import asyncio
import builtins
import json
import keyword
import linecache
import os
import threading
import time
import traceback
import types

del sys.modules["ssl"]

FD = 3
FILE = "program.py"
FILES = "/files"
HOLD = b'{"hold":true}'
MOST_UNSAVED = 20  # the number of failures after which saving stops
PATIENCE = 1000  # rounds of the loop in which a program may keep busy before it is told an answer


class ToolError(Exception):
    """A call that failed: kind says how, name what was called. retry_after is the delay of a rate limit in seconds, or None."""

    def __init__(self, kind, message, name, retry_after=None):
        super().__init__(f"{name}: {kind}: {message}")
        self.kind, self.message, self.name = kind, message, name
        self.retry_after = retry_after


class Returned(BaseException):
    """Carries the value of a return outside of any function."""

    def __init__(self, value=None):
        self.value = value


class Loop(asyncio.SelectorEventLoop):
    """The main thread's only event loop. It is re-entrant and cannot be closed.

    Tool results arrive on this loop, so every way of starting a loop must lead to it.
    """

    def close(self):
        pass

    def run_until_complete(self, future):
        if asyncio._get_running_loop() is not self:
            return super().run_until_complete(future)
        outer, scheduled = asyncio.current_task(), len(self._ready)
        future = asyncio.ensure_future(future, loop=self)
        if outer:
            asyncio.tasks._leave_task(self, outer)
        try:
            while not future.done():
                self._run_once()
        finally:
            if outer:
                asyncio.tasks._enter_task(self, outer)
            for _ in range(scheduled):  # the interrupted iteration still pops this many callbacks
                self.call_soon(lambda: None)
        return future.result()

    def run(self, main, **_):
        """Like asyncio.run. Unless nested, it cancels the tasks that main leaves behind."""
        try:
            return self.run_until_complete(main)
        finally:
            if not self.is_running() and (left := asyncio.all_tasks(self)):
                for task in left:
                    task.cancel()
                self.run_until_complete(asyncio.gather(*left, return_exceptions=True))


class Runner:
    """asyncio.Runner on the shared loop."""

    def __init__(self, loop):
        self.run, self.close, self.get_loop = loop.run_until_complete, loop.close, lambda: loop

    def __enter__(self):
        return self

    def __exit__(self, *_):
        pass


def share(loop):
    """Point asyncio's entry points at the loop. Other threads and processes keep their own."""
    owner = os.getpid(), threading.get_ident()

    def redirect(name, shared):
        original = getattr(asyncio, name, None)
        setattr(asyncio, name, lambda *args, **named: (
            shared if (os.getpid(), threading.get_ident()) == owner else original)(*args, **named))

    asyncio.set_event_loop(loop)
    redirect("run", loop.run)
    redirect("new_event_loop", lambda: loop)
    redirect("Runner", lambda **_: Runner(loop))
    # Models import this package to get a re-entrant loop, which they already have.
    sys.modules["nest_asyncio"] = types.SimpleNamespace(apply=lambda loop=None: None)


class Clock:
    """The time of day of a repeatable program. It depends only on what the program does and receives."""

    def __init__(self, milliseconds):
        self.ns = milliseconds * 1_000_000

    def reach(self, ns):
        self.ns = max(self.ns, ns)

    def time_ns(self):
        self.ns += 1000  # so that a loop that waits for a later time ends
        return self.ns

    def time(self):
        return self.time_ns() / 1e9

    def install(self):
        import datetime
        import gc

        block, pause, strftime = time.sleep, asyncio.sleep, time.strftime

        def sleep(seconds):
            start = self.ns
            block(seconds)
            self.reach(start + int(seconds * 1e9))

        async def sleep_async(delay, result=None):
            start = self.ns
            await pause(delay)
            self.reach(start + int(delay * 1e9))
            return result

        def default_to_now(convert):
            return lambda seconds=None: convert(self.time() if seconds is None else seconds)

        time.time, time.time_ns, time.sleep, asyncio.sleep = self.time, self.time_ns, sleep, sleep_async
        time.gmtime, time.localtime, time.ctime = map(default_to_now, (time.gmtime, time.localtime, time.ctime))
        time.strftime = lambda layout, at=None: strftime(layout, at or time.localtime())
        # These types reject assignment, and a subclass would change repr and isinstance.
        gc.get_referents(datetime.date.__dict__)[0]["today"] = classmethod(lambda cls: cls.fromtimestamp(self.time()))
        gc.get_referents(datetime.datetime.__dict__)[0].update(
            now=classmethod(lambda cls, tz=None: cls.fromtimestamp(self.time(), tz)),
            utcnow=classmethod(lambda cls: cls.now(datetime.timezone.utc).replace(tzinfo=None)))


def seed_random(seed):
    """Make random and uuid4 repeatable. os.urandom and secrets stay unpredictable."""
    import random
    import uuid

    source, reseed = random.Random(seed), random.Random.seed
    random.Random.seed = lambda self, a=None, version=2: reseed(self, source.getrandbits(128) if a is None else a, version)
    random.seed = random._inst.seed
    random.seed()
    uuid.uuid4 = lambda: uuid.UUID(int=source.getrandbits(128), version=4)
    os.register_at_fork(after_in_child=lambda: (reseed(source), random.seed()))


class Calls:
    """The calls of the program, each with the future of its answer."""

    def __init__(self, loop, most_open, largest, clock, files):
        self.loop, self.largest, self.clock, self.files = loop, largest, clock, files
        self.count, self.open, self.unread = 0, {}, bytearray()
        self.told, self.passed, self.last_change = [], 0, 0
        self.room = asyncio.Semaphore(most_open)
        self.abandoned = set()  # the numbers of the calls whose tasks were cancelled before the answer
        loop.add_reader(FD, self.read)

    async def make(self, name, arguments):
        if asyncio.get_running_loop() is not self.loop:
            raise RuntimeError("tools can only be called on the main thread's event loop; use asyncio.gather for concurrency")
        try:
            encoded = to_json(arguments, max_items=self.largest)
            encoded.encode()
        except (TypeError, ValueError, RecursionError) as error:
            raise ToolError("InvalidArguments", f"the arguments are not JSON: {error}", name) from None
        if len(name) > 256:
            raise ToolError("UnknownTool", "the tool name is too long", name[:80])
        if len(encoded) > self.largest:
            raise ToolError("InvalidArguments", f"the arguments are longer than {self.largest} bytes", name)
        members = b'"name":%s,"arguments":%s' % (json.dumps(name).encode(), encoded.encode())
        if self.files and (name in self.files.save_before or self.files.is_sent(f'"{FILES}/', members)):
            return await self.files.call(name, arguments, members)
        return await self.request(name, members)

    async def request(self, name, members, content=None):
        """Make a call. content is that of a change to a file."""
        await self.room.acquire()
        self.count += 1
        number = self.count
        answer = self.open[number] = self.loop.create_future()
        send(b'{"call":%d,"abandoned":%d,%s}\n' % (number, min(self.abandoned, default=0), members))
        if content is not None:
            self.last_change = number
            send(content)
        try:
            told = await answer
        finally:
            if number in self.open:  # the call stays in flight, so it keeps its slot until its answer arrives
                self.abandoned.add(number)
            else:
                self.room.release()
        if "kind" in told:
            raise ToolError(told["kind"], told["text"], name, told.get("retry_after"))
        return told["value"] if "value" in told else told["text"]

    def read(self):
        piece = os.read(FD, 1 << 16)
        if not piece:
            os._exit(0)
        start = len(self.unread)
        self.unread += piece
        if self.unread.find(b"\n", start) < 0:
            return
        *lines, self.unread = self.unread.split(b"\n")
        waits = len(self.told) > 0
        if HOLD in lines:
            self.loop.stop_timers()
        self.told += [line for line in lines if line != HOLD]
        if self.told and not waits:
            self.tell()

    def tell(self):
        """Tell the program its next answer once it has done all that it can do without.

        So the order of its calls follows from that of the answers and not from how fast
        they come, and a program that is run again makes the same calls.
        """
        if self.loop._ready and self.passed < PATIENCE:
            self.passed += 1
        else:
            self.passed = 0
            told = readable(self.told.pop(0))
            self.clock.reach(told.get("at", 0) * 1_000_000)
            answer = self.open.pop(told["answer"])
            if not answer.done():
                answer.set_result(told)
            if told["answer"] in self.abandoned:
                self.room.release()
        if self.told:
            self.loop.call_soon(self.tell)


class Files:
    """The directory /files. Each change to a regular file in it is sent to the host as a call."""

    def __init__(self, told, source):
        import hashlib

        self.digest = lambda content: hashlib.sha256(content).hexdigest()
        self.largest, self.save_before = told["largest"], told.get("save_before", ())
        self.stored = {}  # by path, the digest of the content that the host has
        self.rejected = {}  # by path, the digest of a change that failed (None for a deletion), and why
        self.unsaved = {}  # by path, why the latest attempt to save left it out
        self.lock, self.calls, self.variables = asyncio.Lock(), None, None
        for file in told.get("initial", ()):
            self.put(file["path"], source.read(file["size"]))

    def put(self, path, content):
        os.makedirs(os.path.dirname(path), exist_ok=True)
        with open(path, "wb") as file:
            file.write(content)
        self.stored[path] = self.digest(content)

    def read(self, path):
        with open(os.open(path, os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            size = os.fstat(file.fileno()).st_size
            if size > self.largest:
                raise OSError(0, f"it is larger than {self.largest} bytes")
            return file.read(size)

    def scan(self):
        """Return the paths of the regular files, and note everything else as unsaved."""
        paths, directories = [], [FILES]
        while directories:
            directory = directories.pop()
            try:
                for entry in list(os.scandir(directory)):
                    if entry.is_dir(follow_symlinks=False):
                        directories.append(entry.path)
                    elif entry.is_file(follow_symlinks=False):
                        paths.append(entry.path)
                    else:
                        self.unsaved[entry.path] = "it is not a regular file"
            except OSError as error:
                self.unsaved[directory] = error.strerror
        return sorted(paths)

    async def save(self):
        """Save each change. Deletions come last, so that a file is not lost if its new name is rejected."""
        self.unsaved = {}
        paths = self.scan()
        deleted = sorted(self.stored.keys() - paths - self.unsaved.keys())
        for path in paths:
            if len(self.unsaved) >= MOST_UNSAVED:
                self.unsaved[FILES] = f"saving stopped at {path}, after too many failures"
                return
            try:
                content = self.read(path)
            except OSError as error:
                self.unsaved[path] = error.strerror
                continue
            for other in [other for other in deleted if path.startswith(other + "/") or other.startswith(path + "/")]:
                deleted.remove(other)  # a file has replaced a directory, or the reverse
                await self.send(other, None)
            await self.send(path, content)
        incomplete = bool(self.unsaved)
        for path in deleted:
            if incomplete:
                self.unsaved[path] = "it was not deleted, because another change was not saved"
            else:
                await self.send(path, None)

    async def send(self, path, content):
        """Save a file's content, or its deletion if that is None. A change that failed is not sent again."""
        digest = None if content is None else self.digest(content)
        if digest == self.stored.get(path):
            return
        if path not in self.rejected or self.rejected[path][0] != digest:
            change = {"path": path, "size": len(content or b""), "deleted": content is None, "base": self.stored.get(path, "")}
            while self.calls.last_change in self.calls.open:  # its task was cancelled, and only one may be in flight
                await asyncio.sleep(0.01)
            try:
                await self.calls.request(path, b'"change":' + json.dumps(change).encode(), content or b"")
            except ToolError as error:
                self.rejected[path] = digest, f"{error.kind}: {error.message}"
            else:
                self.rejected.pop(path, None)
                self.stored[path] = digest
                if content is None:
                    del self.stored[path]
                return
        self.unsaved[path] = self.rejected[path][1]

    def is_sent(self, quoted_path: str, members: bytes) -> bool:
        """Report whether a call has a reference, such as "base64:/files/a", to a path whose JSON starts with quoted_path."""
        return any(f'"{form}{quoted_path[1:]}'.encode(errors="replace") in members for form in self.save_before if form.endswith(":"))

    async def call(self, name, arguments, members):
        """Call a tool that uses the files. It sees the program's changes, and the program sees those of a file tool."""
        async with self.lock:
            await self.save()
            for path, why in self.unsaved.items():
                if self.is_sent(json.dumps(path, ensure_ascii=False), members):  # the server would get the old content
                    raise ToolError("InvalidArguments", f"cannot send {path}, which was not saved: {why}", name)
            if name in ("write_file", "edit_file", "delete_file"):
                result = await self.calls.request(name, members)
                try:
                    self.repeat(name, arguments)
                except (OSError, KeyError):
                    pass  # the copy stays as it is, so the host rejects a later change to it
                return result
        return await self.calls.request(name, members)

    def repeat(self, name, arguments):
        """Apply a file tool's change to the program's copy, unless that has unsaved changes."""
        path = arguments["path"]
        if not path.startswith(FILES + "/"):
            return
        content = self.read(path) if os.path.lexists(path) else None
        if self.stored.get(path) != (None if content is None else self.digest(content)):
            return
        if name == "write_file":
            self.put(path, arguments["content"].encode())
        elif name == "delete_file":
            os.remove(path)
            del self.stored[path]
        elif content is not None:
            old, new = arguments["old"].encode(), arguments["new"].encode()
            if old not in content:
                old, new = (text.replace(b"\r\n", b"\n").replace(b"\n", b"\r\n") for text in (old, new))
            self.put(path, content.replace(old, new, 1))

    def finish(self):
        """Save the changes of a program that has ended, and describe those that were not saved."""
        import gc
        import io

        for file in gc.get_objects():  # files that the program has left open
            if issubclass(type(file), (io.TextIOWrapper, io.BufferedWriter, io.BufferedRandom)):
                try:
                    file.flush()
                except (OSError, ValueError):
                    pass
        loop = self.calls.loop
        for task in asyncio.all_tasks(loop):
            task.cancel()
        loop.run_until_complete(self.save())
        return [f"{path}: {why}" for path, why in sorted(self.unsaved.items())[:2 * MOST_UNSAVED]]


def readable(line):
    """An answer; one that Python cannot hold is the failure of its call."""
    try:
        return json.loads(line)
    except (ValueError, RecursionError, MemoryError) as error:
        number = int(line[len(b'{"answer":'):line.index(b",")])
        return {"answer": number, "kind": "McpProtocolError",
                "text": f"its result cannot be read by a program: {type(error).__name__}"}


def send(frame):
    while frame:
        frame = frame[os.write(FD, frame):]


def receive():
    """Return the program, and its Files or None. Nothing follows them until the program makes a call."""
    with open(FD, "rb", closefd=False) as source:
        line = source.readline()
        if not line.endswith(b"\n"):
            os._exit(0)
        told = json.loads(line)
        return told, Files(told["files"], source) if "files" in told else None


def bind(calls, names):
    async def call_tool(name, /, arguments=None, **named):
        return await calls.make(name, {**(arguments or {}), **named})

    async def list_tools(**query):
        return await calls.make("list_tools", query)

    async def get_tool_info(name=None, /, **query):
        return await calls.make("get_tool_info", query if name is None else {"name": name, **query})

    def binding(name):
        async def bound(**arguments):
            return await calls.make(name, arguments)

        bound.__name__ = bound.__qualname__ = name
        return bound

    own = {
        "__name__": "__main__", "__builtins__": builtins, "ToolError": ToolError, "asyncio": asyncio, "json": json,
        "call_tool": call_tool, "list_tools": list_tools, "get_tool_info": get_tool_info,
    }
    for name in names:
        if name.isidentifier() and not keyword.iskeyword(name) and not hasattr(builtins, name) and name not in own:
            own[name] = binding(name)
    builtins.exit = builtins.quit = sys.exit
    return own


def returns(node):
    """Replace each return outside of a function by an exception with its value."""
    for field, inner in ((field, getattr(node, field, None)) for field in node._fields):
        for index, child in enumerate(inner if isinstance(inner, list) else [inner]):
            if isinstance(child, (_ast.FunctionDef, _ast.AsyncFunctionDef, _ast.ClassDef, _ast.Lambda)):
                continue
            if isinstance(child, _ast.Return):
                raised = _ast.Raise(exc=_ast.Call(
                    func=_ast.Name(id="__returned__", ctx=_ast.Load()), args=[child.value] if child.value else [],
                    keywords=[]), cause=None)
                for made in (raised, raised.exc, raised.exc.func):
                    for place in ("lineno", "col_offset", "end_lineno", "end_col_offset"):
                        setattr(made, place, getattr(child, place))
                inner[index] = raised
            elif isinstance(child, _ast.AST):
                returns(child)


def is_main_guard(node):
    return isinstance(node, _ast.If) and isinstance(node.test, _ast.Compare) and getattr(node.test.left, "id", "") == "__name__"


def compiled(code):
    tree = compile(code, FILE, "exec", _ast.PyCF_ONLY_AST | _ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
    body = tree.body
    if body and is_main_guard(body[-1]):
        body = body[-1].body
    last = body[-1] if body else None
    if isinstance(last, _ast.Expr):
        body[-1] = _ast.Return(
            value=last.value, lineno=last.lineno, col_offset=last.col_offset,
            end_lineno=last.end_lineno, end_col_offset=last.end_col_offset)
    returns(tree)
    return compile(tree, FILE, "exec", _ast.PyCF_ALLOW_TOP_LEVEL_AWAIT)
