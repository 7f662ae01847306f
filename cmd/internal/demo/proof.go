package demo

import (
	"errors"
	"fmt"
	"slices"
	"time"
)

// facts is what the demo itself did and observed. [prove] compares the server's log with it.
type facts struct {
	// tenantOfRun has the tenant for which each Run was queued.
	tenantOfRun map[string]string
	// approved has the time at which the refund of a Run was approved.
	approved map[string]time.Time
	// restarted is when the connection actor was running again, and bystander is the other tenant's Run at that time.
	restarted time.Time
	bystander string
}

// prove returns the demo's final claims, or an error if the server's log of tool calls does not support one of them.
func prove(log []auditEntry, known facts) (claims []string, _ error) {
	for _, check := range []func([]auditEntry, facts) (string, error){proveIsolation, proveRenewal, proveBystander, proveRefunds} {
		claim, err := check(log, known)
		if err != nil {
			return nil, fmt.Errorf("the server's log does not prove the demo's claims: %w", err)
		}
		claims = append(claims, claim)
	}
	return claims, nil
}

// proveIsolation also checks rejected calls, because it is a leak to send another tenant's token even if it has expired.
func proveIsolation(log []auditEntry, known facts) (string, error) {
	for _, call := range log {
		tenant, isOurs := known.tenantOfRun[call.RunID]
		switch {
		case !isOurs:
			return "", fmt.Errorf("a call of %s belongs to none of the demo's Runs", call.Tool)
		case call.Tenant != tenant:
			return "", fmt.Errorf("a call of %s carried a token of %q", tenant, call.Tenant)
		}
	}
	return fmt.Sprintf("Each of the %d tool calls carried a token of its own tenant.", len(log)), nil
}

func proveRenewal(log []auditEntry, _ facts) (string, error) {
	tokens := map[string][]int{}
	for _, call := range executed(log) {
		if !slices.Contains(tokens[call.Tenant], call.Token) {
			tokens[call.Tenant] = append(tokens[call.Tenant], call.Token)
		}
	}
	for _, tenant := range []string{acme, globex} {
		if len(tokens[tenant]) < 2 {
			return "", fmt.Errorf("no call of %s carried a renewed token", tenant)
		}
	}
	return fmt.Sprintf("The tokens were renewed: acme's calls carried %d different ones, and globex's %d.", len(tokens[acme]), len(tokens[globex])), nil
}

func proveBystander(log []auditEntry, known facts) (string, error) {
	calls := slices.DeleteFunc(executed(log), func(call auditEntry) bool { return call.RunID != known.bystander })
	if len(calls) != 1 {
		return "", fmt.Errorf("the call that globex made during the restart was executed %d times", len(calls))
	}
	if calls[0].Received.After(known.restarted) || calls[0].Closed.Before(known.restarted) {
		return "", errors.New("the call of globex was not in flight during the restart")
	}
	return "globex's call was sent once, and stayed open while acme's connection restarted.", nil
}

func proveRefunds(log []auditEntry, known facts) (string, error) {
	refunds := map[string]int{}
	for _, call := range executed(log) {
		if call.Tool != refundTool {
			continue
		}
		approved, isApproved := known.approved[call.RunID]
		if !isApproved || call.Received.Before(approved) {
			return "", fmt.Errorf("a refund of %s arrived before its approval", call.Tenant)
		}
		refunds[call.Tenant]++
	}
	for _, tenant := range []string{acme, globex} {
		if refunds[tenant] != 1 {
			return "", fmt.Errorf("the refund of %s was made %d times", tenant, refunds[tenant])
		}
	}
	return "Each of the two refunds was made exactly once, and only after its approval.", nil
}

// executed returns the calls that the server did not reject.
func executed(log []auditEntry) []auditEntry {
	return slices.DeleteFunc(slices.Clone(log), func(call auditEntry) bool { return call.Rejected })
}
