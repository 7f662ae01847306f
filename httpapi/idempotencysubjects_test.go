package httpapi_test

import (
	"net/http"
	"regexp"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/nettest"
)

// generated matches the strings that a receipt may hold: IDs, digests, times, revisions and states.
var generated = regexp.MustCompile(`^((run|sch|sched|schedule)_\w+|[0-9a-f]{16,}|\d{4}-\d\d-\d\dT[\d:.Z+-]+|"?\d+"?|[A-Za-z0-9]{26}|` +
	`active|paused|completed|erased|erasing|store|api)$`)

// checkReceiptsHaveNoContent fails if a response is stored with any text that the runtime has not generated.
// TestIdempotency_EveryOperationOnTwoNodes calls it for every route.
func (n *twoNodes) checkReceiptsHaveNoContent() {
	var notes string
	n.check(n.db.QueryRowContext(n.t.Context(), `SELECT json_group_array(json(CAST(value AS TEXT))) FROM notes WHERE name LIKE 'requests/%/%'`).Scan(&notes))
	var check func(gjson.Result)
	check = func(value gjson.Result) {
		if value.Type == gjson.String && !generated.MatchString(value.Str) {
			n.t.Errorf("a receipt has the text %s", value.Raw)
		}
		if value.Type == gjson.JSON {
			value.ForEach(func(_, inner gjson.Result) bool { check(inner); return true })
		}
	}
	check(gjson.Get(notes, "[#.body,#.outline.#.value]"))
	if count := n.countNotes(`name LIKE 'responses/%'`); count > 0 {
		n.t.Errorf("%d responses are stored", count)
	}
}

func (n *twoNodes) countNotes(condition string) (count int) {
	n.check(n.db.QueryRowContext(n.t.Context(), `SELECT count(*) FROM notes WHERE `+condition).Scan(&count))
	return count
}

func TestIdempotency_RepeatAfterDeletion(t *testing.T) {
	t.Parallel()
	const feedback, comment = "POST /v1/runs/{run}/feedback", `{"score":-1,"comment":"confidential"}`
	nettest.Virtual(t, func(t testing.TB) {
		n := newTwoNodes(t)
		n.values["{schedule}"] = n.must("POST /v1/schedules", `{"spec":"support","input":"confidential","cron":"0 0 1 1 *"}`).Get("id").Str
		for key, c := range map[string]struct{ route, body, deletion string }{
			"feedback":     {feedback, comment, "DELETE /v1/runs/{run}/feedback"},
			"conversation": {feedback, comment, "DELETE /v1/conversations/{run}"},
			"title":        {"PUT /v1/conversations/{run}/title", `{"title":"confidential"}`, "DELETE /v1/runs/{run}"},
			"schedule":     {"POST /v1/schedules/{schedule}/pause", "", "DELETE /v1/schedules/{schedule}"},
			"memory":       {"PUT /v1/memory/support/confidential.md", "a", "DELETE /v1/memory/support/confidential.md"},
		} {
			n.start("hello")
			first := n.must(c.route, c.body, "Idempotency-Key", key)
			if again := n.send(1, "all", c.route, c.body, "Idempotency-Key", key); again.Raw != first.Raw {
				t.Errorf("%s: the repeat got %s after %s", key, again.Raw, first.Raw)
			}
			n.must(c.deletion, "")
			before := n.state()
			if late := n.send(1, "all", c.route, c.body, "Idempotency-Key", key); late.status != http.StatusConflict || late.Get("error.code").Str != "already_executed" {
				t.Errorf("%s: the late repeat got %d %s", key, late.status, late.Raw)
			}
			if after := n.state(); after != before || n.countNotes(`instr(value, 'confidential')`) > 0 {
				t.Errorf("%s: a note has the deleted text, or the late repeat changed\n%s\nto\n%s", key, before, after)
			}
		}
	})
}

func TestIdempotency_RepeatAfterAChangeSucceeds(t *testing.T) {
	t.Parallel()
	const resume = "POST /v1/schedules/{schedule}/resume"
	n := newTwoNodes(t)
	n.values["{schedule}"] = n.must("POST /v1/schedules", `{"spec":"support","input":"a","cron":"0 0 1 1 *","metadata":{"a":"1"}}`).Get("id").Str
	n.must(resume, "", "Idempotency-Key", "k")
	n.must("POST /v1/schedules/{schedule}/run", `{"wait":true}`)
	n.must("PUT /v1/schedules/{schedule}", `{"spec":"support","input":"b","cron":"0 0 1 1 *"}`)
	n.must("POST /v1/schedules/{schedule}/pause", "")
	again := n.send(1, "all", resume, "", "Idempotency-Key", "k")
	if got := again.Get("[status,input,recent.#,metadata]").Raw; again.status != http.StatusOK || got != `["active","b",1]` {
		t.Errorf("the repeat got %d %s", again.status, again.Raw)
	}
	if status := n.must("GET /v1/schedules/{schedule}", "").Get("status").Str; status != "paused" {
		t.Errorf("after the repeat, the schedule is %s", status)
	}
}

// Release 0.5.0 stored receipts with neither a body nor an outline.
func TestIdempotency_ReceiptWithoutAResponseStillPreventsARepeat(t *testing.T) {
	t.Parallel()
	const route, body = "POST /v1/runs/{run}/feedback", `{"score":-1,"comment":"confidential"}`
	n := newTwoNodes(t)
	n.start("hello")
	n.send(0, "cho", route, body, "Idempotency-Key", "k")
	_, err := n.db.ExecContext(t.Context(),
		`UPDATE notes SET value = CAST(json_remove(CAST(value AS TEXT), '$.outline') AS BLOB) WHERE name LIKE 'requests/%/%'`)
	n.check(err)
	again := n.send(1, "cho", route, body, "Idempotency-Key", "k")
	if again.status != http.StatusConflict || again.Get("error.code").Str != "already_executed" {
		t.Errorf("the repeat got %d %s", again.status, again.Raw)
	}
}
