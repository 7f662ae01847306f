"""Tests examples/coding-agent with the real shell server."""

import errno
import os
import subprocess
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from fixture import Call, Model, check_pins, equal, example_documents, follow_readme, lasting_store, load, locate_launchers, outcomes, serve


def shell(command: str) -> Call:
    return "sh__run_process", {"command_line": command}


def git(*arguments: str) -> None:
    subprocess.run(["git", "-C", "mirror", "-c", "user.name=test", "-c", "user.email=test@example.com", *arguments], check=True)


def patches_every_edit(job: int) -> None:
    """The edits are slow, so a patch command that did not wait would miss them. The failed command skips nothing."""
    edits = [shell(f"sleep 0.3; echo {job}.{line} >> repo/a.txt") for line in range(3)]
    patch = page.solve("mirror", model.script([*edits, shell("false"), finish])).decode()
    assert patch.endswith(f"+{job}.0\n+{job}.1\n+{job}.2\n"), patch


Path("mirror").mkdir()
Path("mirror/a.txt").write_text("old\n")
git("init", "--quiet")
git("add", ".")
git("commit", "--quiet", "--message", "Start")

check_pins(os.environ["SHELL_SERVER"])
config, spec = example_documents()
locate_launchers(config, os.environ["SHELL_SERVER"])
finish = shell("cd /work/repo && " + spec["instructions"].splitlines()[-1])
(server,) = spec["mcp_servers"]
assert "timeout" in server
impatient = spec | {"name": "impatient", "mcp_servers": [server | {"timeout": "5s"}]}
per_run = spec | {"name": "per-run", "mcp_servers": [server | {"session": "run"}]}
model = Model()

model.scripts["hello.sh"] = [[shell("echo 'echo Hello' > repo/hello.sh")], [finish]]
with follow_readme(model, servers=os.environ["SHELL_SERVER"]) as output:
    assert "1 file changed, 1 insertion" in output()

with serve(model, [spec, impatient, per_run], config, "acme", ["delegate"]) as client:
    page = load("solve.py")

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

# There are more jobs than the tenant may have processes.
with serve(model, [spec], config, "acme", ["delegate"]):
    page = load("solve.py")
    jobs = config["tenants"]["acme"]["max_processes"] + 2
    with ThreadPoolExecutor(jobs) as pool:
        list(pool.map(patches_every_edit, range(jobs)))

# The page holds no command, so a further rule does. The shell keeps its state in the mount, which outlasts a restart.
holding = {"name": "hold", "when": "args.command_line.contains('second')", "then": "ask"}
config |= lasting_store() | {"rules": [*config["rules"], holding]}
with serve(model, [spec], config, "acme", ["delegate", "approver"]) as client:
    steps = [shell("echo first > steps"), shell("false"), shell("echo second >> steps"), shell("cat steps")]
    run = client.for_user("ann").runs.start("coder", model.script(steps))
    equal(len(run.result().waits), 1)
with serve(model, [spec], config, "acme", ["delegate", "approver"]) as client:
    ann = client.for_user("ann")
    run = ann.runs.get(run.id)
    run.result().waits[0].approve()
    assert "first\nsecond" in run.result().text, run.result().text
    equal(outcomes(ann, run.id), ["ok", "error", "ok", "ok"])
