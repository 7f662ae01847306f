package clients_test

import (
	"bytes"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/mcptest"
)

// photoFormats holds, by route, the formats of a body, of a user's message with a photo, and of a response.
var photoFormats = map[string]struct{ body, message, response string }{
	completions: {
		`{"model":"support","stream":true,"user":"%d","messages":[%s]}`,
		`{"role":"user","content":[{"type":"text","text":"photo %d"},{"type":"image_url","image_url":{"url":"data:image/jpeg;base64,%s"}}]}`,
		`{"role":"assistant","content":"Nice."}`,
	},
	agUI: {
		`{"threadId":"t","runId":"%d","messages":[%s]}`,
		`{"id":"%d","role":"user","content":[{"type":"text","text":"photo %[1]d"},{"type":"image","source":{"type":"data","mimeType":"image/jpeg","value":"%s"}}]}`,
		`{"id":"a","role":"assistant","content":"Nice."}`,
	},
	aiSDK: {
		`{"id":"t","n":%d,"messages":[%s]}`,
		`{"id":"%d","role":"user","parts":[{"type":"text","text":"photo %[1]d"},{"type":"file","mediaType":"image/jpeg","url":"data:image/jpeg;base64,%s"}]}`,
		`{"id":"a","role":"assistant","parts":[{"type":"text","text":"Nice."}]}`,
	},
}

// newPhotoFixture returns a fixture whose model does not repeat the user's message.
func newPhotoFixture(t *testing.T) *chatFixture {
	f := newChatFixture(t)
	f.model.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Nice.") })
	return f
}

func photo(n, size int) []byte {
	return append([]byte("\xff\xd8\xff"), bytes.Repeat([]byte{byte(n)}, size)...)
}

// photoChat returns the body of a chat in which each user message has a photo of the given size.
func photoChat(route string, sizes ...int) string {
	formats := photoFormats[route]
	var messages []string
	for n, size := range sizes {
		messages = append(messages, fmt.Sprintf(formats.message, n, base64.StdEncoding.EncodeToString(photo(n, size))))
	}
	return fmt.Sprintf(formats.body, len(sizes), strings.Join(messages, ","+formats.response+","))
}

// wantPhoto checks that a request has started a Run with the given attachment.
func (f *chatFixture) wantPhoto(got chatReply, want []byte) {
	f.t.Helper()
	if got.status != http.StatusOK {
		f.t.Fatalf("got %d %.500s", got.status, got.body)
	}
	run := f.readJSON("ann", "GET /v1/runs/"+got.run, "")
	stored := f.do("ann", "GET /v1/runs/"+got.run+"/parts/"+run.Get("attachments.0.digest").Str, "")
	if stored.body != string(want) || run.Get("status").Str != "completed" {
		f.t.Errorf("the attachment has %d bytes, want %d: %.1000s", len(stored.body), len(want), run.Raw)
	}
}

func TestPhotos_ResentOnesDoNotCount(t *testing.T) {
	testenv.Computing(t)
	const size = 3_000_000
	for route := range photoFormats {
		f := newPhotoFixture(t)
		const first = 7 // the thread starts with the last request that is under 32 MiB
		for n := first; n < 10; n++ {
			got := f.do("ann", route, photoChat(route, slices.Repeat([]int{size}, n+1)...), "Psych-Thread", "t", "Psych-History", "full")
			f.wantPhoto(got, photo(n, size))
			if n > first && strings.Contains(got.body, "import_incomplete") {
				t.Errorf("%s: message %d did not continue the thread", route, n)
			}
		}
		f.wantRuns(3)
	}
}

func TestPhotos_ThatTheThreadLacksAreReported(t *testing.T) {
	testenv.Bulky(t)
	f := newPhotoFixture(t)
	f.do("ann", completions, photoChat(completions, 9000), "Psych-Thread", "t")
	got := f.do("ann", completions, photoChat(completions, 9000, 13e6, 13e6, 9000), "Psych-Thread", "t")
	f.wantPhoto(got, photo(3, 9000))
	warnings := f.readJSON("ann", "GET /v1/runs/"+got.run, "").Get("warning_details").Raw
	if !strings.Contains(got.body, "import_incomplete") || !strings.Contains(warnings, "images and files (2)") {
		t.Errorf("got %s with the warnings %s", got.body, warnings)
	}
}

// postChunked sends a body without a Content-Length, as a relay does.
func (f *chatFixture) postChunked(route string, chunks ...string) (status int, body string) {
	var readers []io.Reader
	for _, chunk := range chunks {
		readers = append(readers, struct{ io.Reader }{strings.NewReader(chunk)}) // WriteTo would copy the whole chunk
	}
	request, _ := http.NewRequestWithContext(f.t.Context(), http.MethodPost, f.urls[0]+strings.TrimPrefix(route, "POST "), io.MultiReader(readers...))
	request.Header = http.Header{"Authorization": {"Bearer ann"}, "Content-Type": {"application/json"}}
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	got, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(got)
}

func TestPhotos_BodyIsStillLimited(t *testing.T) {
	testenv.Computing(t)
	f := newPhotoFixture(t)
	wantLimit := func(route string, limit int, chunks ...string) {
		t.Helper()
		if status, body := f.postChunked(route, chunks...); status != http.StatusRequestEntityTooLarge || !strings.Contains(body, fmt.Sprint(limit)) {
			t.Errorf("%s returned %d %.300s", route, status, body)
		}
	}
	for route := range photoFormats {
		wantLimit(route, 32<<20, photoChat(route, 24<<20))
	}
	// The new message's photo fits by itself, but not with the rest of the body.
	wantLimit(aiSDK, 32<<20, strings.TrimSuffix(photoChat(aiSDK, 18<<20), "}"), `,"x":"`, strings.Repeat("x", 8<<20), `"}`)
	message := fmt.Sprintf(photoFormats[aiSDK].message, 0, strings.Repeat("A", 4<<20)) + ","
	wantLimit(aiSDK, 256<<20, append([]string{`{"id":"t","messages":[`}, slices.Repeat([]string{message}, 64)...)...)
	f.wantRuns(0)
}

func TestPhotos_SimultaneousLargeChatsWaitForMemory(t *testing.T) {
	testenv.Computing(t)
	f := newPhotoFixture(t)
	large := photoChat(completions, 13e6, 13e6, 9000)
	var requests sync.WaitGroup
	for range 6 {
		requests.Go(func() {
			if status, body := f.postChunked(completions, large); status != http.StatusOK || !strings.Contains(body, "import_incomplete") {
				t.Errorf("got %d %.300s", status, body)
			}
		})
	}
	requests.Wait()
	harness.Eventually(t, "the memory is released", func() bool { return f.runtimes[0].Memory().InFlight == 0 })
}

func TestPhotos_LoadedLinkWorksOnlyInItsThread(t *testing.T) {
	testenv.Bulky(t)
	const size = 1_500_000
	for _, route := range []string{agUI, aiSDK} {
		f := newPhotoFixture(t)
		f.do("ann", route, photoChat(route, size))
		loaded := f.readJSON("ann", strings.Replace(route, "POST", "GET", 1)+"/t/messages", "").Get("messages.0").Raw
		body := `{"id":"t","threadId":"t","runId":"again","trigger":"regenerate-message","messages":[` + loaded + `]}`
		link := f.urls[0] + "/v1/runs/" + f.all()[0].RunID + "/parts/" + f.readJSON("ann", "GET /v1/runs/"+f.all()[0].RunID, "").Get("attachments.0.digest").Str
		withoutThread := `{"model":"support","messages":[{"role":"user","content":[{"type":"image_url","image_url":{"url":"` + link + `"}}]}]}`
		for name, got := range map[string]chatReply{
			"another user":   f.do("bob", route, body),
			"an approver":    f.do("cho", route, body),
			"another tenant": f.do("eve", route, body),
			"another Spec":   f.do("ann", strings.Replace(route, "support", "plain", 1), body),
			"another thread": f.do("ann", route, strings.ReplaceAll(body, `"t"`, `"other"`)),
			"another file":   f.do("ann", route, strings.Replace(body, "/parts/", "/parts/0", 1)),
			"no thread":      f.do("ann", completions, withoutThread),
		} {
			if got.status != http.StatusBadRequest || !strings.Contains(got.body, "not downloaded") {
				t.Errorf("%s: %s got %d %.300s", route, name, got.status, got.body)
			}
		}
		f.wantPhoto(f.do("ann", route, body), photo(0, size))
		f.urls[0] = f.urls[1] // the link has the address of the other node
		edited := strings.NewReplacer("photo 0", "edited", "again", "edit", "regenerate", "submit").Replace(body)
		f.wantPhoto(f.do("ann", route, edited), photo(0, size))
		f.wantRuns(3)
	}
}
