package spec

import (
	"encoding/json"
	"maps"
	"reflect"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// findLiteralSecrets reports the headers of the Spec at path, and of its sub-agents, whose literal value is probably a
// secret. It is not a part of validation, because stored Specs have such headers and must still be read.
func findLiteralSecrets(path string, written Spec, found *strictyaml.Problems) {
	check := func(at string, headers map[string]HeaderValue) {
		for _, name := range slices.Sorted(maps.Keys(headers)) {
			if !headers[name].Public && secretname.IsSecretSetting(name, headers[name].Value) {
				found.Add(strictyaml.Join(at+".headers", name),
					"header %s %s, or {value: TEXT, public: true} if it is no secret", name, literalSecretProblem)
			}
		}
	}
	for i, server := range written.MCPServers {
		check(strictyaml.Index(path+".mcp_servers", i), server.Headers)
	}
	for i, peer := range written.Peers {
		check(strictyaml.Index(path+".peers", i), peer.Headers)
	}
	for i, agent := range written.Agents {
		if agent.Spec != nil {
			findLiteralSecrets(strictyaml.Index(path+".agents", i)+".spec", *agent.Spec, found)
		}
	}
}

// isStoredForm reports whether data is the Version's canonical form, which is what a store holds. The stored text may
// differ in its escapes and in the order of its keys.
func (v Version) isStoredForm(data []byte) bool {
	var given, canonical any
	if json.Unmarshal(data, &given) != nil || json.Unmarshal(v.canonical, &canonical) != nil {
		return false
	}
	return reflect.DeepEqual(given, canonical)
}
