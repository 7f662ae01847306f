package modeltext

import "testing"

func TestWithoutSettings(t *testing.T) {
	for message, want := range map[string]string{
		"the connection timed out; the limit is timeouts.connect":                                                    "the connection timed out",
		"the call timed out; the tool may have run. The limit is the server's timeout in the Spec, or timeouts.call": "the call timed out; the tool may have run",
		"no response; the limit is its timeout in the Spec, timeouts.call or the Run's deadline; it may have run":    "no response; it may have run",
		"the run exceeded its deadline of 1m0s (limits.deadline); last error: 503":                                   "the run exceeded its deadline of 1m0s; last error: 503",
		"the run reached limits.max_cost (0.5); raise the limit in the Spec":                                         "the run reached its limit (0.5)",
		"the host a.example is blocked by egress.deny_hosts (process or tenant)":                                     "the host a.example is blocked by the configuration",
		"cannot reach serve.example.com; timeouts.example.com failed too":                                            "",
	} {
		if want == "" {
			want = message
		}
		if got := WithoutSettings(message); got != want {
			t.Errorf("%q becomes %q, want %q", message, got, want)
		}
	}
}
