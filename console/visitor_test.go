package console_test

import (
	"testing"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/access/admin"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// visitGlobex lets an operator with some more roles try a draft in the tenant "globex".
func visitGlobex(t *testing.T, policy, step string, roles ...access.Role) *fixture {
	t.Helper()
	s := newFixture(t)
	_, err := s.runtime.Admin().PutSpec(t.Context(), admin.Platform, parseSpec(t, "{name: desk, model: m, mcp_servers: [{name: shop, url: '"+s.shop.URL()+"'}]}"), "")
	testfail.On(t, err)
	s.putPolicy("globex", policy)
	token := s.storedToken("acme", "vic", append(roles, access.Operator, access.Admin)...)
	scenario(t, s.signIn(token, drive.Look{}), "visitor.js", step, nil, nil)
	return s
}

func TestVisitor_SeesAndRemovesTheirRating(t *testing.T) {
	visitGlobex(t, "{}", "rate")
}

func TestVisitor_ApprovesAsTheRunsUserDespiteALostResponse(t *testing.T) {
	testenv.Essential(t)
	visitGlobex(t, "{}", "approveOwnCall", access.SelfApprover).checkCalled("drop", "{}")
}

func TestVisitor_IsOfferedNoApprovalThatNeedsAnotherUser(t *testing.T) {
	testenv.Essential(t)
	visitGlobex(t, "approvals: {by_other: true}", "awaitOtherApprover", access.Approver)
}
