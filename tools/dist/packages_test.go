package main

import (
	"os/exec"
	"runtime"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestRelease_PackagesInstall(t *testing.T) {
	testenv.LargePeer(t, "builds and installs the release's packages")
	for _, name := range []string{"helm", "npm", "python3.15"} {
		testenv.Program(t, name)
	}
	out := t.TempDir()
	expectOutput(t, exec.Command("make", "-C", testenv.Path(), "release", "VERSION=v1.2.3-rc.1", "PLATFORMS=linux/"+runtime.GOARCH, "DIST="+out), "Wrote")
	t.Chdir(out)
	for _, step := range []struct{ script, want string }{
		{"sha256sum -c psych_v1.2.3-rc.1_checksums.txt | grep -c OK", "4"},
		{"helm template psych psych-1.2.3-rc.1.tgz --set image=psych", "helm.sh/chart: psych-1.2.3-rc.1"},
		{"python3.15 -m venv venv; venv/bin/pip install psych_client-1.2.3rc1-py3-none-any.whl", "psych-client-1.2.3rc1"},
		{`venv/bin/python -c 'import psych_client; print(psych_client.Client)'; ls venv/lib/*/site-packages/psych_client/py.typed`, "Client"},
		{"npm init --yes; npm install --no-audit ./psych-client-1.2.3-rc.1.tgz; npm ls", "psych-client@1.2.3-rc.1"},
		{`node -e 'import("psych-client").then((m) => console.log(m.Client))'; ls node_modules/psych-client/dist/index.d.ts`, "class Client"},
	} {
		expectOutput(t, exec.CommandContext(t.Context(), "bash", "-eo", "pipefail", "-c", step.script), step.want)
	}
}
