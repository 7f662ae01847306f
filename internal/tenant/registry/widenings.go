package registry

import (
	"fmt"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/narrow"
)

// ApprovalWidenings describes each change to the rules that lets more calls run without approval.
func ApprovalWidenings(old, now approval.Rules) []string {
	changes := append(describeExtra("approvals.always no longer lists", old.Always, now.Always),
		describeExtra("approvals.never now lists", now.Never, old.Never)...)
	for _, class := range []narrow.Class{narrow.ReadOnly, narrow.Write, narrow.Destructive} {
		wasHeld, _ := approval.Rules{Selectors: old.Selectors}.Hold("", class)
		held, _ := approval.Rules{Selectors: now.Selectors}.Hold("", class)
		if wasHeld && !held {
			changes = append(changes, "approvals.selectors no longer lists @"+string(class))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(old.Labels)) {
		changes = append(changes, describeExtra("labels."+name+" no longer lists", old.Labels[name], now.Labels[name])...)
	}
	changes = append(changes, describeExtra("trusted_tools now lists", now.TrustedTools, old.TrustedTools)...)
	changes = append(changes, seriesWidenings(old.Series, now.Series)...)
	changes = append(changes, policy.ByOtherWidenings(old.ByOther, now.ByOther)...)
	changes = append(changes, policy.BindWidenings(old.Bind, now.Bind)...)
	return append(changes, policy.RuleWidenings(old.Custom, now.Custom)...)
}

func seriesWidenings(old, now approval.Series) []string {
	changes := describeExtra("approvals.series.tools now lists", now.Tools, old.Tools)
	if now.Limits().Calls > old.Limits().Calls {
		changes = append(changes, fmt.Sprintf("approvals.series.max_calls is now %d", now.Limits().Calls))
	}
	if now.Limits().Seconds > old.Limits().Seconds {
		changes = append(changes, fmt.Sprintf("approvals.series.max_duration is now %d seconds", now.Limits().Seconds))
	}
	return changes
}

// EgressWidenings describes each change of the policy that permits more requests.
func EgressWidenings(old, now egress.Policy) []string {
	changes := append(describeExtra("egress.deny_hosts no longer lists", old.DenyHosts, now.DenyHosts),
		describeExtra("egress.allow_cidrs now lists", now.AllowCIDRs, old.AllowCIDRs)...)
	if now.AllowHTTP && !old.AllowHTTP {
		changes = append(changes, "egress.allow_http now permits plain HTTP")
	}
	switch {
	case len(old.AllowHosts) == 0:
		return changes
	case len(now.AllowHosts) == 0:
		return append(changes, "egress.allow_hosts now permits every host")
	default:
		return append(changes, describeExtra("egress.allow_hosts now lists", now.AllowHosts, old.AllowHosts)...)
	}
}

// describeExtra returns a message for each entry of list that other lacks.
func describeExtra[T comparable](prefix string, list, other []T) (changes []string) {
	for _, entry := range list {
		if !slices.Contains(other, entry) {
			changes = append(changes, fmt.Sprintf("%s %v", prefix, entry))
		}
	}
	return changes
}
