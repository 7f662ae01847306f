package npm

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// oldestNode is the oldest major version of Node.js that the project supports. tools/need-node checks the same.
const oldestNode = 26

// Node is like [Serve], but returns only the server's origin, such as http://127.0.0.1:40001.
func Node(tb testing.TB, directory, script string, arguments ...string) string {
	tb.Helper()
	return Serve(tb, directory, script, arguments...).Origin()
}

// needNode skips the test, or fails it in CI, unless the PATH has a supported Node.js.
func needNode(tb testing.TB) {
	tb.Helper()
	testenv.Program(tb, "node")
	major, err := installedNode()
	if err != nil {
		tb.Fatalf("the version of Node.js cannot be read: %v", err)
	}
	if major < oldestNode {
		testenv.Unavailable(tb, fmt.Sprintf("this test needs Node.js %d or newer, but the PATH has version %d", oldestNode, major))
	}
}

// installedNode returns the major version of the Node.js on the PATH.
var installedNode = sync.OnceValues(func() (int, error) {
	version, err := exec.Command("node", "--version").Output()
	if err != nil {
		return 0, err
	}
	major, _, _ := strings.Cut(strings.TrimPrefix(string(version), "v"), ".")
	return strconv.Atoi(major)
})
