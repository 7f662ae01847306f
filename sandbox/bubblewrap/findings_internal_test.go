//go:build linux

package bubblewrap

import (
	"errors"
	"strings"
	"testing"
)

// Each message is what bwrap 0.8 prints in a Docker container that lacks one option.
func TestSetupHint_NamesTheMissingOption(t *testing.T) {
	for message, want := range map[string]string{
		"bwrap: No permissions to create new namespace":                     "deploy/seccomp.json",
		"bwrap: Failed to make / slave: Permission denied":                  "apparmor=unconfined",
		"bwrap: Can't mount proc on /newroot/proc: Operation not permitted": "systempaths=unconfined",
	} {
		if hint := setupHint(errors.New(message)); !strings.Contains(hint, want) {
			t.Errorf("the hint for %q is %q, want %q in it", message, hint, want)
		}
	}
}
