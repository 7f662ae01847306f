package modelcall

import (
	"errors"
	"net"
)

// isOutageOfExistingHost reports whether err is temporary, and has another cause than a host name that does not exist.
func isOutageOfExistingHost(err error) bool {
	lookup, isLookup := errors.AsType[*net.DNSError](err)
	return outageOf(err, "") != nil && !(isLookup && lookup.IsNotFound)
}
