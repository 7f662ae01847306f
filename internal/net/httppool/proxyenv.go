package httppool

import (
	"fmt"
	"os"
)

// ProxyAdvice returns the text for an operator who has not configured a proxy, or "" if the environment names none either.
// It omits the variable's value, which may have a password.
func ProxyAdvice() string {
	for _, name := range []string{"HTTPS_PROXY", "https_proxy"} {
		if os.Getenv(name) != "" {
			return fmt.Sprintf("%[1]s is set, but the runtime ignores it and connects directly; "+
				"if your network needs that proxy, set egress.proxy to ${%[1]s} in the configuration", name)
		}
	}
	return ""
}
