//testenv:gate This package costs more to link than to run.

package lightweight

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	cmap "github.com/orcaman/concurrent-map"

	"github.com/psych-systems/psych-go/internal/storage/sqliteconn"
)

// reportVariable makes the test print its settings and return.
const reportVariable = "PSYCH_REPORT_SETTINGS"

func TestSettings_ApplyOnlyToTheTestsOwnProcess(t *testing.T) {
	own := fmt.Sprint(cmap.SHARD_COUNT, " ", sqliteconn.SyncPragma)
	if os.Getenv(reportVariable) != "" {
		fmt.Println(own)
		return
	}
	if want := "1 synchronous(OFF)"; own != want {
		t.Errorf("under go test, the settings are %q, want %q", own, want)
	}
	const want = "32 synchronous(FULL)"
	for name, flags := range map[string][]string{
		"a test's child": nil,
		"a benchmark":    {"-test.paniconexit0", "-test.bench=."},
	} {
		process := exec.CommandContext(t.Context(), os.Args[0], append(flags, "-test.run=^"+t.Name()+"$")...)
		process.Env = append(os.Environ(), reportVariable+"=1")
		output, err := process.Output()
		if got, _, _ := strings.Cut(string(output), "\n"); err != nil || got != want {
			t.Errorf("%s has %q (%v), want %q", name, got, err, want)
		}
	}
}
