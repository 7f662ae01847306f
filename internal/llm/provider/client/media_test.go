package client_test

import (
	"encoding/base64"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestGenerate_RemembersRejectedFilesForOneUser(t *testing.T) {
	attaching := func(user string, names ...string) model.Request {
		request := conversation()
		request.Principal = user
		for _, name := range names {
			pdf := model.Part{Type: model.PartFile, MediaType: "application/pdf", Name: name, Data: []byte("%PDF-1" + name)}
			request.Messages[0].Parts = append(request.Messages[0].Parts, pdf)
		}
		return request
	}
	filesIn := func(body string) (names string) {
		for _, name := range []string{"a", "b", "c"} {
			if strings.Contains(body, base64.StdEncoding.EncodeToString([]byte("%PDF-1"+name))) {
				names += name
			}
		}
		return names
	}
	s := serve(t, claude, failsIf(400, "A maximum of 100 PDF pages may be provided.", func(body string) bool { return len(filesIn(body)) > 1 }))
	for i, step := range []struct {
		request  model.Request
		requests int
		sent     string
	}{
		{attaching("ann", "a", "b"), 2, "a"},
		{attaching("ann", "a", "b"), 1, "a"},
		{attaching("bob", "b"), 1, "b"},
		{attaching("bob", "a", "b", "c"), 5, ""},
		{attaching("bob", "a", "b", "c"), 1, ""},
		{attaching("eve", "a", "b", "c"), 5, ""},
	} {
		if _, body := s.generate(t, step.request, step.requests); filesIn(body) != step.sent {
			t.Errorf("step %d has sent the files %q, want %q", i, filesIn(body), step.sent)
		}
	}
}
