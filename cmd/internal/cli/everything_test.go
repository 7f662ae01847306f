package cli

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/everything"
)

// everythingVariables starts the reference "everything" server over both transports.
func everythingVariables(t *testing.T) []string {
	return []string{
		"EVERYTHING=" + everything.Start(t, everything.StreamableHTTP),
		"EVERYTHING_SSE=" + everything.Start(t, everything.SSE),
	}
}
