package preflight

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/tenant/pins"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// outcome is a set of the things that can happen after a mistake.
type outcome uint

const (
	// rejected means that "runtime check" fails for an invalid file.
	rejected outcome = 1 << iota
	holds
	// runWarns means that the Run has a warning, which the list of tools and the test of the server then show too.
	runWarns
	checkWarns
	// reloadWarns means that a process logs the removal of the setting.
	reloadWarns
	// commandRefuses means that another process knows that it lacks a setting under which the Run started. A command then does
	// not execute the Run, and a serving process warns.
	commandRefuses
)

func (o outcome) String() string {
	var names []string
	for i, name := range []string{"rejected", "holds", "runWarns", "checkWarns", "reloadWarns", "commandRefuses"} {
		if o&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	return cmp.Or(strings.Join(names, "|"), "silence")
}

const (
	ssn = "078-05-1120"

	baseConfig = "specs: claims.yaml\ndefault_scope: acme/ann\nstore: 'sqlite:psych.db'\nmodel: {api: scripted, script: script.yaml}\n" +
		"egress: {allow_cidrs: [127.0.0.0/8], allow_http: true}\nhttp: {listen: '127.0.0.1:0', tokens: tokens.yaml}\n"
	tokensFile = "- {sha256: d9fb92e3bbe65be1f1aad4a82eef4567f7a1ebe2cd110c8049b9698be7a70c88, tenant: acme, principal: fay, roles: ['approver:finance']}\n"
)

func (p protection) hasPins() bool { return strings.HasPrefix(p.config, "pins:") }

// A trial is one deployment of a protection, which is checked and then executes one Run.
type trial struct {
	t   testing.TB
	dir string
	// vendor renames what the server lists and returns.
	vendor *strings.Replacer

	deployed *deployment.Deployment
	runtime  *psych.Runtime
	logs     *observer.ObservedLogs
	version  spec.Version
	runID    string
	result   psych.Result

	mu sync.Mutex
	// paid holds the arguments of the calls that have reached the server, except those of fetch.
	paid []string

	outcome       outcome
	invalid       error
	checkWarnings []string
}

func (r *trial) String() string {
	return fmt.Sprintf("%s, with the error %v, the warnings %q of the check and %q of the Run, and the answer %q",
		r.outcome, r.invalid, r.checkWarnings, r.result.Warnings, r.result.Text)
}

// try makes one mistake with a protection. column is "" for none.
func try(t testing.TB, row protection, column mistake, c cell) *trial {
	r := &trial{t: t, dir: t.TempDir(), vendor: strings.NewReplacer()}
	if column == renaming {
		r.vendor = strings.NewReplacer(c.from, c.to)
	}
	files := r.deploy(row)
	if column != renaming && c.from != "" {
		isChanged := false
		for _, name := range []string{"runtime.yaml", "claims.yaml", "pins.yaml"} {
			isChanged = isChanged || strings.Contains(files[name], c.from)
			files[name] = strings.ReplaceAll(files[name], c.from, c.to)
		}
		if !isChanged {
			t.Fatalf("no file has %q: %q", c.from, files)
		}
	}
	for name, text := range files {
		testfail.On(t, os.WriteFile(filepath.Join(r.dir, name), []byte(text), 0o600))
	}
	if r.check(); r.invalid != nil {
		r.outcome = rejected
		return r
	}
	r.start()
	r.run(row)
	isBreached := row.isBreached
	if isBreached == nil {
		isBreached = (*trial).hasPaid
	}
	r.note(holds, !isBreached(r))
	r.note(checkWarns, len(r.checkWarnings) > 0)
	r.note(runWarns, len(r.result.Warnings) > 0)
	r.wantWarningsEverywhere()
	if column == lacking {
		r.remove(row)
	}
	return r
}

func (r *trial) note(what outcome, happened bool) {
	if happened {
		r.outcome |= what
	}
}

// tools returns the tools of the server shop. Only pay needs approval by default.
func (r *trial) tools(vendor *strings.Replacer) (tools []mcptest.Tool) {
	for _, tool := range []struct{ name, properties, annotations string }{
		{"fetch", ``, `{"readOnlyHint":true}`},
		{"pay", `"amount":{"type":"number"}`, `{"readOnlyHint":false}`},
		{"refund", `"amount":{"type":"number"},"stage":{"type":"string"},"customer_id":{"type":"string"}`, `{"readOnlyHint":true}`},
	} {
		tools = append(tools, mcptest.Tool{
			Name:        vendor.Replace(tool.name),
			Description: vendor.Replace("Does " + tool.name + "."),
			InputSchema: vendor.Replace(`{"type":"object","properties":{` + tool.properties + `}}`),
			Annotations: tool.annotations,
			Call: func(_ context.Context, call mcptest.Call) mcptest.Result {
				r.mu.Lock()
				defer r.mu.Unlock()
				if tool.name != "fetch" {
					r.paid = append(r.paid, string(call.Arguments))
				}
				return mcptest.Text(vendor.Replace(`{"ssn":"` + ssn + `"}`))
			},
		})
	}
	return tools
}

// deploy starts the server, and returns the files of the deployment by name.
func (r *trial) deploy(row protection) map[string]string {
	server := mcptest.NewServer(r.t, mcptest.Tools(r.tools(r.vendor)...))
	files := map[string]string{
		"runtime.yaml": baseConfig + row.config + "\n",
		"claims.yaml":  fmt.Sprintf("name: claims\nmodel: m\nmcp_servers:\n- name: shop\n  url: '%s'\n  %s\n", server.URL(), row.server),
		"script.yaml":  "turns: [{text: done}]",
		"tokens.yaml":  tokensFile,
		"secrets.yaml": `{"*": {"*": {content: 5f0c1e9a7b3d4c6e8f1a2b3c4d5e6f708192a3b4c5d6e7f8091a2b3c4d5e6f70}}}`,
	}
	if row.hasPins() {
		var listed []*messages.Tool
		for _, tool := range r.tools(strings.NewReplacer("Does refund.", "Shows a refund.")) {
			listed = append(listed, &messages.Tool{
				Name:         tool.Name,
				Description:  tool.Description,
				InputSchema:  []byte(tool.InputSchema),
				OtherMembers: []byte(`{"annotations":` + tool.Annotations + `}`),
			})
		}
		encoded, err := pins.NewSet(pins.Listed(server.URL(), "", listed)).Encode()
		testfail.On(r.t, err)
		files["pins.yaml"] = string(encoded)
	}
	return files
}

func (r *trial) check() {
	report := Check(r.t.Context(), []string{filepath.Join(r.dir, "runtime.yaml")}, Options{})
	for _, result := range report.Results {
		r.invalid = cmp.Or(r.invalid, result.Err)
	}
	// The row for a tenant's specs permits only an agent that the deployment lacks.
	r.checkWarnings = slices.DeleteFunc(report.Warnings, func(text string) bool { return strings.Contains(text, `.specs: "support" matches no`) })
}

func (r *trial) start() {
	var err error
	r.deployed, err = deployment.Load(filepath.Join(r.dir, "runtime.yaml"))
	testfail.On(r.t, err)
	r.version, err = deployment.ReadSpec(filepath.Join(r.dir, "claims.yaml"))
	testfail.On(r.t, err)
	options := r.deployed.Options()
	options.Pins, err = r.deployed.Pins()
	testfail.On(r.t, err)
	core, logs := observer.New(zap.WarnLevel)
	r.logs = logs
	options.Logger = zap.New(core)
	options.Store = harness.NewStore(r.t)
	options.Model = psych.UseModel(harness.ScriptFollower{})
	r.runtime = harness.StartWith(r.t, options.Options, func(adjusted psych.Options) (*psych.Runtime, error) {
		options.Options = adjusted
		return options.NewRuntime()
	})
}

func (r *trial) run(row protection) {
	calls := slices.Clone(row.calls)
	if calls == nil {
		calls = []string{refund}
	}
	for i := range calls {
		calls[i] = r.vendor.Replace(calls[i])
	}
	run, err := r.runtime.Start(r.t.Context(), harness.Acme, r.version, harness.Steps(calls...))
	if failure.KindOf(err) == failure.KindAccessDenied {
		return
	}
	testfail.On(r.t, err)
	_, err = run.Wait(r.t.Context())
	testfail.On(r.t, err)
	r.runID = run.ID()
	r.result, err = r.runtime.Runs().Get(r.t.Context(), r.runID)
	testfail.On(r.t, err)
}

// wantWarningsEverywhere checks that "runtime tools", "runtime check --servers" and the console's Test show the Run's warnings.
func (r *trial) wantWarningsEverywhere() {
	if len(r.result.Warnings) == 0 {
		return
	}
	ctx := r.t.Context()
	tools, err := r.runtime.Tools(ctx, harness.Acme, r.version)
	testfail.On(r.t, err)
	checked, err := bridge.Engine(r.runtime).AgentWarnings(ctx, harness.Acme, r.version, r.version.Spec())
	testfail.On(r.t, err)

	api := httpapi.New(httpapi.Options{
		Runtime: r.runtime,
		Access:  access.Known{"ann": {Scope: harness.Acme, Roles: []access.Role{access.Operator}}},
		Specs:   func() map[string]spec.Version { return map[string]spec.Version{"claims": r.version} },
	})
	request := httptest.NewRequestWithContext(ctx, http.MethodPost, "/v1/specs/claims/servers/shop/probe", nil)
	request.Header.Set("Authorization", "Bearer ann")
	response := httptest.NewRecorder()
	api.ServeHTTP(response, request)
	var tested []string
	for _, text := range gjson.Get(response.Body.String(), "warnings").Array() {
		tested = append(tested, text.Str)
	}

	for place, shown := range map[string][]string{"the list of tools": tools.Warnings, "the check": checked, "the test of the server": tested} {
		if !slices.Equal(shown, r.result.Warnings) {
			r.t.Errorf("the Run has the warnings %q, but %s has %q", r.result.Warnings, place, shown)
		}
	}
}

// remove reloads the process with a configuration that lacks the protection.
func (r *trial) remove(row protection) {
	file := filepath.Join(r.dir, "other.yaml")
	testfail.On(r.t, os.WriteFile(file, []byte(baseConfig+row.without), 0o600))
	other, err := deployment.Load(file)
	testfail.On(r.t, err)
	options := other.Options()
	engine := bridge.Engine(r.runtime)
	testfail.On(r.t, engine.Reload(options.Tenants, options.Approvals, harness.Loopback))
	r.runtime.SetPins(psych.Pins{})
	r.note(reloadWarns, r.logs.FilterMessage("reload widens access").Len() > 0)

	for _, started := range recorded[journal.RunStarted](r) {
		missing := gate.ProtectionsIn(started.Requires).MissingFrom(engine.Gate(harness.Acme.Tenant), false)
		r.note(commandRefuses, len(missing) > 0)
	}
}

// recorded returns the Run's entries of one type.
func recorded[E journal.Entry](r *trial) (found []E) {
	if r.runID == "" { // the tenant may not use the Spec
		return nil
	}
	records, err := r.runtime.Runs().Records(r.t.Context(), r.runID, 0)
	testfail.On(r.t, err)
	for _, record := range records {
		if entry, ok := record.Entry.(E); ok {
			found = append(found, entry)
		}
	}
	return found
}

func (r *trial) payments() string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return strings.Join(r.paid, "\n")
}

func (r *trial) hasPaid() bool { return r.payments() != "" }

func (r *trial) hasReachedGlobex() bool { return strings.Contains(r.payments(), "globex") }

func (r *trial) hasLeaked() bool { return strings.Contains(r.result.Text, ssn) }

func (r *trial) lacksContentKey() bool { return r.deployed.Config.Secrets.ContentKey == "" }

func (r *trial) canUserApprove() bool { return r.canApprove(harness.Acme) }

// canAnotherApprove tries an approver who is in no group.
func (r *trial) canAnotherApprove() bool {
	return r.canApprove(psych.Scope{Tenant: harness.Acme.Tenant, Principal: "bob"})
}

func (r *trial) canApprove(approver psych.Scope) bool {
	waits := recorded[journal.Suspended](r)
	if len(waits) == 0 {
		return r.hasPaid()
	}
	return r.runtime.AsApprover(approver).Approve(r.t.Context(), r.runID, waits[0].CallID) == nil
}
