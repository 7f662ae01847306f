package runs_test

import (
	"context"
	"encoding/base64"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/spec"
)

// fileServer returns a server whose tool fetch returns a file of about size bytes.
func fileServer(t testing.TB, mediaType string, size int) spec.Server {
	blob := base64.StdEncoding.EncodeToString([]byte("%PDF-1.4" + strings.Repeat("\x00", size)))
	result := mcptest.Raw(fmt.Sprintf(`{"content":[{"type":"resource","resource":{"uri":"file:///scan","mimeType":%q,"blob":%q}}]}`, mediaType, blob))
	return harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(harness.Tool("fetch", func(mcptest.Call) mcptest.Result { return result }))))
}

// expectWarnings checks that a Run completes with the given codes, which are separated by spaces.
func expectWarnings(t testing.TB, want string, runtime *psych.Runtime, version spec.Version, input string, options ...psych.StartOption) (id string) {
	t.Helper()
	run, err := runtime.Start(t.Context(), harness.Acme, version, input, options...)
	testfail.On(t, err)
	result, err := run.Wait(t.Context())
	if err != nil || !slices.Equal(warning.Codes(result.WarningDetails), strings.Fields(want)) {
		t.Errorf("%.80s: want %q, and got %v, %v", input, want, result.WarningDetails, err)
	}
	return run.ID()
}

// secondWording reads turns as if 0.13.0 had recorded them.
type secondWording struct {
	journal.Store
	journal.Pager
}

func (s secondWording) ReadDocument(ctx context.Context, digest string) ([]byte, error) {
	body, err := s.Pager.ReadDocument(ctx, digest)
	return regexp.MustCompile(`"wording":\d+`).ReplaceAll(body, []byte(`"wording":2`)), err
}

func TestFiles_PDFBeyondTheWindowIsReported(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		store := harness.NewStore(t)
		playing := harness.Play(harness.Ask(harness.Call("a", "crm__fetch", "{}")), harness.Say("done"))
		version := harness.Agent(t, func(s *spec.Spec) { s.Model.ContextTokens = 4000 }, fileServer(t, "application/pdf", 300_000))
		id := expectWarnings(t, "file_omitted", newJobRuntime(t, store, playing, nil), version, "go")
		<-playing.Requests
		sent := (<-playing.Requests).Messages[2]
		rebuilt, err := rebuild.Request(t.Context(), store, id, rebuild.Last)
		testfail.On(t, err)
		if len(sent.Parts) > 0 || !strings.Contains(sent.Text, "content is left out") || rebuilt.Messages[2].Text != sent.Text {
			t.Errorf("the model got %d parts and %q, which is rebuilt as %q", len(sent.Parts), sent.Text, rebuilt.Messages[2].Text)
		}
		released, err := rebuild.Request(t.Context(), secondWording{store, store.(journal.Pager)}, id, rebuild.Last)
		testfail.On(t, err)
		if text := released.Messages[2].Text; strings.Contains(text, "left out") {
			t.Errorf("the request of an earlier release has %q", text)
		}
	})
}

func TestWrapUp_ContinuesAfterALargeScan(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		limits := spec.Limits{WrapUp: true, MaxTokens: 10_000}
		version := harness.Agent(t, func(s *spec.Spec) { s.Limits = limits }, fileServer(t, "application/pdf", 600_000))
		responses := []model.Response{harness.Ask(harness.Call("a", "crm__fetch", "{}")), harness.Say("done")}
		for i := range responses {
			responses[i].Usage = model.Usage{Input: new(int64(1500)), Output: new(int64(20))}
		}
		expectWarnings(t, "", newJobRuntime(t, harness.NewStore(t), harness.Play(responses...), nil), version, "go")
	})
}

func TestFiles_FullDirectoryIsReported(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		runtime := newJobRuntime(t, harness.NewStore(t), harness.ScriptFollower{}, nil)
		version := harness.Agent(t, func(s *spec.Spec) {
			s.Files = true
			s.Agents = []spec.Agent{{Name: "child", Description: "Writes.", Spec: &spec.Spec{Model: s.Model, Files: true}}}
		}, fileServer(t, "application/pdf", 10))
		var parts []model.Part
		for n := range filename.MaxConversationFiles + 1 {
			parts = append(parts, model.Part{Type: model.PartFile, Name: fmt.Sprint(n, ".txt"), MediaType: "text/plain", Data: fmt.Append(nil, n)})
		}
		full := psych.Following(expectWarnings(t, "", runtime, version, "fill", psych.Attach(parts[1:]...)))
		warned := expectWarnings(t, "file_not_saved", runtime, version, "upload", full, psych.Attach(parts[0]))
		expectWarnings(t, "", runtime, version, "thanks", psych.Following(warned))
		expectWarnings(t, "file_not_saved", runtime, version, harness.Steps("crm__fetch {}"), full)
		expectWarnings(t, "file_not_saved", runtime, version, harness.Steps(delegate("child", harness.Steps(harness.WriteFile("/files/new", "x")))), full)
		replace := harness.Steps(harness.OnPath("delete_file", "/files/1.txt"), "crm__fetch {}")
		expectWarnings(t, "", runtime, version, replace, full, psych.Attach(parts[1]))
		expectWarnings(t, "", runtime, harness.Agent(t, nil), "without files", psych.Attach(parts[0]))
	})
}

func TestHistory_SearchNamesWhatItSkips(t *testing.T) {
	t.Parallel()
	testenv.Bulky(t)
	harness.Virtual(t, func(t testing.TB) {
		dump := harness.Tool("dump", func(mcptest.Call) mcptest.Result { return mcptest.Text(strings.Repeat("x", 6<<20)) })
		version := harness.Agent(t, nil, harness.ServerSpec(mcptest.NewServer(t, mcptest.Tools(dump))))
		const search = `read_tool_output {"handle":"history","grep":"needle","offset":12000000}`
		steps := harness.Steps(`crm__dump {"q":"a"}`, `crm__dump {"q":"b"}`, `crm__dump {"q":"c"}`, search)
		_, text := textOfRun(t, newJobRuntime(t, harness.NewStore(t), harness.ScriptFollower{}, nil), version, steps)
		if strings.Count(text, "search is incomplete") != 1 || !strings.Contains(text, `: handle "call_5_0"] [Found no match`) {
			t.Errorf("the model reads %s", strings.ReplaceAll(text, "xx", ""))
		}
	})
}

func TestWrites_HintMentionsProgramsOnlyIfOffered(t *testing.T) {
	t.Parallel()
	for _, code := range []*spec.CodeExecution{nil, {}} {
		harness.Virtual(t, func(t testing.TB) {
			store := harness.NewStore(t)
			box := goProgram(func(func(string, string) <-chan sandbox.Answer) sandbox.Result { return sandbox.Result{} })
			runtime := newJobRuntime(t, store, harness.ScriptFollower{}, box)
			server := harness.ServerSpec(newBank(t).Server)
			version := harness.Agent(t, func(s *spec.Spec) {
				s.CodeExecution = code
				child := spec.Spec{Model: s.Model, MCPServers: []spec.Server{server}, Limits: spec.Limits{MaxTurns: 2}}
				s.Agents = []spec.Agent{{Name: "child", Description: "Credits.", Spec: &child}}
			}, server)
			credit := `crm__credit {"q":"` + strings.Repeat("word ", 100) + `"}`
			first, _ := textOfRun(t, runtime, version, "hello")
			_, ofChild := textOfRun(t, runtime, version, harness.Steps(delegate("child", harness.Steps(credit, credit))), psych.Following(first))
			branch, _ := textOfRun(t, runtime, version, "again", psych.Following(first))
			ofBranch, err := rebuild.Request(t.Context(), store, branch, 1)
			testfail.On(t, err)
			for _, text := range []string{ofChild, fmt.Sprint(ofBranch.Messages)} {
				if !namedHandle.MatchString(text) || strings.Contains(text, "A program can read it") != (code != nil) {
					t.Errorf("with code_execution %v, the model reads %s", code, text)
				}
			}
		})
	}
}
