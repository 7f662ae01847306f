package scaffold

import (
	"github.com/thlib/go-timezone-local/tzlocal"

	"github.com/psych-systems/psych-go/internal/base/timezone"
)

// machineZone returns the IANA name of this machine's time zone, or "" if it has none, as when /etc/localtime is a copy of
// a zone's file instead of a link.
func machineZone() string {
	name, err := tzlocal.RuntimeTZ()
	if err != nil {
		return ""
	}
	if _, err := timezone.Load(name); err != nil {
		return ""
	}
	return name
}
