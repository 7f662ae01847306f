package preflight

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/config"
)

// StorageWarnings names the directories of stdio servers that all nodes of a cluster must share.
func StorageWarnings(c config.Config) (warnings []string) {
	if c.Cluster == nil {
		return nil
	}
	for _, name := range slices.Sorted(maps.Keys(c.Launchers)) {
		warn := func(what, path string) {
			warnings = append(warnings, fmt.Sprintf("launcher %q: %s %s needs shared storage in a cluster; "+
				"otherwise a server loses its files when its connection moves to another node", name, what, path))
		}
		if home := c.Launchers[name].Home; home != "" {
			warn("the home directory", home)
		}
		for _, mount := range c.Launchers[name].Mounts {
			if mount.Writable {
				warn("the writable mount", mount.Source)
			}
		}
	}
	return warnings
}
