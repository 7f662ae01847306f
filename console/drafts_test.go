package console_test

import (
	"fmt"
	"testing"

	"github.com/psych-systems/psych-go/access/admin"
	drive "github.com/psych-systems/psych-go/internal/testutil/browser"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/spec"
)

func TestDrafts_AreTriedComparedAndPublishedWithoutLosingEdits(t *testing.T) {
	s := newFixture(t)
	definition := func(instructions string) string {
		return fmt.Sprintf("name: desk\ninstructions: %s\nmodel: gpt-5\nmcp_servers:\n  - {name: shop, url: %q}\n", instructions, s.shop.URL())
	}
	crm := fmt.Sprintf("  - {name: crm, url: %q, oauth: {grant: authorization_code}}\n", s.crm.URL())
	page := s.signIn("ada", drive.Look{})
	scenario(t, page, "drafts.js", "tryDraft", object{"definition": definition("Be brief."), "crm": crm, "screenshots": *screenshots}, nil)
	if _, published := s.runtime.PublishedSpec("acme", "desk", nil); published || len(s.called("drop")) != 1 {
		t.Errorf("published = %t, and the shop received %q", published, s.called("drop"))
	}
	scenario(t, page, "drafts.js", "keepEdits", nil, nil)
	other, err := spec.Parse("desk.yaml", []byte(definition("Be formal.")+crm))
	if err == nil {
		_, err = s.runtime.Admin().PutSpec(t.Context(), "acme", other, admin.AnyETag)
	}
	if err != nil {
		t.Fatal(err)
	}
	scenario(t, page, "drafts.js", "publishAfterConflict", nil, nil)
	scenario(t, page, "drafts.js", "keepDialogEdits", nil, nil)
}

func TestDrafts_AskOperatorToConfirmGrants(t *testing.T) {
	testenv.Essential(t)
	s := newFixture(t)
	definition := fmt.Sprintf("name: desk\nmodel: gpt-5\nmcp_servers:\n  - {name: crm, url: %q, oauth: {grant: authorization_code}}\n", s.crm.URL())
	scenario(t, s.signIn("oda", drive.Look{}), "drafts.js", "confirmGrants", object{"definition": definition}, nil)
}
