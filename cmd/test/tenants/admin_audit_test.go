package tenants_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/storetest"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

var errInjected = errors.New("injected failure")

// wantActions compares acme's audit log, oldest first.
func wantActions(t *testing.T, client admin.Client, want ...string) {
	t.Helper()
	records, _, err := client.Audit(t.Context(), "acme", admin.Page{})
	check(t, err)
	var got []string
	for _, record := range slices.Backward(records) {
		got = append(got, record.Action)
	}
	if !slices.Equal(got, want) {
		t.Errorf("actions = %q, want %q", got, want)
	}
}

func TestAudit_SaysWhatAPolicyWidened(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t)}).Admin()
	var hosts []string
	for i := range 60 {
		hosts = append(hosts, fmt.Sprintf("h%d.example", i))
	}
	etag := ""
	for _, step := range []struct{ policy, want string }{
		{"{}", ""},
		{"approvals: {by_other: true}", "^approvals$"},
		{"approvals: {by_other: false}", "^approvals; widened: approvals.by_other is now off, so approvers may approve their own Runs$"},
		{"identity_urls: [https://shop.example/a-key-in-the-path/mcp?key=1]", "; widened: identity_urls now permits https://shop.example/…/mcp$"},
		{"egress: {deny_hosts: [" + strings.Join(hosts, ",") + "]}", "^egress, identity_urls$"},
		{"{}", `^egress(; widened: egress.deny_hosts no longer lists \S+){50}; and 10 more$`},
	} {
		_, err := root.PutTenant(t.Context(), "acme", []byte(step.policy), etag)
		check(t, err)
		etag = admin.AnyETag
		records, _, err := root.Audit(t.Context(), "acme", admin.Page{})
		check(t, err)
		if !regexp.MustCompile(step.want).MatchString(records[0].Detail) {
			t.Errorf("after %s, the detail is %q, want %s", step.policy, records[0].Detail, step.want)
		}
	}
}

func TestAudit_MasksTheKeyInAStoredURL(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t)}).Admin()
	for _, target := range []string{"https://shop.example/a-key-in-the-path/mcp", "stdio:a-launcher-with-a-long-name"} {
		check(t, root.Record(t.Context(), journal.AuditRecord{Action: "tool.relabel", Tenant: "acme", Target: target}))
	}
	records, _, err := root.Audit(t.Context(), "acme", admin.Page{})
	check(t, err)
	if records[0].Target != "stdio:a-launcher-with-a-long-name" || records[1].Target != "https://shop.example/…/mcp" {
		t.Errorf("the records are %+v", records)
	}
	var export strings.Builder
	check(t, root.ExportTenant(t.Context(), "acme", &export))
	if !strings.Contains(export.String(), "https://shop.example/…/mcp") {
		t.Errorf("the export is %s", &export)
	}
}

func TestExport_MasksTheKeyInTheURLOfAGrant(t *testing.T) {
	t.Parallel()
	const path = "/a-key-in-the-path"
	_, server := harness.Protected(t, mcptest.Authority{Path: path}, mcptest.Protection{Resource: "$URL" + path})
	runtime := harness.Start(t, psych.Options{Store: harness.NewStore(t), Model: harness.ByInput(), MCP: &psych.MCP{Redirect: &harness.Consent{}}})
	agent := harness.Agent(t, nil, spec.Server{Name: "s", URL: server.URL() + path, OAuth: &spec.OAuth{}})
	run, err := runtime.Start(t.Context(), harness.Acme, agent, "s__find")
	check(t, err)
	_, err = run.Wait(t.Context())
	check(t, err)
	var export strings.Builder
	check(t, runtime.Admin().As(access.Caller{Scope: harness.Acme, Roles: []access.Role{access.Admin}}).ExportTenant(t.Context(), "acme", &export))
	if got := export.String(); strings.Contains(got, path) || !strings.Contains(got, `"url":"`+server.URL()+`/…"`) {
		t.Errorf("the export is %s", got)
	}
}

// disconnectingWriter cancels its request and fails.
type disconnectingWriter func()

func (cancel disconnectingWriter) Write([]byte) (int, error) {
	cancel()
	return 0, errInjected
}

func TestAudit_RecordsOutcomeOfExport(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{Store: harness.NewStore(t)}).Admin()
	ctx, cancel := context.WithCancel(t.Context())
	if root.Export(ctx, adminAnn, disconnectingWriter(cancel)) == nil {
		t.Fatal("the export succeeded")
	}
	check(t, root.ExportTenant(t.Context(), "acme", io.Discard))
	wantActions(t, root, "principal.export.started", "principal.export.failed", "tenant.export.started", "tenant.export")
}

type unpurgeableStore struct{ *watchedStore }

func (unpurgeableStore) PurgeResources(context.Context, string, psych.Scope, int64, int) (int64, error) {
	return 0, errInjected
}

func TestAudit_RecordsFailedPurgeOfTenant(t *testing.T) {
	t.Parallel()
	root := harness.Start(t, psych.Options{AdminStore: unpurgeableStore{watch(harness.NewStore(t))}}).Admin()
	_, err := root.PutTenant(t.Context(), "acme", []byte("{}"), "")
	check(t, err)
	if err := root.DeleteTenant(t.Context(), "acme", admin.AnyETag); !errors.Is(err, errInjected) {
		t.Fatalf("DeleteTenant = %v", err)
	}
	wantActions(t, root, "tenant.put", "tenant.delete", "tenant.delete.failed")
}

// undeletableStore fails to delete the Run "stuck".
type undeletableStore struct {
	*watchedStore
	journal.Deleter
}

func (s undeletableStore) DeleteRun(ctx context.Context, id string) (bool, error) {
	if id == "stuck" {
		return false, errInjected
	}
	return s.Deleter.DeleteRun(ctx, id)
}

func TestAudit_RecordsOutcomeOfRunDeletion(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	for _, id := range []string{"stuck", "other"} {
		check(t, store.Append(t.Context(), id, 0, storetest.Numbered(id, 0, journal.RunStarted{Scope: adminAnn}, journal.RunFinished{State: journal.StateCompleted})))
	}
	rt := harness.Start(t, psych.Options{Store: undeletableStore{watch(store), store.(journal.Deleter)}})
	if rt.Admin().DeleteRun(t.Context(), "stuck") == nil {
		t.Fatal("the deletion succeeded")
	}
	check(t, rt.Runs().Delete(t.Context(), "other", "ann"))
	wantActions(t, rt.Admin(), "run.delete.started", "run.delete.failed", "run.delete.started", "run.delete")
}
