package spec

import (
	"strings"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
)

func (s Server) validateSendMetadata(path string, found *strictyaml.Problems) {
	for i, key := range s.SendMetadata {
		at := strictyaml.Index(path+".send_metadata", i)
		err := runmeta.CheckKey(key)
		switch {
		case err != nil:
			found.Add(at, "%v", err)
		case strings.Contains(key, "*"):
			found.Add(at, "send_metadata takes exact keys, not a pattern such as %.80q; list each key", key)
		case runmeta.IsInternal(key):
			found.Add(at, "the metadata key %.80q belongs to the runtime and cannot be sent; use a key of your own", key)
		}
	}
}
