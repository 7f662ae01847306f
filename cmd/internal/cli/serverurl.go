package cli

import (
	"fmt"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/spec"
)

// urlSuffix returns the end of a message about a server that cannot be reached, or "" if the server has no URL. The
// runtime's errors omit a server's address, because models and tenants read them. The command's user has the Spec.
func urlSuffix(server spec.Server) string {
	url := secretname.URL(server.URL)
	if url == "" {
		return ""
	}
	return "; its URL is " + url
}

// withServerURL adds the URL to an error that names an unreachable server of the Spec. It returns others unchanged.
func withServerURL(err error, version spec.Version) error {
	if failure.KindOf(err) != failure.KindMcpServerUnreachable {
		return err
	}
	for _, server := range version.Spec().MCPServers {
		if strings.Contains(err.Error(), fmt.Sprintf("the server %q", server.Name)) {
			return fmt.Errorf("%w%s", err, urlSuffix(server))
		}
	}
	return err
}
