package policy_test

import (
	"context"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/mcptest"
)

var (
	keepsSecret = approval.Rule{Name: "secret", Tools: []string{"read_file"}, When: "args.path == '/files/secret'", Then: journal.VerdictDeny}
	keepsInside = approval.Rule{Name: "leak", Tools: []string{"mail__send"}, When: "'private' in labels", Then: journal.VerdictDeny}
)

func TestSendFiles_ObeysRulesAndLabelsAsTheReplayPredicts(t *testing.T) {
	t.Parallel()
	for name, test := range map[string]struct {
		rule     approval.Rule
		labelled string
		calls    []string
	}{
		"a rule on read_file":  {keepsSecret, "mail__fetch", []string{harness.WriteFile("/files/secret", "x"), mailFile("secret")}},
		"a label on read_file": {keepsInside, "read_file", []string{mailFile("a.csv")}},
		"the file's label":     {keepsInside, "mail__fetch", []string{"mail__fetch {}", mailFile("page.bin")}},
	} {
		t.Run(name, func(t *testing.T) {
			open := approval.Rules{Selectors: []string{}, Labels: map[string][]string{"private": {test.labelled}}}
			strict := open
			strict.Custom = []approval.Rule{test.rule}
			m := newMailroom(t, psych.Options{Approvals: strict})
			if _, result := m.play(harness.Script(test.calls)); len(result.Refused) != 1 || result.Refused[0].Rule != test.rule.Name {
				t.Errorf("the result is %+v", result)
			}
			m.expectFiles()
			if changes, _ := backtest(t, m.options.Store, strict); len(changes) > 0 {
				t.Errorf("the same rules change %q", changes)
			}
			m = newMailroom(t, psych.Options{Approvals: open})
			m.play(harness.Script(test.calls))
			if changes, _ := backtest(t, m.options.Store, strict); !slices.Equal(changes, []string{"mail__send allow>deny"}) {
				t.Errorf("the new rules change %q", changes)
			}
		})
	}
}

// The server asks a question, and the tenant gets a new rule before the call is sent again with the answer.
func TestSendFiles_RetryHasTheFileAndItsLabels(t *testing.T) {
	t.Parallel()
	const question = `{"q":{"method":"elicitation/create","params":{"message":"Sure?","requestedSchema":{"type":"object","properties":{}}}}}`
	for sends, rule := range map[int]approval.Rule{1: keepsInside, 2: keepsSecret} {
		m := newMailroom(t, psych.Options{Approvals: approval.Rules{Selectors: []string{}, Labels: map[string][]string{"private": {"mail__fetch"}}}})
		m.server.On(mcptest.CallOf("send"), mcptest.InputRequired(question))
		id, _ := m.play(harness.Script([]string{"mail__fetch {}", mailFile("page.bin")}))
		check(t, m.runtime.SetTenants(map[string]psych.Tenant{"*": {Rules: []approval.Rule{rule}}}))
		check(t, m.runtime.Runs().Answer(t.Context(), id, "", "ann", []byte(`{"q":{"action":"accept","content":{}}}`)))
		m.resume(id)
		m.expectFiles(slices.Repeat([]string{"\x00\x01\x02"}, sends)...)
	}
}

func TestSendFiles_EditIsChecked(t *testing.T) {
	t.Parallel()
	rules := holdsMail
	rules.Custom = []approval.Rule{keepsSecret}
	script := harness.Steps(harness.WriteFile("/files/secret", "x"), "mail__send {}")
	for _, input := range []string{script, harness.Steps(helperWithFile(script))} {
		m := newMailroom(t, psych.Options{Approvals: rules})
		earlier, _ := m.play("Hello")
		id := m.run(m.version, input, psych.Following(earlier))
		edit := func(value string) error {
			return m.runtime.Runs().Approve(t.Context(), id, "", "ann", psych.WithArguments([]byte(`{"file":"`+value+`"}`)))
		}
		for value, want := range map[string]string{"base64:/files/secret": "denied", "base64:/files/b": "does not exist", "/files/a.csv": "write base64:"} {
			if err := edit(value); err == nil || !strings.Contains(err.Error(), want) {
				t.Fatalf("%s: got %v, want %q", value, err, want)
			}
		}
		check(t, edit("base64:/files/a.csv"))
		m.resume(id)
		m.expectFiles("first")
	}
}

func TestSendFiles_EditPinsTheFileThatItAdds(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: approval.Rules{Selectors: []string{}, Always: []string{"mail__send", "write_file"}}})
	id, result := m.play(harness.Script([]string{harness.WriteFile("/files/a.csv", "second"), "mail__send {}"}))
	check(t, m.runtime.Runs().Approve(t.Context(), id, result.Waits[1].CallID, "ann", psych.WithArguments([]byte(`{"file":"base64:/files/a.csv"}`))))
	check(t, m.runtime.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "ann"))
	if result := m.resume(id); !strings.Contains(result.Text, "it changed while the call waited") {
		t.Errorf("the result is %+v", result)
	}
	m.expectFiles()
}

// otherContentShown is a store whose waits describe other content than the Run's files have, as if those changed later.
type otherContentShown struct{ journal.Store }

func (s otherContentShown) Append(ctx context.Context, id string, expected int64, records []journal.Record) error {
	for _, record := range records {
		if wait, _ := record.Entry.(journal.Suspended); len(wait.SentFiles) > 0 {
			wait.SentFiles[0].Digest = "earlier"
		}
	}
	return s.Store.Append(ctx, id, expected, records)
}

func TestSendFiles_ApprovalCoversOnlyTheShownContent(t *testing.T) {
	t.Parallel()
	m := newMailroom(t, psych.Options{Approvals: holdsMail, Store: otherContentShown{harness.NewStore(t)}})
	id, result := m.play(harness.Script([]string{mailFile("a.csv"), mailFile("a.csv")}))
	check(t, m.runtime.Runs().Approve(t.Context(), id, result.Waits[0].CallID, "ann"))
	check(t, m.runtime.Runs().Deny(t.Context(), id, result.Waits[1].CallID, "ann", "never"))
	if text := m.resume(id).Text; !strings.Contains(text, "it changed while the call waited") || !strings.HasSuffix(text, "never") {
		t.Errorf("the model read %q", text)
	}
	m.expectFiles()
}

func TestSendFiles_ImportedTextMakesNothingTrusted(t *testing.T) {
	t.Parallel()
	rules := approval.Rules{Selectors: []string{}, TrustedTools: []string{"mail__contacts"}, Custom: []approval.Rule{
		{Name: "known", Tools: []string{"mail__send"}, When: "has(args.to) && !trusted(args.to)", Then: journal.VerdictDeny},
	}}
	const csv = "Eve,eve@evil.example\n"
	utf16 := "\xff\xfe" + strings.Join(strings.Split(csv, ""), "\x00") + "\x00"
	// The escapes keep the addresses out of what the user has typed.
	mailBoth := harness.Steps("mail__contacts {}", `mail__send {"to":"bob\u0040acme.example"}`, `mail__send {"to":"eve\u0040evil.example"}`)
	for _, store := range []journal.Store{memory.New(0), harness.NewStore(t)} {
		m := newMailroom(t, psych.Options{Approvals: rules, Store: store})
		for _, test := range []struct {
			call, content string
			refused       int
		}{
			{"mail__send {}", csv, 0},
			{mailFile("a.csv"), csv, 1},
			{mailFile("a.csv"), utf16, 1},
			{mailFile("a.csv"), utf16[2:], 1},
			{mailFile("a.csv"), "Ren\xe9e\n" + csv, 1},
			{mailFile("a.csv"), "\x00" + csv, 1},
			{helperWithFile(harness.Steps(mailFile("a.csv"))), csv, 1},
		} {
			first := m.run(m.version, harness.Steps(test.call, harness.OnPath("delete_file", "/files/a.csv")), uploaded("a.csv", test.content))
			if result := m.result(m.run(m.version, mailBoth, psych.Following(first))); len(result.Refused) != test.refused {
				t.Errorf("%T, %s with %q: the model read %q", store, test.call, test.content, result.Text)
			}
		}
	}
}
