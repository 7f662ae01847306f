package httpapi_test

import (
	"fmt"
	"io"
	"net/http"
	"testing"

	"github.com/psych-systems/psych-go/httpapi"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/spec"
)

func TestFiles_AreListedAndDownloaded(t *testing.T) {
	version, err := spec.New(spec.Spec{Name: "writer", Model: spec.Model{Model: "gpt-5"}, Files: true})
	if err != nil {
		t.Fatal(err)
	}
	s := newFixture(t, func(o *httpapi.Options) {
		o.Specs = func() map[string]spec.Version { return map[string]spec.Version{"writer": version} }
	})
	s.model.AnswerWith(func(request mcptest.ModelRequest) mcptest.ModelAnswer {
		if request.Messages[len(request.Messages)-1].Role != "user" {
			return mcptest.Say("done")
		}
		return mcptest.Ask(
			mcptest.ModelCall{ID: "a", Name: "write_file", Arguments: `{"path":"/files/out/a b.csv","content":"1,2"}`},
			mcptest.ModelCall{ID: "b", Name: "write_file", Arguments: `{"path":"/files/page.html","content":"<script>"}`})
	})
	id := s.startOf("ann", "writer", "write")
	const want = `[{"path":"/files/out/a b.csv","media_type":"text/csv","size":3},{"path":"/files/page.html","media_type":"text/html","size":8}]`
	if got := s.awaitStatus("ann", id, "completed").Get("files").Raw; got != want {
		t.Errorf("files = %s", got)
	}
	s.do("ann", "GET", "/v1/runs/"+id+"/records", nil) // they must match the document

	for path, want := range map[string]string{
		"out/a%20b.csv":              `text/csv; charset=utf-8 | attachment; filename="a b.csv" | 1,2`,
		"/files/page.html":           `application/octet-stream | attachment; filename=page.html | <script>`,
		"%2Ffiles%2Fout%2Fa%20b.csv": `text/csv; charset=utf-8 | attachment; filename="a b.csv" | 1,2`,
		"page.html":                  `application/octet-stream | attachment; filename=page.html | <script>`,
	} {
		request, _ := http.NewRequestWithContext(t.Context(), http.MethodGet, s.url+"/v1/runs/"+id+"/files/"+path, nil)
		request.Header.Set("Authorization", "Bearer ann")
		response, err := s.client.Do(request)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		got := fmt.Sprintf("%s | %s | %s", response.Header.Get("Content-Type"), response.Header.Get("Content-Disposition"), body)
		if got != want || response.Header.Get("X-Content-Type-Options") != "nosniff" || response.Header.Get("Content-Security-Policy") != "default-src 'none'; sandbox" {
			t.Errorf("%s: got %s with %v", path, got, response.Header)
		}
	}
	for who, path := range map[string]string{"ann": "missing", "bob": "page.html", "eve": "page.html"} {
		if got := s.do(who, "GET", "/v1/runs/"+id+"/files/"+path, nil); got.status != http.StatusNotFound {
			t.Errorf("%s got %d for %s", who, got.status, path)
		}
	}
}
