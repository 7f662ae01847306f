package offer

import (
	"testing"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

func TestAppendDefinitions_OmitsOnlyMistypedStandardMembers(t *testing.T) {
	const valid = `"title":"","x":null,"_meta":{"title":null},"icons":[{"src":"a","sizes":["any","1x1"]},{"src":"b"}]`
	for members, want := range map[string]string{
		valid: valid,
		`"title":7,"description":null,"outputSchema":null,"_meta":[],"x":1.0`:              `"x":1.0`,
		`"annotations":{"title":null,"readOnlyHint":"yes","idempotentHint":true,"x":null}`: `"annotations":{"idempotentHint":true,"x":null}`,
		`"icons":[null,{"src":"a","sizes":"any"}],"execution":{"taskSupport":null}`:        `"icons":[{"src":"a"}],"execution":{}`,
		`"outputSchema":{"type":"object","required":null,"default":null}`:                  `"outputSchema":{"type":"object","default":null}`,
	} {
		tool := &messages.Tool{Name: "t", OtherMembers: []byte("{" + members + "}")}
		o := &Offer{
			Shown: []model.Tool{{Name: "s__t"}}, Recorded: []journal.OfferedTool{{Server: "s", Tool: "t"}},
			servers: []Server{{Alias: "s", Snapshot: &messages.Snapshot{Tools: []*messages.Tool{tool}}}},
		}
		want = `[{"name":"s__t","inputSchema":{"type":"object"},` + want + "}]"
		if got := string(o.AppendDefinitions(nil, false)); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
