package offer_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/spec"
)

func snapshot(etag string, names ...string) *messages.Snapshot {
	made := &messages.Snapshot{Etag: etag}
	for _, name := range names {
		made.Tools = append(made.Tools, &messages.Tool{Name: name, Description: "Does " + name, Class: "read-only", Chars: 100})
	}
	return made
}

func all(string) narrow.Grant { return narrow.All() }

func server(alias string, of *messages.Snapshot) offer.Server {
	return offer.Server{Alias: alias, Snapshot: of, Tenant: narrow.All(), Spec: narrow.All()}
}

func TestResolve_ReusesUnchangedOffer(t *testing.T) {
	var names []string
	for i := range 351 {
		names = append(names, fmt.Sprint("tool", i))
	}
	servers := []offer.Server{server("a", snapshot("1", names...)), server("b", snapshot("2", "x"))}
	first, err := offer.Resolve(nil, servers, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	if allocated := testing.AllocsPerRun(100, func() {
		if again, err := offer.Resolve(first, servers, nil, 1000); again != first || err != nil {
			t.Error("the offer was made again")
		}
	}); allocated > 2 {
		t.Errorf("%v allocations", allocated)
	}
	for what, change := range map[string]func(*offer.Server){
		"tools":        func(s *offer.Server) { s.Snapshot = snapshot("3", "y") },
		"instructions": func(s *offer.Server) { s.Snapshot = &messages.Snapshot{Etag: "2", Instructions: "new"} },
		"reach":        func(s *offer.Server) { s.Snapshot, s.Unreachable = nil, fmt.Errorf("away") },
		"tenant":       func(s *offer.Server) { s.Tenant = narrow.None() },
		"spec":         func(s *offer.Server) { s.Spec = narrow.Of("y") },
		"preload":      func(s *offer.Server) { s.Preload = new(true) },
		"description":  func(s *offer.Server) { s.Description = "new" },
	} {
		changed := slices.Clone(servers)
		change(&changed[1])
		if again, err := offer.Resolve(first, changed, nil, 1000); again == first || err != nil {
			t.Errorf("a change of %s is not seen (%v)", what, err)
		}
	}
}

func TestLines_LimitDescriptionsTo2048Characters(t *testing.T) {
	long := server("a", snapshot("1", "x"))
	long.Description = strings.Repeat("ä\n", 2500)
	own := server("b", snapshot("2", "x"))
	own.Snapshot.Instructions = "From the\r\n server."
	away := offer.Server{Alias: "c", Unreachable: failure.New(failure.KindMcpServerUnreachable, "it is away", nil)}
	made, err := offer.Resolve(nil, []offer.Server{long, own, away}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(made.Lines, "\n")
	if len(lines) != 4 || len([]rune(lines[1])) != len("- a: ")+2048 || lines[2] != "- b: From the server." ||
		lines[3] != "- c: unavailable, its tools cannot be used now" {
		t.Errorf("Lines = %q", lines)
	}
}

// Servers that each fit the budget may together exceed the API's tool limit.
func TestResolve_DefersServersAboveToolLimit(t *testing.T) {
	of := func(alias string, count int) offer.Server {
		names := make([]string, count)
		for i := range names {
			names[i] = fmt.Sprint("t", i)
		}
		return server(alias, snapshot(alias, names...))
	}
	pinned := of("pinned", 60)
	pinned.Preload = new(true)
	for name, test := range map[string]struct {
		servers  []offer.Server
		shown    int
		deferred []string
	}{
		"at the limit":  {[]offer.Server{of("a", 100), of("b", 25)}, 126, nil},
		"one more":      {[]offer.Server{of("a", 100), of("b", 26)}, 30, []string{"a"}},
		"several":       {[]offer.Server{of("a", 50), of("b", 51), of("c", 52), of("d", 70)}, 105, []string{"c", "d"}},
		"one preloaded": {[]offer.Server{pinned, of("a", 50), of("b", 49)}, 113, []string{"a"}},
		"two preloaded": {[]offer.Server{pinned, {Alias: "again", Snapshot: of("again", 90).Snapshot, Tenant: narrow.All(), Spec: narrow.All(), Preload: new(true)}}, 151, nil},
	} {
		made, err := offer.Resolve(nil, test.servers, []offer.HostTool{{Name: "host"}}, 20_000)
		if err != nil {
			t.Fatal(err)
		}
		var deferred []string
		for _, one := range made.Servers {
			if one.Deferred {
				deferred = append(deferred, one.Name)
			}
		}
		if len(made.Shown) != test.shown || !slices.Equal(deferred, test.deferred) {
			t.Errorf("%s: %d tools are shown and %v on demand", name, len(made.Shown), deferred)
		}
	}
}

func TestResolve_RejectsNameConflicts(t *testing.T) {
	_, err := offer.Resolve(nil, []offer.Server{server("a", snapshot("1", "x"))},
		[]offer.HostTool{{Name: "a__x"}}, 1000)
	if failure.KindOf(err) != failure.KindNameConflict || !strings.Contains(err.Error(), `"x" of server "a" and "a__x" of a host tool`) {
		t.Errorf("got %v", err)
	}
	for _, name := range []string{"list_tools", "get_tool_info", "call_tool", "read_tool_output"} {
		for _, budget := range []int{1, 1000} {
			_, err := offer.Resolve(nil, []offer.Server{server("a", snapshot("1", "x"))}, []offer.HostTool{{Name: name}}, budget)
			if failure.KindOf(err) != failure.KindNameConflict || !strings.Contains(err.Error(), name) || !strings.Contains(err.Error(), "built-in") {
				t.Errorf("%s, with a budget of %d: got %v", name, budget, err)
			}
		}
	}
}

// Showing, listing and calling must all agree with narrow.Callable.
func TestRoute_AgreesWithCallable(t *testing.T) {
	names := []string{"find", "list_all", "list_own", "drop", "größe", ""}
	patterns := rapid.SliceOf(rapid.SampledFrom([]string{"find", "list_*", "drop", "*", "g*"}))
	rapid.Check(t, func(t *rapid.T) {
		one := server("crm", snapshot("1", names...))
		one.Tenant, one.Spec = narrow.Of(patterns.Draw(t, "tenant")...), narrow.Of(patterns.Draw(t, "spec")...)
		one.Preload = new(rapid.Bool().Draw(t, "preload"))
		made, err := offer.Resolve(nil, []offer.Server{one}, nil, 1000)
		if err != nil {
			t.Fatal(err)
		}
		now := narrow.Of(patterns.Draw(t, "tenant at the call")...)
		tenant := func(string) narrow.Grant { return now }
		for _, name := range names {
			before, _ := narrow.Callable(name, narrow.Planes{Tenant: one.Tenant, Spec: one.Spec, Reachable: true})
			after, _ := narrow.Callable(name, narrow.Planes{Tenant: now, Spec: one.Spec, Reachable: true})
			public := narrow.PublicName("crm", name)
			shown := slices.ContainsFunc(made.Recorded, func(row journal.OfferedTool) bool { return row.Name == public })
			if shown != (before && *one.Preload) {
				t.Fatalf("%q is shown: %v", name, shown)
			}
			if _, err := made.Route(public, "{}", tenant); (err == nil) != (before && after && *one.Preload) {
				t.Fatalf("a direct call of %q: %v", name, err)
			}
			if *one.Preload {
				continue
			}
			target := fmt.Sprintf(`{"server":"crm","tool":%q}`, name)
			for _, built := range []string{narrow.CallTool, narrow.GetToolInfo} {
				_, err := made.Route(built, target, tenant)
				if callable := before && after; (err == nil) != callable {
					t.Fatalf("%s of %q, callable %v: %v", built, name, callable, err)
				}
			}
		}
	})
}

// The tenant's policy may change after the turn's offer was resolved.
func TestRoute_AppliesTheCurrentPolicy(t *testing.T) {
	for _, call := range []struct {
		name, arguments string
		preload         bool
	}{
		{"crm__find", `{}`, true},
		{"call_tool", `{"server":"crm","tool":"find"}`, false},
	} {
		one := server("crm", snapshot("1", "find"))
		one.Preload = new(call.preload)
		made, err := offer.Resolve(nil, []offer.Server{one}, nil, 1000)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := made.Route(call.name, call.arguments, all); err != nil {
			t.Errorf("%s: %v", call.name, err)
		}
		narrowed := func(string) narrow.Grant { return narrow.Of("other") }
		if _, err := made.Route(call.name, call.arguments, narrowed); failure.KindOf(err) != failure.KindAccessDenied {
			t.Errorf("%s after the tenant lost the tool: %v", call.name, err)
		}
	}
}

func TestRoute_ValidatesBuiltInArguments(t *testing.T) {
	one := server("crm", snapshot("1", "find"))
	one.Preload = new(false)
	made, err := offer.Resolve(nil, []offer.Server{one}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, call := range []struct{ name, arguments string }{
		{"list_tools", `{"offset":"x"}`}, {"get_tool_info", `{"server":1}`}, {"call_tool", `[]`},
		{"call_tool", `{"server":"crm","tool":"find","arguments":[1]}`},
		{"call_tool", `{"server":"crm","tool":"find","arguments":"{}"}`},
	} {
		if _, err := made.Route(call.name, call.arguments, all); failure.KindOf(err) != failure.KindInvalidArguments {
			t.Errorf("%s %s: got %v", call.name, call.arguments, err)
		}
	}
	for _, arguments := range []string{`{"offset":-5}`, `{"offset":99}`, `{}`} {
		if _, err := made.Route("list_tools", arguments, all); err != nil {
			t.Errorf("list_tools %s: %v", arguments, err)
		}
	}
}

func FuzzRouteNeverPanics(f *testing.F) {
	f.Add("crm__find", `{"a":1}`)
	f.Add("call_tool", `{"server":"crm","tool":"find","arguments":{}}`)
	f.Add("list_tools", `{"search":"x","offset":-1}`)
	f.Add("read_tool_output", `{"handle":"h","offset":1,"limit":5,"grep":"^a(b|c)*$"}`)
	one := server("crm", snapshot("1", "find", "other"))
	one.Preload = new(false)
	made, err := offer.Resolve(nil, []offer.Server{one, server("b", snapshot("2", "x"))}, nil, 1000)
	if err != nil {
		f.Fatal(err)
	}
	made = made.WithOutputs()
	f.Fuzz(func(t *testing.T, name, arguments string) {
		route, err := made.Route(name, arguments, all)
		if err != nil && len(err.Error()) > 4000 {
			t.Fatalf("the error is too long: %d", len(err.Error()))
		}
		if asked := route.Output != nil; asked != (err == nil && name == narrow.ReadToolOutput) || asked && (!route.BuiltIn || route.Output.Check() != nil) {
			t.Fatalf("%q with %q is routed to %+v (%v)", name, arguments, route, err)
		}
	})
}

// If the policy widens while a listing is in flight, a tool can arrive without its schema. It is offered in
// the next turn.
func TestResolve_OmitsToolListedWithoutSchema(t *testing.T) {
	listed := snapshot("1", "x", "y")
	listed.Tools[1] = &messages.Tool{Name: "y", Class: "read-only", Narrowed: true}
	made, err := offer.Resolve(nil, []offer.Server{server("a", listed)}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	if len(made.Shown) != 1 || made.Shown[0].Name != "a__x" {
		t.Errorf("offered are %v", made.Shown)
	}
	_, err = made.Route("a__y", `{}`, all)
	if failure.KindOf(err) != failure.KindUnknownTool || !strings.Contains(fmt.Sprint(err), "in the next one") {
		t.Errorf("a call of it ends with %v", err)
	}
}

// A model that guesses a name must get a suggestion that call_tool accepts, which the public name is not.
func TestRoute_SuggestsNamesThatCallToolAccepts(t *testing.T) {
	shop := server("shop", snapshot("1", "get_stock"))
	shop.Preload = new(false)
	made, err := offer.Resolve(nil, []offer.Server{shop}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	for _, tool := range []string{narrow.CallTool, narrow.GetToolInfo} {
		_, err := made.Route(tool, `{"server":"shop","tool":"check_stock"}`, all)
		if err == nil || !strings.HasSuffix(err.Error(), "similar names: get_stock; use list_tools to find the right name") {
			t.Errorf("%s: %v", tool, err)
		}
	}
}

// An agent without instructions about its files learns the paths only from these descriptions.
func TestAgentTools_WriteFileShowsWholePaths(t *testing.T) {
	for want, definition := range map[string]spec.Spec{
		"as in /files/NAME.md": {Files: true, Memory: &spec.Memory{}},
		"/memory/MEMORY.md":    {Memory: &spec.Memory{}},
	} {
		tools := offer.AgentTools(definition)
		if !slices.ContainsFunc(tools, func(tool offer.HostTool) bool {
			return tool.Name == "write_file" && strings.Contains(tool.Description, want)
		}) {
			t.Errorf("write_file does not mention %q: %+v", want, tools)
		}
	}
}
