package compat_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// unsortedTools are in no sorted order. The second and third need the two conversions that every API requires.
var unsortedTools = []mcptest.Tool{
	{Name: "z", InputSchema: `{"type":"object","properties":{"why":{"type":"string"},"level":{"enum":["low","medium","high"]}},"required":["why","level"]}`},
	{Name: "m", InputSchema: `{"type":"object","properties":{"z":{"type":"array"},"a":{"enum":[3,1,2]}}}`},
	{Name: "a", InputSchema: `{"type":"object","oneOf":[{"properties":{"z":{"type":"string","const":"z"},"b":{}}},{"properties":{"z":{"type":"string","const":"a"}}}]}`},
}

func TestRequest_ShowsToolsAsEachReleaseSentThem(t *testing.T) {
	current := testenv.RuntimeBinary(t)
	for _, r := range releasesSince(thirdRelease) {
		t.Run(r.commit, func(t *testing.T) {
			released := r.binary(t)
			eachDatabase(t, func(t *testing.T, db *database) {
				peers := startPeers(t, "127.0.0.1:0", "token", unsortedTools...)
				old := serve(t, released, db, peers)
				old.authorize()
				id := old.start("lookup")
				old.await(id, "completed")
				old.kill()
				db.endLeases()
				var sent, shown []string
				for _, tool := range peers.model.Requests()[0].Tools {
					sent = append(sent, fmt.Sprintf("%s %s", tool.Name, tool.Parameters))
				}

				execute(t, old.directory, current, "migrate")
				request := execute(t, old.directory, current, "runs", "request", id, "--turn", "1", "--json")
				for _, tool := range gjson.Get(request, "tools").Array() {
					shown = append(shown, fmt.Sprintf("%s %s", tool.Get("name"), tool.Get("input_schema|@ugly").Raw))
				}
				if len(sent) < len(unsortedTools) || !slices.Equal(shown, sent) {
					t.Errorf("the release sent\n%s\nbut the request is shown with\n%s", strings.Join(sent, "\n"), strings.Join(shown, "\n"))
				}
			})
		})
	}
}

// Truncation marks are not recorded, and their wording has changed.
func TestRequest_ShowsTruncationMarkAsEachReleaseSentIt(t *testing.T) {
	t.Parallel()
	for _, r := range releasesSince(sixthRelease) {
		t.Run(r.commit, func(t *testing.T) { testTruncationMark(t, r.binary(t)) })
	}
}

func testTruncationMark(t *testing.T, released string) {
	current := testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "token")
		old := serve(t, released, db, peers)
		old.authorize()
		id := old.start("large")
		old.await(id, "completed")
		old.kill()
		db.endLeases()
		messages := peers.model.Requests()[1].Messages
		sent := messages[len(messages)-1].Content

		execute(t, old.directory, current, "migrate")
		request := execute(t, old.directory, current, "runs", "request", id, "--turn", "2", "--json")
		if shown := gjson.Get(request, "messages.@reverse.0.text").Str; shown != sent || !strings.Contains(sent, "left out here") {
			t.Errorf("the release sent %d bytes, but %d are shown", len(sent), len(shown))
		}
	})
}
