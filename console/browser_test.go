package console_test

import (
	"slices"
	"sync"
	"testing"

	"go.uber.org/goleak"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// Starting Node.js and Chromium costs more than most of these tests, so they share one browser. Each page still has its
// own profile.
var shared struct {
	sync.Mutex
	browser  *drive.Browser
	cleanups []func()
}

// slots limits the tests that run concurrently. Two let one test work while the other waits for the console to poll.
var slots = make(chan struct{}, 2)

func TestMain(m *testing.M) { goleak.VerifyTestMain(closingBrowser{m}) }

type closingBrowser struct{ *testing.M }

func (m closingBrowser) Run() int {
	code := m.M.Run()
	for _, cleanup := range slices.Backward(shared.cleanups) {
		cleanup()
	}
	return code
}

// browserOwner is the test that starts the browser, with its cleanups postponed until all tests have finished.
type browserOwner struct{ testing.TB }

func (browserOwner) Cleanup(cleanup func()) { shared.cleanups = append(shared.cleanups, cleanup) }

// Failed is false, because a test that has finished cannot log the browser's output.
func (browserOwner) Failed() bool { return false }

// useBrowser makes a test parallel and returns the shared browser. Call it once, at the start of the test.
func useBrowser(t *testing.T) *drive.Browser {
	t.Helper()
	testenv.Program(t, "chromium") // only the first test starts the browser, but each must skip outside its tier
	t.Parallel()
	slots <- struct{}{}
	t.Cleanup(func() { <-slots })
	shared.Lock()
	defer shared.Unlock()
	if shared.browser == nil {
		shared.browser = drive.Start(browserOwner{t})
	}
	return shared.browser
}
