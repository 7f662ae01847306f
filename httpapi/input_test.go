package httpapi_test

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/png"
	"net/http"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/mcptest"
)

func TestAttachments_ReachTheModel(t *testing.T) {
	s := newFixture(t)
	s.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("a picture") })
	var picture bytes.Buffer // larger than the body limit of other routes
	if err := (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&picture, image.NewGray(image.Rect(0, 0, 1024, 1024))); err != nil {
		t.Fatal(err)
	}
	data := base64.StdEncoding.EncodeToString(picture.Bytes())
	started := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "look", "attachments": []object{{"name": "a.png", "data": data}}})
	if started.Get("attachments.0.media_type").String() != "image/png" || strings.Contains(started.Raw, data) {
		t.Fatalf("got %d %.500s", started.status, started.Raw)
	}
	if !bytes.Contains(s.model.WaitFor(1)[0].Body, []byte("data:image/png;base64,"+data)) {
		t.Error("the model request has no image")
	}
}

func TestAttachments_InvalidOnesStartNoRun(t *testing.T) {
	s := newFixture(t)
	for want, attachments := range map[string]any{
		"attachments[1].data must be standard base64": []object{{"data": "aGk"}, {"data": "data:image/png;base64,aGk="}},
		"the data is empty":                           []object{{"name": "a"}},
		"not a media type":                            []object{{"data": "aGk=", "media_type": "png"}},
		`unknown field "url"`:                         []object{{"url": "a.png"}},
		"must be an array":                            object{"data": "aGk="},
		"more than 100":                               make([]object, 101),
	} {
		response := s.do("ann", "POST", "/v1/runs", object{"spec": "support", "input": "look", "attachments": attachments})
		if response.status != http.StatusBadRequest || !strings.Contains(response.Get("error.message").String(), want) {
			t.Errorf("got %d %s, want %q", response.status, response.Raw, want)
		}
	}
	if runs := s.do("ann", "GET", "/v1/runs", nil); runs.Get("runs.#").Int() != 0 {
		t.Errorf("got %s", runs.Raw)
	}
}
