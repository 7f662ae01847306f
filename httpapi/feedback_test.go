package httpapi_test

import (
	"strings"
	"testing"
)

func TestFeedback_IsOnePerUserAndFindsItsRun(t *testing.T) {
	s := newFixture(t)
	id := s.start("ann", "hello")
	version := s.awaitStatus("ann", id, "completed").Get("version").Str
	s.awaitStatus("bob", s.start("bob", "hello"), "completed")
	route := "/v1/runs/" + id + "/feedback"
	for _, step := range []struct {
		who, method, path string
		body              any
		status            int
		// field is a path in the response, and want its JSON.
		field, want string
	}{
		{"ann", "POST", route, object{"score": 1}, 200, "[score,by.principal]", `[1,"ann"]`},
		{"ann", "POST", route, object{"score": -1, "comment": "wrong order"}, 200, "comment", `"wrong order"`},
		{"cho", "POST", route, object{"score": 1, "comment": "as specified"}, 200, "run_id", `"` + id + `"`},
		{"bob", "POST", route, object{"score": 1}, 404, "", ""},
		{"ann", "POST", route, object{"comment": "no score"}, 400, "error.message", `"score must be 1 or -1"`},
		{"ann", "POST", route, object{"score": 0.5}, 400, "", ""},
		{"ann", "POST", route, object{"score": 1, "comment": strings.Repeat("x", 4097)}, 400, "", ""},
		{"ann", "GET", route, nil, 200, "feedback.#.comment", `["wrong order"]`},
		{"cho", "GET", route, nil, 200, "feedback.#", `2`},
		{"ann", "GET", "/v1/runs/" + id, nil, 200, "feedback", `{"positive":1,"negative":1}`},
		{"cho", "GET", "/v1/runs?feedback=-1&version=" + version, nil, 200, "runs.#.run_id", `["` + id + `"]`},
		{"bob", "GET", "/v1/runs?feedback=-1", nil, 200, "runs", `[]`},
		{"cho", "GET", "/v1/runs?tool=other", nil, 200, "runs", `[]`},
		{"cho", "GET", "/v1/runs?feedback=0", nil, 400, "", ""},
		{"cho", "GET", "/v1/runs?version=" + version[:7], nil, 400, "", ""},
		{"cho", "GET", "/v1/runs?feedback=-1&version=" + version[:8], nil, 200, "runs.#.run_id", `["` + id + `"]`},
		{"cho", "GET", "/v1/stats?group_by=version&version=" + version[:12], nil, 200, "groups.#.runs", `[2]`},
		{"cho", "GET", "/v1/stats?group_by=version", nil, 200, "groups.#.[version,runs,turns,feedback.negative]", `[["` + version + `",2,2,1]]`},
		{"cho", "GET", "/v1/stats?group_by=principal", nil, 200, "groups.#.principal", `["ann","bob"]`},
		{"bob", "GET", "/v1/stats?group_by=principal&principal=ann", nil, 200, "groups.#.principal", `["bob"]`},
		{"eve", "GET", "/v1/stats?group_by=version&tenant=acme", nil, 403, "", ""},
		{"cho", "GET", "/v1/stats?group_by=day", nil, 400, "", ""},
		{"cho", "GET", "/v1/stats?group_by=version&step=1h", nil, 400, "", ""},
		{"ann", "DELETE", route, nil, 200, "", ""},
		{"cho", "GET", "/v1/runs?feedback=-1", nil, 200, "runs", `[]`},
		{"cho", "GET", route, nil, 200, "feedback.#.by.principal", `["cho"]`},
	} {
		got := s.do(step.who, step.method, step.path, step.body)
		if got.status != step.status || step.field != "" && got.Get(step.field).Raw != step.want {
			t.Errorf("%s %s as %s: got %d %.300s, want %d and %s = %s", step.method, step.path, step.who, got.status, got.Raw, step.status, step.field, step.want)
		}
	}
}
