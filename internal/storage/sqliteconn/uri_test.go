package sqliteconn

import "testing"

func TestURI_HasNoHost(t *testing.T) {
	for path, want := range map[string]string{
		"/data/50% #1?.db":      "file:///data/50%25%20%231%3F.db?mode=ro",
		"C:/My Agents/psych.db": "file:///C:/My%20Agents/psych.db?mode=ro",
		"//server/share/a.db":   "file:////server/share/a.db?mode=ro",
	} {
		if got := URI(path, "mode=ro"); got != want {
			t.Errorf("%s: got %s, want %s", path, got, want)
		}
	}
}
