# The part of the interpreter that finds what a program made but did not save. See program.py.

import os
import sys
import types

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable
    from typing import Any

    from packages import Imports
    from program import Files

MAX_DISCARDED = 20


def first_names(names: list[str]) -> list[str]:
    if len(names) <= MAX_DISCARDED:
        return names
    return [*names[:MAX_DISCARDED], f"and {len(names) - MAX_DISCARDED} more"]


class Workspace:
    """The directory in which the program starts. It ends with the program."""

    def __init__(self) -> None:
        self.root = os.getcwd()
        self.initial = set(os.listdir(self.root))
        self.temporary: set[str] = set()
        sys.addaudithook(self.note_temporary)

    def note_temporary(self, event: str, arguments: "tuple[Any, ...]") -> None:
        """A program or library that gets a file or directory from the module tempfile does not expect to keep it."""
        if event in ("tempfile.mkstemp", "tempfile.mkdtemp"):
            self.temporary.add(os.path.realpath(os.fsdecode(arguments[0])))

    def lost(self, files: "Files | None") -> list[str]:
        """Return the relative paths of the program's files, except those that have a copy in /files."""
        saved = set(files.stored.values()) if files else set()

        def has_copy(path: str) -> bool:
            try:
                return files is not None and bool(saved) and files.digest(files.read(path)) in saved
            except OSError:
                return False

        return sorted(os.path.relpath(path, self.root) for path in self.scan() if not has_copy(path))

    def scan(self) -> list[str]:
        """Return the new regular files. This is also the home directory, so libraries fill directories such as .cache."""
        paths = []
        directories = [self.root]
        while directories:
            directory = directories.pop()
            try:
                entries = list(os.scandir(directory))
            except OSError:  # the program has made it unreadable
                paths.append(directory)
                continue
            for entry in entries:
                is_initial = directory == self.root and entry.name in self.initial
                if is_initial or entry.path in self.temporary:
                    continue
                is_cache = entry.name.startswith(".") or entry.name == "__pycache__"
                if entry.is_file(follow_symlinks=False):
                    paths.append(entry.path)
                elif entry.is_dir(follow_symlinks=False) and not is_cache:
                    directories.append(entry.path)
        return paths


class Pictures:
    """The charts of matplotlib and the images of Pillow. Without a display, their show methods silently do nothing."""

    def __init__(self, imports: "Imports") -> None:
        self.shown: list[types.SimpleNamespace] = []
        imports.watchers["matplotlib.backend_bases"] = self.watch_matplotlib
        imports.watchers["PIL.Image"] = self.watch_pillow

    def watch_matplotlib(self, module: types.ModuleType) -> None:
        before(module.FigureManagerBase, "show", lambda manager: self.show_figure(manager.canvas.figure))
        before(module.FigureCanvasBase, "print_figure", lambda canvas: self.save_figure(canvas.figure))

    def watch_pillow(self, module: types.ModuleType) -> None:
        def show(image: "Any", title: "str | None" = None) -> None:
            self.show(image, f"a Pillow image of {image.width}x{image.height} pixels")

        module.Image.show = show  # the original may save a temporary file for a viewer, which cannot start
        before(module.Image, "save", self.save)

    # A program can clear a figure and draw another chart on it. That replaces the axes, so they identify a chart.

    def show_figure(self, figure: "Any") -> None:
        if figure.axes:
            title = figure.axes[0].get_title()
            self.show(figure.axes[0], f"the matplotlib figure '{title}'" if title else "a matplotlib figure")

    def save_figure(self, figure: "Any") -> None:
        for axes in figure.axes:
            self.save(axes)

    def show(self, picture: object, name: str) -> None:
        state = self.state_of(picture)
        if not state.name:
            self.shown.append(state)
        state.name = name

    def save(self, picture: object) -> None:
        self.state_of(picture).saved = True

    def state_of(self, picture: object) -> types.SimpleNamespace:
        """The state has no reference to the picture, so closing a figure still frees its memory."""
        state: types.SimpleNamespace = vars(picture).setdefault("_sandbox_state", types.SimpleNamespace(name="", saved=False))
        return state

    def lost(self) -> list[str]:
        """Name the pictures that were shown but never saved. As in a notebook, a figure that is still open counts as shown."""
        helpers = sys.modules.get("matplotlib._pylab_helpers")
        for manager in helpers.Gcf.get_all_fig_managers() if helpers else ():
            self.show_figure(manager.canvas.figure)
        return [state.name for state in self.shown if not state.saved]


def before(owner: type, method: str, notify: "Callable[[Any], None]") -> None:
    """Make a method call notify with its object first."""
    import functools

    original = getattr(owner, method)

    @functools.wraps(original)
    def notifying(self: object, *args: object, **named: object) -> object:
        notify(self)
        return original(self, *args, **named)

    setattr(owner, method, notifying)


