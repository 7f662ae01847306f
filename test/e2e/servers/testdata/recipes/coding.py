"""Tests docs/guides/coding-agent.md with the real shell server."""

import errno
import os
import subprocess
from pathlib import Path

from fixture import Call, Model, documents, equal, load, locate_launchers, outcomes, serve


def shell(command: str) -> Call:
    return "sh__run_command", {"command": command}


def git(*arguments: str) -> None:
    subprocess.run(["git", "-C", "mirror", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments], check=True)


Path("mirror").mkdir()
Path("mirror/a.txt").write_text("old\n")
git("init", "--quiet")
git("add", ".")
git("commit", "--quiet", "--message", "Start")

config, spec = documents()
locate_launchers(config, os.environ["SHELL_SERVER"])
finish = shell("cd /work/repo && " + spec["instructions"].splitlines()[-1])
(server,) = spec["mcp_servers"]
assert "timeout" in server
impatient = spec | {"name": "impatient", "mcp_servers": [server | {"timeout": "5s"}]}
per_run = spec | {"name": "per-run", "mcp_servers": [server | {"session": "run"}]}
model = Model()

with serve(model, [spec, impatient, per_run], config, "acme", ["delegate"]) as client:
    page = load()

    # Each patch has only its own job's change, and applies to the backend's clone.
    first = page.solve("mirror", model.script(shell("echo new > repo/a.txt"), finish))
    second = page.solve("mirror", model.script(shell("echo other > repo/b.txt"), finish))
    assert b"b.txt" in second and b"a.txt" not in second, second
    Path("first.patch").write_bytes(first)
    git("apply", "../first.patch")
    equal(Path("mirror/a.txt").read_text(), "new\n")

    try:
        page.solve("mirror", model.script(shell(f"ln -s {os.path.abspath('first.patch')} change.patch")))
        raise AssertionError("the backend has followed a link")
    except OSError as error:
        equal(error.errno, errno.ELOOP)

    # Two Runs of one principal share the mount.
    ann = client.for_user("ann")
    ann.runs.start("per-run", model.script(shell("echo left behind > note"))).result()
    assert "left behind" in ann.runs.start("per-run", model.script(shell("cat note"))).result().text

    # After a timeout, the next command is not held. On a busy machine, it may time out too.
    run = ann.runs.start("impatient", model.script(shell("sleep 600"), shell("true")))
    equal(run.result().status, "completed")
    assert outcomes(ann, run.id) in (["unknown", "ok"], ["unknown", "unknown"]), outcomes(ann, run.id)
