"""Runs an agent in a test, with the real runtime and a scripted model."""

import base64
import hashlib
import json
import os
import re
import shutil
import subprocess
import tempfile
import time
import uuid
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from ._errors import PsychError
from ._sync import Client

__all__ = ["ServedClient", "serve"]

# The runtime gets only these variables from the test's environment, so that it has no provider's key and no proxy.
_INHERITED = ("PATH", "SYSTEMROOT")
# The seconds for which the runtime may start, and stop.
_START = 60
_STOP = 5
# The price lets a Spec have max_cost.
_SCRIPTED = {"api": "scripted", "script": "script.json", "prices": {"*": {"input": 0, "output": 0}}}
# An endpoint that sets one of these fields is the test's own, and is not scripted.
_OWN_ENDPOINT = ("api", "base_url", "credential", "auth")
# The runtime needs its issuer before it has chosen a port, so that cannot be its URL. This name never resolves.
_ISSUER = "https://runtime.invalid"
_TOKEN_KEY = "test-token-key"


class ServedClient(Client):
    """The client that serve yields. url and token let you connect your own, such as an AsyncClient.

    An MCP server verifies identity tokens with issuer, and with the keys at jwks_url.
    """

    def __init__(self, url: str, token: str, issuer: str = _ISSUER) -> None:
        super().__init__(url, token, retry_for=3)
        self.url = url
        self.token = token
        self.issuer = issuer
        self.jwks_url = f"{url}/.well-known/jwks.json"


@contextmanager
def serve(
    spec: str | os.PathLike[str] | Mapping[str, Any],
    turns: Sequence[Mapping[str, Any]] | Mapping[str, Sequence[Mapping[str, Any]]],
    *,
    endpoints: Sequence[str] = (),
    config: Mapping[str, Any] | None = None,
    secrets: Mapping[str, str] | None = None,
    env: Mapping[str, str] | None = None,
) -> Iterator[ServedClient]:
    """Runs "runtime serve" for a with block, with a Spec's path or fields and the turns of a scripted model.

    turns is one list, or a list for each agent by name. The client is a delegate and an approver of the tenant "test", secrets
    are that tenant's, and env adds environment variables. endpoints lists the model endpoints that the Spec names, which follow
    the script too. config replaces top-level fields of the configuration. But its model, and each of its models, is merged into
    the scripted endpoint unless it sets api, base_url, credential or auth.
    """
    binary = _find_binary()
    token = f"psych_{uuid.uuid4().hex}"
    config = _complete(config or {}, endpoints)
    with tempfile.TemporaryDirectory(prefix="psych-") as directory:
        for name, content in _files(spec, turns, token, config, secrets or {}).items():
            Path(directory, name).touch(0o600)
            Path(directory, name).write_text(json.dumps(content, ensure_ascii=False), encoding="utf-8")
        inherited = {name: os.environ[name] for name in _INHERITED if name in os.environ}
        environment = {**inherited, "HOME": directory, **(env or {})}
        log = Path(directory, "runtime.log")
        command = [binary, "serve", "--config", "runtime.json"]
        with log.open("wb") as output:
            process = subprocess.Popen(command, cwd=directory, env=environment, stdin=subprocess.DEVNULL, stdout=output, stderr=output)
        try:
            with ServedClient(_wait_for_url(process, log), token, config["identity_issuer"]) as client:
                yield client
        finally:
            _stop(process)


def _find_binary() -> str:
    named = os.environ.get("PSYCH_RUNTIME")
    found = shutil.which(named or "runtime")
    if found is None:
        problem = f"PSYCH_RUNTIME is {named!r}, which is not a program" if named else 'the command "runtime" is not on the PATH'
        raise PsychError(f"{problem}; install the runtime of Psych for Go, and add it to the PATH or set PSYCH_RUNTIME to its path")
    return os.path.abspath(found)


def _complete(config: Mapping[str, Any], endpoints: Sequence[str]) -> dict[str, Any]:
    """Returns the test's configuration with its model endpoints and its issuer filled in."""
    models: dict[str, object] = {name: {} for name in endpoints} | dict(config.get("models") or {})
    http = config.get("http") or {}
    public_url = (http.get("public_url") or "").rstrip("/")  # as the runtime does for its default issuer
    return {
        **config,
        "model": _endpoint(config.get("model", {})),
        "models": {name: _endpoint(fields or {}) for name, fields in models.items()},
        "identity_issuer": config.get("identity_issuer") or public_url or _ISSUER,
    }


def _endpoint(fields: object) -> object:
    """Merges an endpoint's fields into the scripted endpoint, unless they select another.

    An empty value, as from a missing environment variable, selects none. The runtime would use a provider's public endpoint for it.
    """
    if not isinstance(fields, Mapping) or any(fields.get(name) for name in _OWN_ENDPOINT):
        return fields
    return _SCRIPTED | {name: value for name, value in fields.items() if name not in _OWN_ENDPOINT}


def _files(spec: object, turns: object, token: str, config: Mapping[str, Any], secrets: Mapping[str, str]) -> dict[str, object]:
    """Returns the content of each file of the deployment, by name."""
    path = os.path.abspath(spec) if isinstance(spec, str | os.PathLike) else None
    digest = hashlib.sha256(token.encode()).hexdigest()
    token_key = base64.b64encode(os.urandom(32)).decode()
    files: dict[str, object] = {
        "runtime.json": {
            "store": "sqlite:psych.db",
            "specs": path or "spec.json",
            "secrets": {"file": "secrets.json", "token_key": _TOKEN_KEY},
            "http": {"listen": "127.0.0.1:0", "tokens": "tokens.json"},
            "egress": {"allow_cidrs": ["127.0.0.1/32"], "allow_http": True},
            **config,
        },
        "script.json": {"agents": dict(turns)} if isinstance(turns, Mapping) else {"turns": turns},
        "secrets.json": {"test": {"*": dict(secrets)}, "*": {"*": {_TOKEN_KEY: token_key}}},
        "tokens.json": [{"sha256": digest, "tenant": "test", "principal": "backend", "roles": ["delegate", "approver"]}],
    }
    return files if path else files | {"spec.json": spec}


def _wait_for_url(process: subprocess.Popen[bytes], log: Path) -> str:
    """The runtime chooses a free port, and prints its address once it listens."""
    deadline = time.monotonic() + _START
    while True:
        has_exited = process.poll() is not None
        output = log.read_text(encoding="utf-8", errors="replace")
        if has_exited or time.monotonic() > deadline:
            problem = f"exited with status {process.returncode}" if has_exited else f"did not start within {_START} seconds"
            raise PsychError(f"runtime serve {problem}:\n{output.strip()}")
        if address := re.search(r"HTTP interface is at (\S+)\s", output):
            return f"http://{address[1]}"
        time.sleep(0.02)


def _stop(process: subprocess.Popen[bytes]) -> None:
    process.terminate()
    try:
        process.wait(_STOP)
    except subprocess.TimeoutExpired:
        process.kill()
        process.wait()
