package console_test

import (
	"testing"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
)

func TestAgents_WaitsAppearOnRootAndUsageCountsOnce(t *testing.T) {
	s := newFixture(t)
	page := s.signIn("cho", drive.Look{})
	given := object{"screenshots": *screenshots}
	given["id"] = s.start("cho", "team", `shop_agent {"task":"stock_agent {\"task\":\"shop__drop {}\"}"}`)
	scenario(t, page, "agents.js", "approveOnRoot", given, nil)
	checkAccessible(t, page)
	if calls := s.called("drop"); len(calls) != 1 {
		t.Errorf("got calls %q, want one", calls)
	}
	scenario(t, page, "agents.js", "viewRequests", given, nil)
	checkAccessible(t, page)

	given["id"] = s.start("cho", "team", `shop_agent {"task":"ask_user {\"question\":\"Which <b>size</b>?\",\"options\":[\"small\",\"<i>large</i>\"]}"}`)
	scenario(t, page, "agents.js", "answerOnRoot", given, nil)
	given["id"] = s.start("cho", "team", `shop_agent {"task":"ask_user {\"question\":\"Which size?\",\"options\":[\"small\",\"large\"]}"}`)
	scenario(t, page, "agents.js", "answerFreely", given, nil)
	given["id"] = s.start("cho", "team", `crm_agent {"task":"crm__contacts {}"}`)
	scenario(t, page, "agents.js", "authorizeOnRoot", given, nil)
}
