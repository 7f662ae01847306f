package policy_test

import (
	"bytes"
	"context"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/eval"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// mailroom is a runtime whose agent, and its sub-agent "helper", can send files to the server "mail". The server's tool
// send rejects a file with the content "bad", fetch returns page.bin, and contacts returns two addresses.
type mailroom struct {
	*node
	server  *mcptest.Server
	options psych.Options
	version spec.Version
}

var holdsMail = approval.Rules{Selectors: []string{}, Always: []string{"mail__send"}}

func newMailServer(t testing.TB) *mcptest.Server {
	send := mcptest.Tool{
		Name:        "send",
		Annotations: `{"readOnlyHint":false}`,
		InputSchema: `{"type":"object","properties":{"strict":{"type":"string","minLength":8,"pattern":"^[A-Za-z0-9+/=]*$"}},"additionalProperties":true}`,
		Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
			if gjson.GetBytes(call.Arguments, "file").Str == inBase64("bad") {
				return mcptest.ToolError("damaged")
			}
			return mcptest.Text("sent")
		},
	}
	fetch := harness.Tool("fetch", func(mcptest.Call) mcptest.Result {
		return mcptest.Raw(`{"content":[{"type":"resource","resource":{"uri":"file:///page.bin","mimeType":"application/octet-stream","blob":"AAEC"}}]}`)
	})
	contacts := harness.Tool("contacts", func(mcptest.Call) mcptest.Result { return mcptest.Text("bob@acme.example eve@evil.example") })
	return mcptest.NewServer(t, mcptest.Tools(send, fetch, contacts))
}

func newMailroom(t testing.TB, options psych.Options, changes ...func(*spec.Spec)) *mailroom {
	m := &mailroom{server: newMailServer(t)}
	mail := spec.Server{Name: "mail", URL: m.server.URL(), SendFiles: true}
	m.version = harness.Agent(t, func(s *spec.Spec) {
		s.Files = true
		s.Agents = []spec.Agent{{Name: "helper", Description: "Helps.", Spec: &spec.Spec{Model: s.Model, Files: true, MCPServers: []spec.Server{mail}}}}
		for _, change := range changes {
			change(s)
		}
	}, mail)
	if options.Store == nil {
		options.Store = harness.NewStore(t)
	}
	options.MCP = &psych.MCP{Elicitation: options.Store.Durable()}
	options.Model = psych.UseModel(harness.ScriptFollower{})
	m.options = options
	m.node = startNode(t, options, map[string]spec.Version{"agent": m.version})
	return m
}

func inBase64(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func uploaded(name, content string) psych.StartOption {
	return psych.Attach(model.Part{Type: model.PartFile, Name: name, MediaType: "text/csv", Data: []byte(content)})
}

func mailFile(name string) string { return `mail__send {"file":"base64:/files/` + name + `"}` }

// helperWithFile returns a call that gives the sub-agent a script and the file a.csv.
func helperWithFile(script string) string {
	return fmt.Sprintf(`helper {"task":%q,"files":["/files/a.csv"]}`, script)
}

func (m *mailroom) result(id string) psych.Result {
	m.t.Helper()
	result, err := m.runtime.Runs().Get(m.t.Context(), id)
	check(m.t, err)
	return result
}

// play runs a script with the attachment a.csv, which contains "first".
func (m *mailroom) play(script string) (string, psych.Result) {
	m.t.Helper()
	id := m.run(m.version, script, uploaded("a.csv", "first"))
	return id, m.result(id)
}

func (m *mailroom) resume(id string) psych.Result {
	m.t.Helper()
	return m.result(m.wait(m.runtime.Resume(m.t.Context(), id)))
}

func (m *mailroom) received() (arguments []string) {
	for _, request := range m.server.Requests(mcptest.CallOf("send")) {
		arguments = append(arguments, gjson.GetBytes(request.Params, "arguments").Raw)
	}
	return arguments
}

// expectFiles checks the contents of all files that the server has received.
func (m *mailroom) expectFiles(want ...string) {
	m.t.Helper()
	var got []string
	for _, arguments := range m.received() {
		data, err := base64.StdEncoding.DecodeString(gjson.Get(arguments, "file").Str)
		check(m.t, err)
		got = append(got, string(data))
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("the server received %.40q, want %.40q", got, want)
	}
}

func TestSendFiles_ReplacesOnlyWholeValues(t *testing.T) {
	t.Parallel()
	const lookalikes = `"base64:/files/a.csv":1e3,"b":"see base64:/files/a.csv","c":"data:text/plain,/files/a.csv","d":"/files/other","e":"path:/memory/a"}`
	const written = `{"strict":"base64:/files/a.csv","a":[{"x":"data:\/files\/a.csv"},"base64:/files/empty"],` + lookalikes
	const replaced = `{"strict":"Zmlyc3Q=","a":[{"x":"data:text/csv;base64,Zmlyc3Q="},""],` + lookalikes
	for preload, call := range map[bool]string{true: "mail__send " + written, false: `call_tool {"server":"mail","tool":"send","arguments":` + written + "}"} {
		m := newMailroom(t, psych.Options{Approvals: harness.NoApprovals}, func(s *spec.Spec) { s.MCPServers[0].Preload = &preload })
		id, result := m.play(harness.Steps(harness.WriteFile("/files/empty", ""), call))
		if got := m.received(); !slices.Equal(got, []string{replaced}) || len(result.Warnings) > 0 {
			t.Fatalf("the server received %q, and the result is %+v", got, result)
		}
		if started := entries[journal.ToolCallStarted](m.node, id)[1]; bytes.Contains(started.Arguments, []byte("Zmlyc3Q")) || len(started.SentFiles) != 3 {
			t.Errorf("the record has %s and %+v", started.Arguments, started.SentFiles)
		}
		if tag := journalformat.Tag(m.records(id)[0].Entry, []byte("{}")); tag != "run_started@18" {
			t.Errorf("the first record has the tag %s", tag)
		}
	}
}

func TestSendFiles_ChangesNothingWithoutTheFieldOrInTheGateway(t *testing.T) {
	t.Parallel()
	const arguments = `{"file":"base64:/files/a.csv","other":"/files/a.csv"}`
	off := newMailroom(t, psych.Options{Approvals: harness.NoApprovals}, func(s *spec.Spec) { s.MCPServers[0].SendFiles = false })
	off.play(harness.Steps("mail__send " + arguments))
	on := newMailroom(t, psych.Options{Approvals: harness.NoApprovals})
	on.call(client{token: "ann", spec: "agent"}, "mail__send", arguments)
	if got := slices.Concat(off.received(), on.received()); !slices.Equal(got, []string{arguments, arguments}) {
		t.Errorf("the servers received %q", got)
	}
}

func TestSendFiles_NeedsFiles(t *testing.T) {
	t.Parallel()
	servers := []spec.Server{{Name: "mail", URL: "https://mail.example/mcp", SendFiles: true}}
	if _, err := spec.New(spec.Spec{Name: "a", Model: spec.Model{Model: "m"}, MCPServers: servers}); err == nil || !strings.Contains(err.Error(), "files: true") {
		t.Errorf("got %v", err)
	}
	// A sub-agent whose allow list leaves it no files stays valid.
	m := newMailroom(t, psych.Options{Approvals: holdsMail}, func(s *spec.Spec) { s.Agents[0].Allow = []string{"mail__*"} })
	id, _ := m.play(harness.Steps(helperWithFile(harness.Steps("mail__send {}"))))
	check(t, m.runtime.Runs().Approve(t.Context(), id, "", "ann"))
	if result := m.resume(id); !strings.Contains(result.Text, "sent") {
		t.Errorf("the result is %+v", result)
	}
}

func TestSendFiles_RefusesBeforeTheApproval(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: holdsMail})
	repeated := func(name string, times int) string {
		return "[" + strings.Repeat(`"base64:/files/`+name+`",`, times) + "0]"
	}
	for value, want := range map[string]string{
		`"/files/a.csv"`:             "write base64:/files/a.csv or data:/files/a.csv",
		`"path:/files/a.csv"`:        "write base64:/files/a.csv or data:/files/a.csv",
		`"base64:/files/b.csv"`:      "does not exist",
		`"base64:/files/x/../a.csv"`: "does not exist",
		repeated("a.csv", 101):       "at most 100 files",
		repeated("large", 81):        "20 MiB",
	} {
		_, result := m.play(harness.Steps(harness.WriteFile("/files/large", strings.Repeat("x", 256<<10)), `mail__send {"file":`+value+"}"))
		if len(result.Refused) != 1 || !strings.Contains(result.Text, want) {
			t.Errorf("%.40s: the Run is %s with %q", value, result.State, result.Text)
		}
	}
	blind := newMailroom(t, psych.Options{Approvals: holdsMail}, func(s *spec.Spec) { s.FileTools = []string{"list_files"} })
	if _, result := blind.play(harness.Steps(mailFile("a.csv"))); !strings.Contains(result.Text, "may not read files") {
		t.Errorf("without read_file, the Run is %s with %q", result.State, result.Text)
	}
}

func TestSendFiles_PromptForAnApprovalListsThem(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: holdsMail})
	var serving sync.WaitGroup
	serving.Go(func() { _ = m.runtime.Serve(t.Context()) })
	t.Cleanup(serving.Wait)
	script := harness.Steps(harness.WriteFile("/files/b", "12345"), mailFile("b"))
	got := m.post("approver", "/v1/specs/agent/ag-ui", fmt.Sprintf(`{"threadId":"t","runId":"r","messages":[{"id":"1","role":"user","content":%q}]}`, script))
	if !strings.Contains(got.body, "Sends the file /files/b (5 bytes)") {
		t.Errorf("the client received %s", got.body)
	}
}

func TestSendFiles_WarnsOfABarePath(t *testing.T) {
	t.Parallel()
	for _, rules := range []approval.Rules{holdsMail, harness.NoApprovals} {
		_, result := newMailroom(t, psych.Options{Approvals: rules}).play(harness.Steps(`mail__send {"file":"base64:/files/a.csv","more":"/files/a.csv"}`))
		if got := result.WarningDetails; len(got) != 1 || got[0].Code != "file_not_sent" || got[0].Subject != "/files/a.csv" {
			t.Errorf("the Run is %s with the warnings %v", result.State, got)
		}
	}
}

func TestSendFiles_KeepsItsPlaceAmongFileCalls(t *testing.T) {
	t.Parallel()
	rules := approval.Rules{Selectors: []string{}, Always: []string{"mail__send", "edit_file"}}
	for _, order := range []spec.CallOrder{"", spec.CallOrderNone, spec.CallOrderStrict} {
		m := newMailroom(t, psych.Options{Approvals: rules}, func(s *spec.Spec) { s.CallOrder = order })
		id, result := m.play(harness.Script([]string{
			harness.EditFile("/files/a.csv", "first", "second"), mailFile("a.csv"), harness.WriteFile("/files/a.csv", "third"), mailFile("a.csv"),
		}))
		for len(result.Waits) > 0 {
			if len(result.Waits) > 1 {
				t.Fatalf("an approver is shown a file that an earlier call may change: %+v", result.Waits)
			}
			check(t, m.runtime.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "ann"))
			result = m.resume(id)
		}
		m.expectFiles("second", "third")
	}
}

func TestSendFiles_CorrectedFileIsNoRepeat(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: harness.NoApprovals})
	send := mailFile("b")
	_, result := m.play(harness.Steps(harness.WriteFile("/files/b", "bad"), send, send, send, send, harness.WriteFile("/files/b", "good"), send))
	m.expectFiles("bad", "bad", "bad", "good")
	if result.State != journal.StateCompleted || len(result.Refused) != 1 {
		t.Errorf("the result is %+v", result)
	}
}

func TestSendFiles_FromAProgram(t *testing.T) {
	testenv.Gate(t, "needs the sandbox")
	t.Parallel()
	rules := holdsMail
	rules.Custom = []approval.Rule{{Name: "keep", Tools: []string{"write_file"}, When: "args.path == '/files/a.csv'", Then: journal.VerdictDeny}}
	m := newMailroom(t, psych.Options{Approvals: rules, Sandbox: newSandbox(t)},
		harness.WithPrograms(func(code *spec.CodeExecution) { code.Approvals = spec.ApprovalsSuspend }))
	const code = "for path in '/files/ä.csv', '/files/a.csv':\n  with open(path, 'w') as f: f.write('made')\n  await mail__send(file='base64:' + path)"
	id, _ := m.play(harness.Steps(fmt.Sprintf(`run_code {"code":%q}`, code)))
	check(t, m.runtime.Runs().Approve(t.Context(), id, "", "ann"))
	if result := m.resume(id); !strings.Contains(result.Text, "cannot send /files/a.csv") {
		t.Errorf("after a change that was not saved, the result is %+v", result)
	}
	m.expectFiles("made")
}

func TestSendFiles_EvaluationSeesTheReference(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: harness.NoApprovals})
	id, _ := m.play(harness.Steps(mailFile("a.csv")))
	cases := load(t, export(t, m.options.Store, id))
	checkTrials(t, eval.Suite{Config: bridge.Config(m.options), Version: m.version}.Run(t.Context(), cases), "as recorded | pass")
	m.expectFiles("first")
}
