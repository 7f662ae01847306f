// Package extrabody decides which JSON fields a Spec may add to a model request.
package extrabody

import (
	"encoding/json"
	"fmt"
	"strings"
)

// reserved lists the request fields, across all supported providers, that only the runtime may set. Each key
// describes what the fields control, and its value holds their names as normalized by fold.
var reserved = map[string]string{
	"the model; use model.model and model.fallback": "model models fallbacks contextwindowfallbacks contentpolicyfallbacks preset route",
	"the endpoint":                     "apibase baseurl apikey extraheaders headers",
	"the history":                      "messages input contents system instructions systeminstruction prompt conversation previousresponseid cachedcontent container",
	"the tools":                        "tools functions",
	"provider-hosted MCP servers":      "mcpservers",
	"how the response is delivered":    "stream streamoptions background",
	"whether the provider stores data": "store",
	"token limits; use model.max_output_tokens": "maxtokens maxcompletiontokens maxoutputtokens maxnewtokens maxtokenstosample " +
		"npredict numpredict n bestof",
}

// fold removes the differences that providers' JSON parsers ignore: case and underscores.
func fold(name string) string {
	return strings.ToLower(strings.ToUpper(strings.ReplaceAll(name, "_", "")))
}

// Check returns an error if a top-level member of extra_body is reserved.
func Check(name string, value json.RawMessage) error {
	folded := fold(name)
	for what, names := range reserved {
		for reserved := range strings.FieldsSeq(names) {
			if reserved == folded {
				return fmt.Errorf("extra_body cannot set %.40q, which controls %s", name, what)
			}
		}
	}
	switch folded {
	case "extrabody", "google", "generationconfig", "options":
		// Providers and proxies merge these objects into the request.
		var members map[string]json.RawMessage
		_ = json.Unmarshal(value, &members) // any other value has no members
		for inner, value := range members {
			if err := Check(inner, value); err != nil {
				return err
			}
		}
	}
	return nil
}
