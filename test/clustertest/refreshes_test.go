//go:build linux

package clustertest

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// checkRefresh checks the requests with one refresh token, oldest first. Its owner may repeat a request. Another process
// may send the token only if the previous sender has recorded its failure, and the access token has expired.
func (v *verdict) checkRefresh(sent []refreshRequest, nodes []*node) {
	v.refreshes++
	for i, next := range sent[1:] {
		previous := sent[i]
		at := slices.IndexFunc(nodes, func(n *node) bool { return n.address == previous.from })
		// The access token was issued before the first request.
		hasExpired := next.at.Sub(sent[0].at) >= tokenLifetime
		switch {
		case at >= 0 && next.from == previous.from && nodes[at].instanceAt(next.at) == nodes[at].instanceAt(previous.at):
			v.resent++
		case at >= 0 && hasExpired && nodes[at].recordedFailure(previous, next.at):
			v.inherited++
		default:
			v.violate("a refresh token was sent by two owners: %v", sent)
			return
		}
	}
}

const (
	failureRecorded = "recorded a failed refresh"
	logTimeLayout   = "2006-01-02T15:04:05.000Z0700"
)

// recordedFailure reports whether the node's log shows that it recorded the failure of a request before a given time.
func (n *node) recordedFailure(request refreshRequest, before time.Time) bool {
	text, err := os.ReadFile(n.output.Name())
	if err != nil {
		return false
	}
	for line := range strings.Lines(string(text)) {
		if !strings.Contains(line, failureRecorded) || !strings.Contains(line, fmt.Sprintf("%q", request.tenant)) {
			continue
		}
		at, err := time.Parse(logTimeLayout, strings.Fields(line)[0])
		if err == nil && !at.Before(request.at.Truncate(time.Millisecond)) && at.Before(before) {
			return true
		}
	}
	return false
}

func TestCheckRefresh_AcceptsSecondSenderOnlyAfterFailureAndExpiry(t *testing.T) {
	start := time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC)
	for name, test := range map[string]struct {
		tenant         string
		logged, second time.Duration
		accepted       bool
	}{
		"a failure and an expiry":  {"acme", time.Second, 7 * time.Second, true},
		"no expiry":                {"acme", time.Second, 2 * time.Second, false},
		"another tenant's failure": {"globex", time.Second, 7 * time.Second, false},
		"an earlier failure":       {"acme", -time.Second, 7 * time.Second, false},
		"a later failure":          {"acme", 8 * time.Second, 7 * time.Second, false},
	} {
		output, err := os.Create(filepath.Join(t.TempDir(), "n1.log"))
		if err != nil {
			t.Fatal(err)
		}
		defer output.Close()
		fmt.Fprintf(output, "%s\tinfo\t%s\t{\"tenant\": %q}\n", start.Add(test.logged).Format(logTimeLayout), failureRecorded, test.tenant)
		var v verdict
		v.checkRefresh([]refreshRequest{
			{at: start, from: "first", tenant: "acme"},
			{at: start.Add(test.second), from: "second", tenant: "acme"},
		}, []*node{{namespace: &namespace{address: "first"}, output: output}})
		if accepted := len(v.violations) == 0; accepted != test.accepted {
			t.Errorf("%s: the violations are %q", name, v.violations)
		}
	}
}
