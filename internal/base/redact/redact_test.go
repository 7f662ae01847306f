package redact

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"html"
	"net/url"
	"strings"
	"testing"
)

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

func escapeJSON(text string) string {
	quoted, _ := json.Marshal(text)
	return strings.ReplaceAll(string(quoted[1:len(quoted)-1]), "/", `\/`)
}

func everywhere(filter Filter) Selector { return func([]string, bool) Filter { return filter } }

func TestSet_FindsEncodings(t *testing.T) {
	for _, secret := range []string{"sk-live/abc+def==", `quo"te&back\slash`, "new-100%41-é😀", "three secret words", strings.Repeat("long/", 999)} {
		set := New(secret)
		for _, form := range []string{
			secret, escapeJSON(secret), escapeJSON(escapeJSON(secret)), url.QueryEscape(secret), url.PathEscape(secret),
			html.EscapeString(secret), strings.TrimRight(encode(secret), "="), base64.RawURLEncoding.EncodeToString([]byte(secret)),
			strings.NewReplacer("é", `\u00E9`, "😀", `\ud83d\ude00`).Replace(secret),
		} {
			if got := set.Text("a " + form + " b"); got != "a [redacted] b" {
				t.Errorf("Text(%.60q) = %.60q", form, got)
			}
			for padding := 2000; padding < 2060; padding += 7 { // across the end of the first window
				if !set.MayOccur([]byte(strings.Repeat(" ", padding) + form)) {
					t.Errorf("MayOccur misses %.60q after %d bytes", form, padding)
				}
			}
		}
		for _, user := range []string{"a:", "ab:", "abc:"} {
			if got := set.Text(encode(user + secret + "!")); !strings.Contains(got, Placeholder) || len(got) > 24 {
				t.Errorf("Basic credentials of %s = %.60q", user, got)
			}
		}
	}
}

func TestSet_MessageRedactsMoreThanText(t *testing.T) {
	for _, c := range []struct{ secret, input, text, message string }{
		{"", "a b", "a b", "a b"},
		{"e", "e, the end", "e, the end", "e, the end"},
		{"test", "latest test", "latest test", "latest [redacted]"},
		{"Bearer ab", "ab, Bearer ab, Bearer abc", "ab, [redacted], Bearer abc", "ab, [redacted], Bearer abc"},
		{"Bearer long-token", "Bearer long-token LONG-TOKEN", "Bearer [redacted] LONG-TOKEN", "Bearer [redacted] [redacted]"},
		{"Basic " + encode("al:password1"), "al password1", "al [redacted]", "al [redacted]"},
		{"postgres://al:password1@db/x", "al password1", "al [redacted]", "al [redacted]"},
	} {
		set := New(c.secret)
		if text, message := set.Text(c.input), set.Message(c.input); text != c.text || message != c.message {
			t.Errorf("secret %q: Text = %q, Message = %q; want %q and %q", c.secret, text, message, c.text, c.message)
		}
	}
}

func TestJSON_RewritesOnlySecrets(t *testing.T) {
	const layout = `{ "a" : "\u00e9\/", %s: [%s, 1.0, 9123456789, true], "blob": %q }`
	set := New("se/cret-token", "12345678")
	got := JSON(fmt.Appendf(nil, layout, `"\u0073e\/cret-token"`, "12345678", encode("key=se/cret-token")), everywhere(set.Text))
	if want := fmt.Sprintf(layout, `"[redacted]"`, `"[redacted]"`, encode("key=[redacted]")); string(got) != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestMayOccur_DoesNotAllocate(t *testing.T) {
	set, data := New("se/cret-token"), bytes.Repeat([]byte(`line\n100% \u00e9 %41 `), 1000)
	if allocs := testing.AllocsPerRun(5, func() { _ = set.MayOccur(data) }); allocs != 0 || set.MayOccur(data) {
		t.Errorf("%v allocations, MayOccur = %t", allocs, set.MayOccur(data))
	}
}

func FuzzJSON(f *testing.F) {
	f.Add(`{"a":["x\nnew-token\\",-1e5],"\u006eew-token":null}`, "new-token")
	f.Add(`["a","bcdefgh\`, `a","bcdefgh`)
	f.Fuzz(func(t *testing.T, data, secret string) {
		set := New(secret)
		if got := JSON([]byte(data), everywhere(set.Message)); json.Valid([]byte(data)) && !json.Valid(got) {
			t.Errorf("%q became invalid: %q", data, got)
		}
		if set.Text(data) != data && !set.MayOccur([]byte(data)) {
			t.Errorf("MayOccur misses %q in %q", secret, data)
		}
	})
}
