"""Writes zoneinfo.zip from the PyPI package tzdata, which CPython's maintainers build from IANA's public-domain database.

The same version always gives the same bytes. To update the zones, raise VERSION and run "go generate" here.
"""

import pathlib
import subprocess
import sys
import tempfile
import zipfile

VERSION = "2026.6"

with tempfile.TemporaryDirectory() as directory:
    download = ["download", "--quiet", "--no-deps", "--only-binary=:all:", "--dest", directory, f"tzdata=={VERSION}"]
    subprocess.run([sys.executable, "-m", "pip", *download], check=True)
    (wheel,) = pathlib.Path(directory).glob("*.whl")
    with zipfile.ZipFile(wheel) as source, zipfile.ZipFile(pathlib.Path(__file__).with_name("zoneinfo.zip"), "w") as target:
        for zone in sorted(source.read("tzdata/zones").decode().split()):
            entry = zipfile.ZipInfo(zone)
            entry.create_system = 3  # the default depends on the platform
            target.writestr(entry, source.read(f"tzdata/zoneinfo/{zone}"))
