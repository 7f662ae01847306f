package run

import (
	"encoding/json"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/turn/offer"
)

func init() {
	register(toolkind.AskUser, inputTool{Form: toolkind.Forms[toolkind.AskUser], describe: questionForm}.executor())
}

func questionForm(route offer.Route) (string, object) {
	field := object{"type": "string", "title": "Answer"}
	if options := gjson.GetBytes(route.Arguments, "options"); len(options.Array()) > 0 {
		// The options are only suggestions, so list them as examples: an enum would rule out other answers. Repeat them
		// in the description, because some clients do not show examples.
		var quoted []string
		for _, option := range options.Array() {
			quoted = append(quoted, `"`+option.Str+`"`)
		}
		field["examples"] = json.RawMessage(options.Raw)
		field["description"] = "Answer " + strings.Join(quoted, ", ") + ", or in your own words."
	}
	return gjson.GetBytes(route.Arguments, "question").Str, object{"answer": field}
}
