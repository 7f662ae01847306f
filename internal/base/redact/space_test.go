package redact_test

import (
	"testing"

	"github.com/psych-systems/psych-go/internal/base/redact"
)

func TestText_RedactsBothWordsOfPassword(t *testing.T) {
	for secret, want := range map[string]string{"correcthorse batterystaple": "[redacted]", "Bearer batterystaple": "Bearer [redacted]"} {
		if got := redact.New(secret).Text(secret); got != want {
			t.Errorf("%q became %q, want %q", secret, got, want)
		}
	}
}
