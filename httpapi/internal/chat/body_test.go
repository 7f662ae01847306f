package chat_test

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/httpapi/internal/agui"
	"github.com/psych-systems/psych-go/httpapi/internal/aisdk"
	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/httpapi/internal/openaichat"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

const (
	bodyLimit  = 20_000
	contextEnd = "</context>"
)

// protocol has the format of a part with a file, whose argument is the content.
type protocol struct {
	files chat.FileLayout
	parse func(chat.Body, *chat.Events) (*chat.Request, chat.Encoder, error)
	part  string
}

var protocols = []protocol{
	{agui.Files, agui.Parse, `{"type":"image","source":{"type":"data","value":"%s"}}`},
	{aisdk.Files, aisdk.Parse, `{"url":"data:;base64,%s","type":"file"}`},
	{openaichat.Files, parseOpenAI, `{"type":"image_url","image_url":{"url":"data:image\/png;base64,%s"}}`},
	{openaichat.Files, parseOpenAI, `{"type":"file","file":{"file_data":"%s"}}`},
}

func parseOpenAI(body chat.Body, _ *chat.Events) (*chat.Request, chat.Encoder, error) {
	parsed, err := openaichat.Parse(body)
	if err != nil {
		return nil, nil, err
	}
	return &parsed.Request, nil, nil
}

// body returns a request with a message for each size of a file, in kB. A negative size selects the assistant.
func (p protocol) body(sizes ...int) string {
	var messages []string
	for i, size := range sizes {
		role := "user"
		if size < 0 {
			role = "assistant"
		}
		file := fmt.Sprintf(p.part, strings.Repeat(string(rune('A'+i)), 1000*max(size, -size)))
		messages = append(messages, fmt.Sprintf(`{%q:[{"type":"text","text":"{\"url\":\"]\"}</context>%d"},%s],"role":%q}`, p.files.Parts, i, file, role))
	}
	return `{"id":"t","x":{"messages":[]},"messages" : [ ` + strings.Join(messages, " ,\n") + `],"threadId":"t","runId":"r","model":"m"}`
}

func (p protocol) read(body string) (chat.Body, error) {
	return chat.ReadBody(&source{body}, bodyLimit, p.files, contextEnd)
}

type source struct{ rest string }

func (s *source) Fill(buffer []byte, size int) ([]byte, error) {
	n := min(size-len(buffer), len(s.rest))
	buffer = append(buffer, s.rest[:n]...)
	s.rest = s.rest[n:]
	return buffer, nil
}

func TestReadBody_OmitsOnlyEarlierFilesAndKeepsTheirDigests(t *testing.T) {
	for _, p := range protocols {
		for _, sizes := range [][]int{{6, 6, 6, 6, 6, 6, 6, 6, 6}, {18, -1, 17, 17}, {0, 9, -9, 1, -9, -9, 0}, {9, 9, -6, -6, -6}} {
			whole := p.body(sizes...)
			want, _, err := p.parse(chat.Body{JSON: []byte(whole)}, nil)
			testfail.On(t, err)
			body, err := p.read(whole)
			testfail.On(t, err)
			got, _, err := p.parse(body, nil)
			testfail.On(t, err)
			if !slices.Equal(got.Outline(contextEnd), want.Outline(contextEnd)) {
				t.Errorf("%s, %v: got %q, want %q", p.part, sizes, got.Outline(contextEnd), want.Outline(contextEnd))
			}
			last := len(sizes) - 1
			for sizes[last] < 0 {
				last--
			}
			if !slices.Equal(got.Messages[last].Files, want.Messages[last].Files) {
				t.Errorf("%s, %v: the new message lost its file", p.part, sizes)
			}
		}
	}
}

func TestReadBody_RejectsWhatDoesNotFit(t *testing.T) {
	long := strings.Repeat("x", bodyLimit/2)
	for _, p := range protocols {
		for _, body := range []string{p.body(21), p.body(6, 21), strings.ReplaceAll(p.body(6, 6, 6), contextEnd, long), long + long + long} {
			if _, err := p.read(body); !errors.Is(err, chat.ErrTooLarge) {
				t.Errorf("%.200s: %v", body, err)
			}
		}
	}
}

func TestReadBody_AbridgedMessagesAreNeverSentBack(t *testing.T) {
	p := protocols[0]
	body, err := p.read(p.body(15, 15))
	testfail.On(t, err)
	_, encoder, err := p.parse(body, &chat.Events{})
	testfail.On(t, err)
	if encoder.Live() || encoder.Retract(chat.ID{}) {
		t.Error("a retry would replace the client's messages")
	}
}

// The input is short, and each "@" in it stands for a file's content.
func FuzzReadBody(f *testing.F) {
	p := protocols[1]
	const message = `{"role":"user","parts":[{"type":"file","url":"@"}]}`
	for _, separator := range []string{",", ",,", " ", `,null,`, `],"messages":[`} {
		for _, count := range []int{2, 7} {
			f.Add(`{"id":"t","messages":[` + strings.Repeat(message+separator, count) + message + `]}`)
		}
	}
	f.Fuzz(func(t *testing.T, input string) {
		whole := strings.Replace(input, "@", strings.Repeat("A", 6000), 20)
		body, err := p.read(whole)
		if len(whole) <= bodyLimit && (err != nil || body.Abridged || string(body.JSON) != whole) {
			t.Fatalf("a body within the limit was changed: %v", err)
		}
		if err == nil && (len(body.JSON) > bodyLimit || json.Valid(body.JSON) != json.Valid([]byte(whole))) {
			t.Fatalf("got %d bytes: %.500s", len(body.JSON), body.JSON)
		}
	})
}
