package chat

import "testing"

func TestEndsWithNotice_AcceptsTheEscapesOfEarlierReleases(t *testing.T) {
	for earlier, current := range map[string]string{
		`⚠\ufe0f 1\u202f200 \\u00a0€`:                "⚠\ufe0f 1\u202f200 \\\u00a0€",
		`{"to":"\u5C71\u3000\u7530","id":"7\u200C"}`: "{\"to\":\"山\u3000田\"," + `"id":"7\u200c"}`,
	} {
		for _, message := range []string{earlier, current} {
			if !endsWithNotice("Hello.\n"+message+"\n", current) {
				t.Errorf("%q does not match %q", message, current)
			}
		}
	}
	if endsWithNotice(`\u5c71?`, "田?") {
		t.Error("another question matches")
	}
}
