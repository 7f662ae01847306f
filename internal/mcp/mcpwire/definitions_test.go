package mcpwire_test

import "testing"

func TestListTools_IgnoresOrderFormattingAndEqualDuplicates(t *testing.T) {
	const a, b, respelled = `{"name":"a",` + object + `}`, `{"name":"b",` + object + `}`, `{ ` + object + `, "name": "\u0061"}`
	p := newPeer(t, modern)
	p.handle("tools/list", lists("", `[`+a+`,`+b+`,`+respelled+`]`))
	s := connect(t, p)
	first := list(t, s, "")
	p.handle("tools/list", lists("", `[`+b+`]`, `[`+respelled+`]`))
	if again := list(t, s, first.Etag); names(first) != "a b" || !again.Unchanged {
		t.Errorf("listed %v, then %v", first, again)
	}
}

func TestListTools_HidesAppOnlyTools(t *testing.T) {
	p := newPeer(t, modern)
	s := connect(t, p)
	for visibility, want := range map[string]string{`["app"]`: "", `"app"`: "", `[]`: "", `["app","model"]`: "a", `null`: "a"} {
		p.handle("tools/list", lists("", `[{"name":"a",`+object+`,"_meta":{"ui":{"visibility":`+visibility+`}}}]`))
		if got := names(list(t, s, "")); got != want {
			t.Errorf("visibility %s: listed %q", visibility, got)
		}
	}
}
