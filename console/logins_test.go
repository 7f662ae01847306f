package console_test

import (
	"fmt"
	"testing"
	"time"

	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

func TestApprovals_AreNotHiddenByTheLoginsOfOthers(t *testing.T) {
	s := newFixture(t)
	s.start("ann", "support", `shop__drop {"order":7}`)
	s.start("cho", "sales", "crm__contacts {}")
	// This Run's first wait is a login, and its second a question.
	s.start("ann", "team", `crm_agent {"task":"crm__contacts {}"} && shop_agent {"task":"ask_user {\"question\":\"Which colour?\"}"}`)
	sales := s.specs["sales"]
	started := journal.RunStarted{Spec: "sales", Version: sales.Hash(), Definition: sales.Canonical(), Scope: ann.Scope}
	login := journal.Suspended{Reason: journal.ReasonAuthorization, Server: "crm", ExpiresAt: time.Now().Add(time.Hour)}
	for i := range 210 {
		id := fmt.Sprint("login", i)
		testfail.On(t, s.store.Append(t.Context(), id, 0, []journal.Record{
			{RunID: id, Seq: 1, At: time.Now(), Entry: started},
			{RunID: id, Seq: 2, At: time.Now(), Entry: login},
		}))
	}
	s.signIn("cho", drive.Look{}).Do(`
		await page.goto(given.url + "#/waiting");
		await page.getByRole("button", { name: "Approve" }).waitFor();
		await page.getByText("Which colour?", { exact: true }).waitFor();
		await page.getByRole("article").nth(2).waitFor();
		await page.getByRole("link", { name: /Approvals\s*3$/ }).waitFor();
	`, object{"url": s.url}, nil)
	s.signIn("root", drive.Look{}).Do(`
		await page.goto(given.url + "#/");
		await page.getByText("waiting for approval").waitFor();
		await page.getByText("waiting for input").waitFor();
	`, object{"url": s.url}, nil)
}
