package stdiotest

import (
	"bufio"
	"crypto/rand"
	"encoding/json"
	"fmt"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/launcher"
)

const serveFlag = "-stdiotest.serve"

// Arguments for [Launcher]. Others are ignored.
const (
	// Modern serves only revision 2026-07-28. The default is 2025-11-25.
	Modern = "modern"
	// Strict exits on server/discover, as some older servers do.
	Strict = "strict"
	// Writing annotates the tools as writes. By default they are read-only.
	Writing = "writing"
	// Reads adds the tool read, which returns the content of the file at the path q.
	Reads = "reads"
)

// Launcher returns an unsandboxed launcher for the server. If credential is not empty, the
// variable TOKEN holds that secret.
func Launcher(tb testing.TB, credential string, args ...string) launcher.Config {
	tb.Helper()
	self, err := os.Executable()
	testfail.On(tb, err)
	return launcher.Config{
		Command: append([]string{self, serveFlag}, args...),
		Sandbox: new(false),
		Env:     map[string]launcher.Value{"TOKEN": {Credential: credential}},
	}
}

func init() { //nolint:gochecknoinits // lets any test binary act as the server without a TestMain
	if len(os.Args) > 1 && os.Args[1] == serveFlag {
		serve()
		if signal.Ignored(syscall.SIGTERM) {
			time.Sleep(5 * time.Minute)
		}
		syscall.Exit(0) // os.Exit pauses for a second under the race detector
	}
}

type object = map[string]any

type request struct {
	ID     json.RawMessage `json:"id"`
	Method string          `json:"method"`
	Params struct {
		Name      string            `json:"name"`
		Arguments map[string]string `json:"arguments"`
	} `json:"params"`
}

func send(message object) {
	message["jsonrpc"] = "2.0"
	_ = json.NewEncoder(os.Stdout).Encode(message)
}

func (r request) respond(result object) { send(object{"id": r.ID, "result": result}) }

func (r request) fail(code int, message string) {
	send(object{"id": r.ID, "error": object{"code": code, "message": message}})
}

func (r request) text(text string) {
	r.respond(object{"content": []object{{"type": "text", "text": text}}})
}

func serve() {
	if slices.Contains(os.Args, Reads) {
		toolNames = append(toolNames, "read")
	}
	fmt.Fprintln(os.Stdout, "a banner that is not JSON-RPC")
	lines := bufio.NewScanner(os.Stdin)
	lines.Buffer(nil, 16<<20)
	for lines.Scan() {
		var r request
		if json.Unmarshal(lines.Bytes(), &r) == nil && r.ID != nil {
			r.handle()
		}
	}
}

func (r request) handle() {
	modern := slices.Contains(os.Args, Modern)
	capabilities := object{"tools": object{"listChanged": true}}
	info := object{"name": "stdiotest", "version": "1"}
	switch {
	case r.Method == "server/discover" && slices.Contains(os.Args, Strict):
		os.Exit(1)
	case r.Method == "server/discover" && modern:
		r.respond(object{"supportedVersions": []string{"2026-07-28"}, "capabilities": capabilities, "serverInfo": info})
	case r.Method == "initialize" && !modern:
		r.respond(object{"protocolVersion": "2025-11-25", "capabilities": capabilities, "serverInfo": info})
	case r.Method == "subscriptions/listen":
		send(object{"method": "notifications/subscriptions/acknowledged", "params": object{"notifications": object{"toolsListChanged": true}}})
	case r.Method == "tools/list":
		var tools []object
		for _, name := range toolNames {
			tools = append(tools, object{
				"name":        name,
				"inputSchema": object{"type": "object"},
				"annotations": object{"readOnlyHint": !slices.Contains(os.Args, Writing)},
			})
		}
		r.respond(object{"tools": tools})
	case r.Method == "tools/call":
		r.call(r.Params.Arguments["q"])
	default:
		r.fail(-32601, "method not found")
	}
}

var (
	processID = rand.Text()
	toolNames = strings.Fields("env echo id large fail crash wait linger change")
)

func (r request) call(q string) {
	env := strings.Join(slices.Sorted(slices.Values(os.Environ())), "\n")
	switch r.Params.Name {
	case "env":
		if name, ok := strings.CutPrefix(q, "hex:"); ok { // a plain secret would be redacted
			env = fmt.Sprintf("%x", os.Getenv(name))
		} else if q != "" {
			env = os.Getenv(q)
		}
		r.text(env)
	case "id":
		r.text(processID)
	case "read":
		r.read(q)
	case "large":
		r.text(strings.Repeat("x", 1<<20))
	case "fail":
		r.fail(-32603, "rejected "+os.Getenv("TOKEN"))
	case "crash":
		fmt.Fprintln(os.Stderr, strings.Repeat("noise\n", 100_000), env)
		os.Exit(3)
	case "wait":
		go r.wait(q)
	case "linger":
		signal.Ignore(syscall.SIGTERM)
		r.text("lingering")
	case "change":
		toolNames = append(toolNames, q)
		send(object{"method": "notifications/tools/list_changed"})
		r.text("changed")
	default:
		r.text(q)
	}
}

func (r request) read(file string) {
	content, err := os.ReadFile(file)
	if err != nil {
		r.text(err.Error())
		return
	}
	r.text(string(content))
}

func (r request) wait(file string) {
	_ = os.WriteFile(file+".started", nil, 0o600)
	for _, err := os.Stat(file); err != nil; _, err = os.Stat(file) {
		time.Sleep(20 * time.Millisecond)
	}
	r.text("done")
}
