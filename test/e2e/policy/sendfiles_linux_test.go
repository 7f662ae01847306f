package policy_test

import (
	"context"
	"fmt"
	"os"
	"path"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/stdiotest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// promptRecorder follows scripts, and keeps the latest system prompt.
type promptRecorder struct{ system string }

func (p *promptRecorder) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	p.system = request.System
	return harness.ScriptFollower{}.Generate(ctx, request, onText)
}

// localChat is a conversation with the attachment a.csv, whose agent can send files to a process of package stdiotest.
type localChat struct {
	mailroom
	model  promptRecorder
	latest string
}

func newLocalChat(t *testing.T, config launcher.Config, session spec.Session) *localChat {
	c := &localChat{}
	c.version = harness.Agent(t, func(s *spec.Spec) { s.Files = true }, spec.Server{Name: "s", Launcher: "local", Session: session, SendFiles: true})
	c.node = startNode(t, psych.Options{
		Store:     harness.NewStore(t),
		Model:     psych.UseModel(&c.model),
		MCP:       &psych.MCP{},
		Launchers: map[string]launcher.Config{"local": config},
		Tenants:   map[string]psych.Tenant{"acme": {Launchers: []string{"local"}}},
	}, nil)
	c.latest, _ = c.play("Hello")
	return c
}

// use calls a tool in a follow-up, and returns its result. more is added to the arguments, after q.
func (c *localChat) use(tool, q, more string) string {
	c.latest = c.run(c.version, harness.Steps(fmt.Sprintf(`s__%s {"q":%q%s}`, tool, q, more)), psych.Following(c.latest))
	return c.result(c.latest).Text
}

func sandboxedLauncher(t *testing.T) launcher.Config {
	testenv.Gate(t, "needs the sandbox")
	testenv.Program(t, "bwrap")
	config := stdiotest.Launcher(t, "", stdiotest.Reads)
	config.Sandbox = nil
	config.Mounts = []launcher.Mount{{Source: config.Command[0], Target: "/opt/server"}}
	config.Command[0] = "/opt/server"
	return config
}

func TestSendFiles_PathNeedsASandbox(t *testing.T) {
	t.Parallel()
	c := newLocalChat(t, stdiotest.Launcher(t, ""), "")
	if got := c.use("echo", "path:/files/a.csv", ""); !strings.Contains(got, "write base64:/files/a.csv") {
		t.Errorf("the model read %q", got)
	}
	if prompt := c.model.system; strings.Contains(prompt, "path:") || !strings.Contains(prompt, `"base64:/files/`) {
		t.Errorf("the prompt is %q", prompt)
	}
}

func TestSendFiles_SharedProcessLosesItsCopy(t *testing.T) {
	t.Parallel()
	plain := sandboxedLauncher(t)
	withHome := sandboxedLauncher(t)
	withHome.Home = t.TempDir()
	withTmp := sandboxedLauncher(t)
	withTmp.Home = t.TempDir()
	withTmp.Mounts = append(withTmp.Mounts, launcher.Mount{Source: t.TempDir(), Target: "/tmp", Writable: true})
	for inMemory, config := range map[string]launcher.Config{"/run/home/": plain, "/tmp/": withHome, "/dev/shm/": withTmp} {
		c := newLocalChat(t, config, "")
		if got := c.use("read", "path:/files/a.csv", ""); got != "first" || !strings.Contains(c.model.system, `"path:/files/`) {
			t.Errorf("the server read %q, and the prompt is %q", got, c.model.system)
		}
		copied := c.use("echo", "path:/files/a.csv", "")
		if !strings.HasPrefix(copied, inMemory) || path.Base(copied) != "a.csv" {
			t.Errorf("the copy is %q, want it in %s", copied, inMemory)
		}
		if got := c.use("read", copied, ""); !strings.Contains(got, "no such file") {
			t.Errorf("after the call, the server read %q", got)
		}
	}
}

func TestSendFiles_PrivateProcessKeepsItsNewestCopies(t *testing.T) {
	t.Parallel()
	c := newLocalChat(t, sandboxedLauncher(t), spec.SessionConversation)
	oldest := c.use("echo", "path:/files/a.csv", "")
	if _, err := os.Stat(oldest); err == nil {
		t.Errorf("the host has %s", oldest)
	}
	var more strings.Builder
	for i := range 99 {
		fmt.Fprintf(&more, `,"q%d":"path:/files/a.csv"`, i)
	}
	for _, want := range []string{"first", "first", "no such file"} {
		newest := c.use("echo", "path:/files/a.csv", more.String())
		if got := c.use("read", oldest, ""); !strings.Contains(got, want) || c.use("read", newest, "") != "first" {
			t.Errorf("the oldest copy has %q, want %q, or the newest is missing", got, want)
		}
	}
}
