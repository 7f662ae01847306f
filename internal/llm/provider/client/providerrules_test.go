package client_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	stdimage "image"
	"image/jpeg"
	"net/http"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/llm/provider"
	"github.com/psych-systems/psych-go/model"
)

func TestResponses_CommentaryBeforeACallIsText(t *testing.T) {
	const (
		first   = "I have the data now."
		comment = `{"type":"message","phase":"commentary","content":[{"text":"I have the data now."}]}`
		second  = `{"type":"message","phase":"commentary","content":[{"text":"Next."}]}`
		answer  = `{"type":"message","phase":"final_answer","content":[{"text":"ok"}]}`
		call    = `{"type":"function_call","call_id":"c","name":"f","arguments":"{}"}`
	)
	done := func(index int, item string) string {
		return fmt.Sprintf(`{"type":"response.output_item.done","output_index":%d,"item":%s}`, index, item)
	}
	whole := func(items ...string) []string { return []string{`{"output":[` + strings.Join(items, ",") + `]}`} }
	for name, test := range map[string]struct {
		events, continued []string
		want              string
	}{
		"streamed":       {events: []string{commentaryAdded, commentaryDelta, done(1, call), completedEvent}, want: first},
		"late phase":     {events: []string{commentaryDelta, done(0, comment), done(1, call), completedEvent}, want: first},
		"between calls":  {events: whole(comment, call, second, call), want: first + "\n\nNext."},
		"after a pause":  {events: whole(comment), continued: whole(second, call), want: first + "\n\nNext."},
		"with an answer": {events: whole(comment, answer, call), want: "ok"},
	} {
		starts := streamsOnce(test.events...)
		continues := streamsOnce(test.continued...)
		s := serve(t, responses, func(w http.ResponseWriter, r *http.Request, body string) bool {
			return starts(w, r, body) || continues(w, r, body)
		})
		request := conversation()
		var streamed string
		response, err := s.Generate(t.Context(), request, func(delta string) { streamed += delta })
		if err != nil || response.Text != test.want || streamed != test.want {
			t.Errorf("%s: streamed %q, got %+v, %v", name, streamed, response, err)
		}
		follow(&request, response)
		_, body := s.generate(t, request, 1)
		wantJSON(t, body, `input.#(content%"I have*")#.phase`, `["commentary"]`)
	}
}

func TestMessages_StatesAnErrorWithAnImageInWords(t *testing.T) {
	s := serve(t, claude, rejects("is_error", "all content must be type 'text' if 'is_error' is true"))
	request := conversation(widePNG(t, 100))
	request.Messages[2].Failed = true
	_, body := s.generate(t, request, 1)
	if len(widths(body)) != 1 || !strings.Contains(body, "The tool reported an error") {
		t.Errorf("sent %s", body)
	}
}

// headerOf returns an image whose header states the given size. Its pixels cannot be decoded.
func headerOf(t *testing.T, format string, width, height uint16) model.Part {
	if format == "png" {
		part := widePNG(t, int(width))
		binary.BigEndian.PutUint32(part.Data[20:], uint32(height))
		binary.BigEndian.PutUint32(part.Data[29:], crc32.ChecksumIEEE(part.Data[12:29]))
		return part
	}
	var data bytes.Buffer
	if err := jpeg.Encode(&data, stdimage.NewGray(stdimage.Rect(0, 0, 8, 8)), nil); err != nil {
		t.Fatal(err)
	}
	_, frame, _ := bytes.Cut(data.Bytes(), []byte{0xff, 0xc0})
	binary.BigEndian.PutUint16(frame[3:], height)
	binary.BigEndian.PutUint16(frame[5:], width)
	return model.Part{Type: model.PartImage, Data: data.Bytes()}
}

func TestGenerate_LetsGPTReducePhotosButNotScreenshots(t *testing.T) {
	for _, api := range []string{chat, responses} {
		s := serve(t, api, nil)
		for name, test := range map[string]struct {
			image   model.Part
			reduced bool
		}{
			"12 megapixels":        {headerOf(t, "jpeg", 3024, 4032), true},
			"24 megapixels":        {headerOf(t, "jpeg", 6000, 4000), true},
			"24 megapixels as PNG": {headerOf(t, "png", 6000, 4000), true},
			"48 megapixels":        {headerOf(t, "jpeg", 8000, 6000), true},
			"over the limit":       {headerOf(t, "png", 3841, 8000), true},
			"at the limit":         {headerOf(t, "png", 3840, 8000), false},
			"a small display":      {headerOf(t, "jpeg", 2048, 1536), false},
			"a 5K display":         {headerOf(t, "jpeg", 5120, 2880), false},
			"a 6K display":         {headerOf(t, "png", 6016, 3384), false},
			"a short page":         {headerOf(t, "png", 2880, 4000), false},
		} {
			request := conversation(test.image)
			request.Model = "gpt-6.2-sol"
			response, body := s.generate(t, request, 1)
			if strings.Contains(body, `"detail":"high"`) != test.reduced || response.Warnings != nil {
				t.Errorf("%s, %s: sent %s with the warnings %q", api, name, body, response.Warnings)
			}
		}
	}
}

func TestChat_ReducesPhotosForAnAliasOfGPT(t *testing.T) {
	s := serve(t, chat, rejects(`!"detail":"high"`, "The image you provided requires 47000 patches after processing, exceeding the limit of 30000."))
	for _, requests := range []int{2, 1} {
		s.generate(t, conversation(headerOf(t, "jpeg", 8000, 6000)), requests)
	}
}

func TestGenerate_LabelsAResultWithAReference(t *testing.T) {
	const (
		schema  = `{"$ref":"#/$defs/schema"}`
		message = "The referenced name `#/$defs/schema` in function_response.response does not match to a display_name in the function_response.parts."
	)
	for api := range replies {
		for _, parts := range [][]model.Part{nil, {{Type: model.PartText, Text: schema}, widePNG(t, 100)}} {
			s := serve(t, api, rejects(`"{\"$ref`, message))
			request := conversation(parts...)
			request.Messages[2].Text = schema
			for _, requests := range []int{2, 1} {
				response, body := s.generate(t, request, requests)
				if !strings.Contains(body, `"Result:\n{\"$ref`) || len(widths(body)) != len(parts)/2 || response.Warnings != nil {
					t.Errorf("%s: sent %s with the warnings %q", api, body, response.Warnings)
				}
			}
			if parts != nil && parts[0].Text != schema {
				t.Errorf("%s: the caller's result changed", api)
			}
		}
	}
}

func TestChat_KeepsImagesIfAGatewayMergesTurns(t *testing.T) {
	rejectsMerged := func(w http.ResponseWriter, r *http.Request, body string) bool {
		roles := gjson.Get(body, "messages.#.role").Raw
		isInvalid := strings.Contains(roles, `"tool","user"`) || strings.HasSuffix(roles, `"assistant"]`)
		return isInvalid && rejects("", "Requests ending with a model turn are not supported.")(w, r, body)
	}
	s := serve(t, chat, rejectsMerged)
	request := conversation(widePNG(t, 100))
	if response, body := s.generate(t, request, 2); len(widths(body)) != 1 || response.Warnings != nil {
		t.Errorf("sent %s with the warnings %q", body, response.Warnings)
	}
	request.Messages = append(request.Messages, model.Message{Role: model.RoleAssistant, Text: "So far"})
	s.generate(t, request, 2)
}

func TestResponses_OmitsRejectedCacheOptions(t *testing.T) {
	for _, message := range []string{"Unknown parameter: 'prompt_cache_options'.", "Bad request."} {
		s := serve(t, responses, rejects("prompt_cache_options", message))
		request := conversation()
		request.Model = "gpt-6.2-sol"
		request.System = "Be brief."
		if _, err := s.Generate(t.Context(), withExtras(request, provider.Extras{SingleUse: true}), nil); err != nil || len(s.received()) != 2 {
			t.Errorf("%s: got %v after %d requests", message, err, len(s.received()))
		}
		if _, body := s.generate(t, request, 1); !strings.Contains(body, "prompt_cache_breakpoint") {
			t.Errorf("%s: an ordinary request lost its breakpoint: %s", message, body)
		}
	}
}
