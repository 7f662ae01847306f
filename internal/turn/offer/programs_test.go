package offer_test

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/narrow"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
	"github.com/psych-systems/psych-go/spec"
)

// offered returns an offer of a deferred server a and a preloaded server b, each with tools x and y-z.
func offered(t *testing.T, code *spec.CodeExecution) *offer.Offer {
	t.Helper()
	deferred, whole := server("a", snapshot("1", "x", "y-z")), server("b", snapshot("2", "x", "y-z"))
	deferred.Preload = new(false)
	resolved, err := offer.Resolve(nil, []offer.Server{deferred, whole}, []offer.HostTool{{Name: "host"}}, 1000)
	if err != nil {
		t.Fatal(err)
	}
	return resolved.WithPrograms(&spec.Spec{CodeExecution: code}, nil)
}

func TestWithPrograms_StatesTheLimitsOfTheBuiltInSandbox(t *testing.T) {
	const want = "A program is stopped after 90 s including its calls, 5 s of CPU, 128 MiB or 7 calls."
	box := bubblewrap.New(bubblewrap.Options{
		Limits: sandbox.Limits{Wall: 90 * time.Second, CPU: 5 * time.Second, Memory: 128 << 20, Calls: 7},
	})
	type wrapper struct{ *bubblewrap.Sandbox }
	for _, box := range []sandbox.Sandbox{box, wrapper{box}} {
		with := offered(t, nil).WithPrograms(&spec.Spec{CodeExecution: &spec.CodeExecution{}}, box)
		if description := with.Shown[len(with.Shown)-1].Description; !strings.Contains(description, want) {
			t.Errorf("%T: the description is %q", box, description)
		}
	}
}

func TestWithPrograms_OffersRunCodeIfEnabled(t *testing.T) {
	if without := offered(t, nil); slices.ContainsFunc(without.Explain(), func(one narrow.Explained) bool { return one.Name == "run_code" }) {
		t.Error("run_code is offered without code_execution")
	} else if _, err := without.Route("run_code", `{"code":""}`, all); failure.KindOf(err) != failure.KindUnknownTool {
		t.Error(err)
	}
	with := offered(t, &spec.CodeExecution{Bindings: []string{"a__*"}})
	if last := with.Shown[len(with.Shown)-1]; last.Name != "run_code" || !strings.HasSuffix(last.Description, "It can call a__* only.") {
		t.Errorf("%+v", last)
	}
	outputs := with.WithOutputs()
	if last := outputs.Shown[len(outputs.Shown)-1].Name; last != "read_tool_output" || outputs.WithPrograms(&spec.Spec{CodeExecution: &spec.CodeExecution{}}, nil) != outputs {
		t.Errorf("the last is %s", last)
	}
	for arguments, kind := range map[string]failure.Kind{
		`{"code":"1"}`: "", `{}`: failure.KindInvalidArguments, `{"code":7}`: failure.KindInvalidArguments, `{`: failure.KindInvalidArguments, `7`: failure.KindInvalidArguments,
	} {
		route, err := with.Route("run_code", arguments, all)
		if failure.KindOf(err) != kind || (err == nil) != (route.Program != nil && route.Program.Code == "1") {
			t.Errorf("%s: %+v, %v", arguments, route, err)
		}
	}
}

func TestBind_KeepsOnlyToolsThatSpecAndTenantAllow(t *testing.T) {
	tenant := func(alias string) narrow.Grant {
		if alias == "b" {
			return narrow.Of("x")
		}
		return narrow.All()
	}
	for name, test := range map[string]struct {
		code        spec.CodeExecution
		bindings    []string
		unavailable []string
	}{
		"all":   {spec.CodeExecution{}, []string{"a__x", "a__y-z", "b__x", "host"}, nil},
		"a few": {spec.CodeExecution{Bindings: []string{"a__y*", "b__x", "b__y-z", "c__x", "host"}}, []string{"a__y-z", "b__x", "host"}, []string{"b__y-z", "c__x"}},
	} {
		of := offered(t, &test.code)
		bound := of.Bind(offer.Program{Code: "1"}, tenant)
		if !slices.Equal(bound.Bindings, test.bindings) || !slices.Equal(bound.Unavailable, test.unavailable) || bound.Code != "1" {
			t.Errorf("%s: %+v", name, bound)
		}
		for _, public := range []string{"a__x", "a__y-z", "b__x", "b__y-z", "host", "c__x", "call_tool", "run_code", "read_tool_output", ""} {
			_, err := of.RouteBinding(public, "{}", tenant)
			if (err == nil) != slices.Contains(test.bindings, public) {
				t.Errorf("%s: a call of %q: %v", name, public, err)
			}
		}
	}
}

// list_tools must show enough for the next program to call the tools.
func TestRouteBinding_ListToolsShowsParameters(t *testing.T) {
	for schema, line := range map[string]string{
		"": "a__x(): Does x\n",
		`{"type":"object","properties":{"limit":{},"owner":{},"after":{}},"required":["owner"]}`: "a__x(owner, limit=..., after=...): Does x\n",
		`{"type":"object","properties":7}`: "a__x(): Does x\n",
	} {
		tools := snapshot("1", "x")
		tools.Tools[0].InputSchema = []byte(schema)
		of, err := offer.Resolve(nil, []offer.Server{server("a", tools)}, nil, 1000)
		if err != nil {
			t.Fatal(err)
		}
		if route, err := of.WithPrograms(&spec.Spec{CodeExecution: &spec.CodeExecution{}}, nil).RouteBinding("list_tools", `{}`, all); err != nil || route.Answer != line {
			t.Errorf("%s: %q, %v", schema, route.Answer, err)
		}
	}
}

func TestRouteBinding_DiscoveryUsesPublicNames(t *testing.T) {
	of := offered(t, &spec.CodeExecution{Bindings: []string{"a__*"}})
	route, err := of.RouteBinding("list_tools", `{}`, all)
	if err != nil || strings.Contains(route.Answer, "b__") || !strings.HasPrefix(route.Answer, "a__x(") {
		t.Errorf("%q, %v", route.Answer, err)
	}
	for arguments, kind := range map[string]failure.Kind{
		`{"name":"a__y-z"}`: "", `{"server":"a","tool":"y-z"}`: "", `{"name":"b__x"}`: failure.KindAccessDenied,
		`{"server":"b","tool":"x"}`: failure.KindAccessDenied, `{"name":"list_tools"}`: failure.KindUnknownTool,
		`{"name":7}`: failure.KindInvalidArguments, `{}`: failure.KindUnknownTool,
	} {
		route, err := of.RouteBinding("get_tool_info", arguments, all)
		if failure.KindOf(err) != kind || err == nil && !strings.HasPrefix(route.Answer, "a__y-z of server a") {
			t.Errorf("%s: %q, %v", arguments, route.Answer, err)
		}
	}
}
