package tooldefs_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/base/omit"
	"github.com/psych-systems/psych-go/internal/turn/tooldefs"
)

func TestWithDescriptions_ChangesOnlyExistingArguments(t *testing.T) {
	const schema = `{"properties":{"z":{"description":"old","maximum":9007199254740993},"any":true,"b":{"properties":{"z":{}}}}}`
	const want = `{"properties":{"z":{"maximum":9007199254740993,"description":"new"},"any":{"description":"all"},"b":{"properties":{"z":{}}}}}`
	if got := tooldefs.WithDescriptions([]byte(schema), map[string]string{"z": "new", "any": "all", "missing": "x"}); string(got) != want {
		t.Errorf("got %s", got)
	}
}

func TestAfterOmit_AcceptsWhatRemains(t *testing.T) {
	for _, test := range []struct{ expression, schema, want string }{
		{"$..ssn", `{"$defs":{"P":{"required":["id","ssn"],"minProperties":2}},"minItems":1}`, `{"$defs":{"P":{"required":["id"]}},"minItems":1}`},
		{"$.a.ssn", `{"required":["a"],"properties":{"not":{"oneOf":[{"required":["ssn"]}]}}}`, `{"required":["a"],"properties":{"not":{"anyOf":[{"required":[]}]}}}`},
		{"$[0]", `{"type":"array","minItems":2,"prefixItems":[{},{}],"items":false}`, `{"type":"array"}`},
	} {
		filter, _ := omit.Compile([]string{test.expression})
		if got := tooldefs.AfterOmit([]byte(test.schema), filter); string(got) != test.want {
			t.Errorf("%s: got %s, want %s", test.expression, got, test.want)
		}
	}
}
