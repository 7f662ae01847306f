package conformance_test

import (
	"context"
	"embed"
	"encoding/json"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/psych-systems/psych-go/internal/testutil/npm"
)

// scenarioTimeout limits one scenario, including the start of Node.js.
const scenarioTimeout = 2 * time.Minute

//go:embed package.json package-lock.json
var pinned embed.FS

// suite is the installed suite.
type suite struct{ directory string }

func install(t *testing.T) suite {
	t.Helper()
	directory := npm.Install(t, "conformance", pinned)
	return suite{directory: filepath.Join(directory, "node_modules/@modelcontextprotocol/conformance")}
}

// requirements is the suite's list of scenarios for one revision.
type requirements struct {
	Client    []string `yaml:"client"`
	Server    []string `yaml:"server"`
	NotScored []struct {
		Scenario string `yaml:"scenario"`
		Leg      string `yaml:"leg"`
		Reason   string `yaml:"reason"`
	} `yaml:"not_scored"`
}

func (s suite) requirements(t *testing.T, revision string) requirements {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(s.directory, "requirements", revision+".yaml"))
	if err != nil {
		t.Fatal(err)
	}
	var read requirements
	if err := yaml.Unmarshal(text, &read); err != nil {
		t.Fatal(err)
	}
	return read
}

// check is one result that the suite reports.
type check struct {
	ID           string `json:"id"`
	Name         string `json:"name"`
	Status       string `json:"status"`
	ErrorMessage string `json:"errorMessage"`
}

func (c check) failed() bool { return c.Status == "FAILURE" || c.Status == "WARNING" }

// run runs one client scenario against this binary and returns its checks.
func (s suite) run(t *testing.T, scenario, revision string) []check {
	t.Helper()
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	return s.play(t, scenario, revision, "client", "--command", self)
}

// play runs one scenario against the client or server that the arguments specify.
func (s suite) play(t *testing.T, scenario, revision string, to ...string) []check {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), scenarioTimeout)
	defer cancel()
	results := t.TempDir()
	command := exec.CommandContext(ctx, "node", slices.Concat([]string{filepath.Join(s.directory, "dist/index.js")}, to, []string{
		"--scenario", scenario, "--spec-version", revision, "--output-dir", results, "--timeout", "60000", "--force",
	})...)
	command.Env = append(os.Environ(), asClient+"=1")
	command.WaitDelay = time.Second
	output, ended := command.CombinedOutput()
	files, err := filepath.Glob(filepath.Join(results, filepath.Dir(scenario), "*", "checks.json"))
	if err != nil || len(files) != 1 {
		t.Fatalf("the suite wrote %d results: %v\n%s", len(files), err, output)
	}
	text, err := os.ReadFile(files[0])
	if err != nil {
		t.Fatal(err)
	}
	var checks []check
	if err := json.Unmarshal(text, &checks); err != nil {
		t.Fatal(err)
	}
	// The suite exits with an error if a check failed or if the client itself did.
	if ended != nil && !slices.ContainsFunc(checks, check.failed) {
		t.Errorf("the suite failed: %v\n%s", ended, output)
	}
	return checks
}

// succeeded counts the successful checks with the given ID, or all successful checks if id is empty.
func succeeded(checks []check, id string) int {
	count := 0
	for _, one := range checks {
		if one.Status == "SUCCESS" && (id == "" || one.ID == id) {
			count++
		}
	}
	return count
}
