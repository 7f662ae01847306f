package commands_test

import (
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/goccy/go-yaml"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestCompose_HealthCheckBypassesTheProxy(t *testing.T) {
	t.Parallel()
	python := testenv.Program(t, "python3")
	runtime := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer runtime.Close()
	proxy := httptest.NewServer(http.NotFoundHandler())
	defer proxy.Close()
	compose, err := yaml.YAMLToJSON([]byte(harness.ReadFile(t, "deploy/compose/compose.yaml")))
	must(t, err)
	script := gjson.GetBytes(compose, "services.runtime.healthcheck.test.3").Str
	check := exec.CommandContext(t.Context(), python, "-c", replaceOnce(t, script, "http://127.0.0.1:8080", runtime.URL))
	check.Env = []string{"HTTP_PROXY=" + proxy.URL, "http_proxy=" + proxy.URL}
	if out, err := check.CombinedOutput(); err != nil {
		t.Errorf("%v: %s", err, out)
	}
}

func TestReleaseImage_LogsInOnlyToANamedRegistry(t *testing.T) {
	t.Parallel()
	bash := testenv.Program(t, "bash")
	testenv.DependOnSources("tools/release")
	// The script calls this function instead of the program. It fails, so the script stops after its login.
	startup := filepath.Join(t.TempDir(), "startup")
	must(t, os.WriteFile(startup, []byte(`docker() { echo "docker $*"; return 1; }`), 0o600))
	const rejected = "IMAGE_REPOSITORY must start with the registry's host"
	for repository, want := range map[string]string{
		"acme/psych":               rejected,
		"psych":                    rejected,
		"psych.example":            rejected,
		"acme/psych.go":            rejected,
		"docker.io/acme/psych":     "docker login docker.io ",
		"localhost/psych":          "docker login localhost ",
		"registry:5000/team/psych": "docker login registry:5000 ",
	} {
		script := exec.CommandContext(t.Context(), bash, testenv.Path("tools/release/image"), "push", "v1")
		script.Env = append(os.Environ(), "BASH_ENV="+startup, "IMAGE_REPOSITORY="+repository, "REGISTRY_USER=ann", "REGISTRY_PASSWORD=secret")
		if out, _ := script.CombinedOutput(); !strings.HasPrefix(string(out), want) {
			t.Errorf("%s: got %q, want %q", repository, out, want)
		}
	}
}
