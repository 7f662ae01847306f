package offer_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/internal/turn/output"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func TestWithOutputs_AppendsReadToolOutput(t *testing.T) {
	deferred, whole := server("a", snapshot("1", "x", "y")), server("b", snapshot("2", "x"))
	deferred.Preload = new(false)
	servers, hosts := []offer.Server{deferred, whole}, []offer.HostTool{{Name: "host"}}
	plain, err := offer.Resolve(nil, servers, hosts, 1000)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := plain.Route("read_tool_output", `{"handle":"h"}`, all); failure.KindOf(err) != failure.KindUnknownTool {
		t.Errorf("before there is something to read: %v", err)
	}
	with := plain.WithOutputs()
	before, last := with.Shown[:len(plain.Shown)], with.Shown[len(plain.Shown):]
	same := slices.EqualFunc(before, plain.Shown, func(a, b model.Tool) bool {
		return a.Name == b.Name && a.Description == b.Description && string(a.InputSchema) == string(b.InputSchema)
	})
	if !same || len(last) != 1 || last[0].Name != "read_tool_output" || with.Lines != plain.Lines {
		t.Errorf("%d tools became %d", len(plain.Shown), len(with.Shown))
	}
	if want := append(slices.Clone(plain.Recorded), journal.OfferedTool{Name: "read_tool_output", Class: "read-only"}); !slices.Equal(with.Recorded, want) {
		t.Errorf("it is recorded as %+v", with.Recorded)
	}
	if again, err := offer.Resolve(with, servers, hosts, 1000); again != with || again.WithOutputs() != with || err != nil {
		t.Errorf("in a turn in which nothing changed the offer is made again (%v)", err)
	}
	if other := plain.WithOutputs(); len(plain.Shown) != len(before) || len(other.Shown) != len(with.Shown) {
		t.Error("the offer without it was changed")
	}
}

func TestRoute_ValidatesReadToolOutput(t *testing.T) {
	plain, err := offer.Resolve(nil, []offer.Server{server("a", snapshot("1", "x"))}, nil, 1000)
	if err != nil {
		t.Fatal(err)
	}
	made := plain.WithOutputs()
	route, err := made.Route("read_tool_output", ` {"handle":"call 1","offset":8190,"limit":100,"grep":"^a"} `, all)
	want := output.Request{Handle: "call 1", Offset: 8190, Limit: 100, Grep: "^a"}
	if err != nil || !route.BuiltIn || route.Output == nil || *route.Output != want || route.Tool.Public != "read_tool_output" ||
		string(route.Arguments) != `{"handle":"call 1","offset":8190,"limit":100,"grep":"^a"}` {
		t.Errorf("it is routed to %+v (%v)", route, err)
	}
	for arguments, message := range map[string]string{
		``:                             "the handle is missing",
		`{"handle":""}`:                "the handle is missing",
		`{"handle":7}`:                 "do not match its input schema",
		`{"handle":"h","offset":"7"}`:  "do not match its input schema",
		`{"handle":"h","offset":0.5}`:  "do not match its input schema",
		`{"handle":"h","offset":1e99}`: "do not match its input schema",
		`{"handle":"h","offset":-1}`:   "the offset -1 is negative",
		`{"handle":"h","limit":-1}`:    "the limit -1 is negative",
		`{"handle":"h","grep":"("}`:    "is not a valid RE2 regular expression",
		`{"handle":"h"`:                "they are not JSON",
		`["h"]`:                        "they must be a JSON object",
	} {
		route, err := made.Route("read_tool_output", arguments, all)
		if failure.KindOf(err) != failure.KindInvalidArguments || !strings.Contains(err.Error(), message) || route.Output != nil {
			t.Errorf("%s: got %v", arguments, err)
		}
	}
}
