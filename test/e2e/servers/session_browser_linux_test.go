package servers_test

import (
	"fmt"
	"html"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/launcher"
)

// browserLauncher returns the launcher of the Playwright server from examples/browser-agent.
func browserLauncher(t *testing.T) launcher.Config {
	testenv.Program(t, "bwrap")
	testenv.Program(t, "/usr/lib/chromium/chromium")
	dir := t.TempDir()
	installed := npm.Install(t, "playwright-server", os.DirFS("testdata/playwright"))
	testfail.On(t, os.Symlink(installed, filepath.Join(dir, "servers")))
	example := strings.ReplaceAll(harness.ReadFile(t, "examples/browser-agent/runtime.yaml"), "${NODE:-/usr/bin/node}", testenv.Program(t, "node"))
	parsed, err := config.Parse(filepath.Join(dir, "runtime.yaml"), []byte(example))
	testfail.On(t, err)
	server := parsed.Launchers["browser"]
	// The server's own limits of a few seconds are too short for a busy machine.
	server.Command = append(server.Command, "--timeout-action", fmt.Sprint(testenv.HangTimeout.Milliseconds()))
	return server
}

// orderForm is a web shop with one form.
type orderForm struct {
	mu     sync.Mutex
	orders []string
}

func (f *orderForm) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("Content-Type", "text/html")
	if r.Method != http.MethodPost {
		fmt.Fprint(w, `<form method="post"><input id="item" name="item"><input id="quantity" name="quantity" value="1"><button>Order</button></form>`)
		return
	}
	order := r.FormValue("quantity") + " " + r.FormValue("item")
	f.mu.Lock()
	defer f.mu.Unlock()
	f.orders = append(f.orders, order)
	fmt.Fprintf(w, "<h1>Ordered %s</h1>", html.EscapeString(order))
}

func (f *orderForm) placed() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Clone(f.orders)
}

// One user has two chats, and each fills the same form. The approved click must order what its own chat has typed.
func TestPlaywright_KeepsAPageForEachConversation(t *testing.T) {
	testenv.Heavy(t, "needs bwrap, npm and Chromium")
	t.Parallel()
	form := &orderForm{}
	shop := httptest.NewServer(form)
	t.Cleanup(shop.Close)
	options := withLauncher(sessionOptions(harness.NewStore(t), "s__browser_click"), browserLauncher(t), 2)
	options.MCP.ConnectTimeout = 2 * time.Minute
	u := startChatUser(t, options, localServer)
	order := func(quantity, item string) string {
		return harness.Script(
			[]string{fmt.Sprintf(`s__browser_navigate {"url": %q}`, shop.URL)},
			[]string{
				fmt.Sprintf(`s__browser_type {"target": "#item", "text": %q}`, item),
				fmt.Sprintf(`s__browser_type {"target": "#quantity", "text": %q}`, quantity),
				`s__browser_click {"target": "button"}`,
			},
		)
	}
	pens := u.held(u.send("", order("5", "pens")))
	laptops := u.held(u.send("", order("900", "laptops")))

	clicked := u.approve(pens)
	if got := form.placed(); !slices.Equal(got, []string{"5 pens"}) {
		t.Fatalf("the shop has the orders %q, want only 5 pens. The calls returned:\n%s", got, clicked)
	}
	snapshot := harness.Steps("s__browser_snapshot {}")
	if page := u.answer(u.send(pens, snapshot)); !strings.Contains(page, "Ordered 5 pens") || strings.Contains(page, lostNotice) {
		t.Errorf("the follow-up sees:\n%s", page)
	}

	testfail.On(t, u.runtime.As(ann).Cancel(t.Context(), laptops))
	if page := u.answer(u.send(laptops, snapshot)); !strings.Contains(page, "laptops") || !strings.Contains(page, "900") {
		t.Errorf("the other chat sees:\n%s", page)
	}

	// Without a text to wait for, the wait fails immediately.
	failedWait := harness.Script([]string{"s__browser_wait_for {}", `s__browser_click {"target": "button"}`})
	if results := u.answer(u.send(laptops, failedWait)); len(form.placed()) != 1 || !strings.Contains(results, "did not succeed (outcome error)") {
		t.Errorf("after a failed wait, the shop has the orders %q. The calls returned:\n%s", form.placed(), results)
	}
}
