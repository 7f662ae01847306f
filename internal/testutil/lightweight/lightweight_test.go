package lightweight

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	cmap "github.com/orcaman/concurrent-map"

	"github.com/psych-systems/psych-go/internal/storage/synchook"
)

// reportVariable makes the test print its settings and return.
const reportVariable = "PSYCH_REPORT_SETTINGS"

func TestSettings_ApplyOnlyToTheTestsOwnProcess(t *testing.T) {
	if os.Getenv(reportVariable) != "" {
		fmt.Println(cmap.SHARD_COUNT, synchook.Pragma)
		return
	}
	const light, product = "1 synchronous(OFF)", "32 synchronous(FULL)"
	for _, c := range []struct {
		name, argument string
		environment    []string
		want           string
	}{
		{"a test", "-test.count=1", []string{childVariable + "="}, light},
		{"a test's child", "-test.count=1", nil, product},
		{"a benchmark", "-test.bench=.", []string{childVariable + "="}, product},
	} {
		process := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$", c.argument)
		process.Env = append(os.Environ(), reportVariable+"=1")
		process.Env = append(process.Env, c.environment...)
		output, err := process.Output()
		if got, _, _ := strings.Cut(string(output), "\n"); err != nil || got != c.want {
			t.Errorf("%s has %q (%v), want %q", c.name, got, err, c.want)
		}
	}
}
