"""Lets the agent change a copy of a local git repository, and prints the change as a patch."""

import hashlib
import os
import re
import subprocess
import sys
import uuid
from pathlib import Path

import psych_client

client = psych_client.Client(os.environ["PSYCH_URL"], os.environ["PSYCH_TOKEN"])


def directory(name: str) -> str:
    """Returns the name that the runtime gives the directory of a tenant or a principal in a writable mount."""
    readable = re.sub("[^a-zA-Z0-9]", "_", name)[:32]
    return f"{readable}-{hashlib.sha256(name.encode()).hexdigest()[:32]}"


def solve(repository: str, task: str) -> bytes:
    """Returns a patch for a local repository."""
    job = f"job-{uuid.uuid4().hex}"
    work = Path("jobs", directory("acme"), directory(job))
    subprocess.run(["git", "clone", "--quiet", "--no-local", "--", repository, work / "repo"], check=True)
    client.for_user(job).runs.start("coder", task).result()
    # The agent could have made the patch a link to one of our files, or a pipe that blocks.
    with open(os.open(work / "change.patch", os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as patch:
        return patch.read()


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: solve.py REPOSITORY TASK")
    sys.stdout.buffer.write(solve(sys.argv[1], sys.argv[2]))
