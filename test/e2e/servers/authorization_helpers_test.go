package servers_test

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// anyAudience accepts every audience, for tests that check only what is sent.
func anyAudience(string) bool { return true }

// checkFailure checks an error's kind and that its message contains each of substrings.
func checkFailure(t testing.TB, label string, err error, kind failure.Kind, substrings ...string) {
	t.Helper()
	if failure.KindOf(err) != kind {
		t.Errorf("%s: got %s (%v), want %s", label, failure.KindOf(err), err, kind)
	}
	for _, one := range substrings {
		if !strings.Contains(fmt.Sprint(err), one) {
			t.Errorf("%s: %q does not say %q", label, err, one)
		}
	}
}

// callOnce runs an agent that calls one tool, and returns the results of the call and the Run.
func callOnce(t testing.TB, runtime *psych.Runtime, scope messages.Scope, version spec.Version, tool string) (journal.ToolCallFinished, journal.RunFinished) {
	t.Helper()
	run, err := runtime.Start(t.Context(), scope, version, tool)
	if err != nil {
		t.Fatal(err)
	}
	got := harness.Follow(t, run)
	for _, finished := range got.Finished {
		return finished, got.End
	}
	return journal.ToolCallFinished{}, got.End
}

// checkCall checks that a call of the tool succeeds.
func checkCall(t testing.TB, label string, runtime *psych.Runtime, version spec.Version, tool string) {
	t.Helper()
	if got, end := callOnce(t, runtime, harness.Acme, version, tool); got.Outcome != journal.OutcomeOK {
		t.Errorf("%s: the call ended %s, %q, and the run %+v", label, got.Outcome, got.Result, end.Error)
	}
}

// forms returns the token requests of a grant type.
func forms(as *mcptest.AuthorizationServer, grant string) (all []url.Values) {
	for _, request := range as.Requests(grant) {
		if request.About(mcptest.TokenEndpoint) {
			all = append(all, request.Form())
		}
	}
	return all
}

// grantOf returns the grant status of a tenant's only connection. It returns the zero Grant unless there is
// exactly one connection with a grant.
func grantOf(t testing.TB, runtime *psych.Runtime, tenant string) psych.Grant {
	t.Helper()
	connections, err := runtime.Connections(t.Context(), tenant)
	// The connection that obtained a consent closes shortly after its successor opens.
	harness.Eventually(t, "the tenant has at most one connection", func() bool {
		if len(connections) > 1 {
			connections, err = runtime.Connections(t.Context(), tenant)
		}
		return len(connections) <= 1
	})
	if err != nil || len(connections) != 1 || connections[0].Grant == nil {
		return psych.Grant{}
	}
	return *connections[0].Grant
}

// logBuffer captures everything that a runtime logs, including debug lines and fields.
type logBuffer struct {
	logger *zap.Logger
	mu     sync.Mutex
	lines  strings.Builder
}

func newLogBuffer() *logBuffer {
	n := &logBuffer{}
	n.logger = zap.New(zapcore.NewCore(zapcore.NewJSONEncoder(zap.NewDevelopmentEncoderConfig()), zapcore.AddSync(n), zap.DebugLevel))
	return n
}

// Write implements [io.Writer].
func (n *logBuffer) Write(line []byte) (int, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lines.Write(line)
}

func (n *logBuffer) text() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.lines.String()
}
