package tenants_test

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/historycache"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

func withFiles(s *spec.Spec) { s.Files, s.Tools = true, []string{"chart", "pause"} }

func attach(name, content string) psych.StartOption {
	return psych.Attach(model.Part{Type: model.PartFile, Name: name, MediaType: "text/csv", Data: []byte(content)})
}

// startWithFiles starts a runtime whose tool chart returns a file, and whose tool pause calls a function.
func (s *stores) startWithFiles(pause func()) {
	s.runtime = harness.Start(s.t, psych.Options{
		Store: s.journal, Model: psych.UseModel(harness.ScriptFollower{}), Approvals: harness.NoApprovals, Lease: 5 * time.Minute,
		Tools: []psych.HostTool{
			psych.NewTool("chart", "Draws.", func(context.Context, psych.Scope, struct{}) ([]model.Part, error) {
				return []model.Part{{Type: model.PartFile, Name: "chart.svg", MediaType: "image/svg+xml", Data: []byte("<svg/>")}}, nil
			}),
			psych.NewTool("pause", "Pauses.", func(context.Context, psych.Scope, struct{}) (string, error) { pause(); return "ok", nil }),
		},
	})
}

// call runs the given calls in one turn, and returns the Run's ID and result.
func (s *stores) call(calls []string, options ...psych.StartOption) (string, psych.Result) {
	s.t.Helper()
	run, err := s.runtime.Start(s.t.Context(), lifecycleAnn, harness.Agent(s.t, withFiles), harness.Script(calls), options...)
	check(s.t, err)
	result, err := run.Wait(s.t.Context())
	check(s.t, err)
	return run.ID(), result
}

// wantFiles checks the contents of a Run's files. "" means that the file must not exist.
func (s *stores) wantFiles(id string, want map[string]string) {
	s.t.Helper()
	for path, content := range want {
		if file, err := s.runtime.Runs().ReadFile(s.t.Context(), id, path); string(file.Data) != content || errors.Is(err, fs.ErrNotExist) != (content == "") {
			s.t.Errorf("%s has %q (%v), want %q", path, file.Data, err, content)
		}
	}
}

// branch writes files in a Run and two follow-ups of it, and returns their IDs.
func (s *stores) branch() (first, left, right string) {
	padding := slices.Repeat([]string{harness.OnPath("list_files", "/")}, historycache.MinMessages) // a long history is stored through a cache
	first, result := s.call(append(padding, harness.WriteFile("/files/out/report.md", "draft"), "chart {}"), attach("in.csv", "a,b"))
	if got := fmt.Sprint(len(result.Files), result.Files[0].Path, result.Files[1].MediaType, result.Files[1].Size); got != "2/files/chart.svgtext/markdown5" {
		s.t.Errorf("the Run produced %+v", result.Files)
	}
	left, result = s.call([]string{harness.EditFile("/files/out/report.md", "draft", "final"), harness.OnPath("delete_file", "/files/chart.svg")},
		psych.Following(first), attach("in.csv", "c,d"))
	if len(result.Files) != 1 {
		s.t.Errorf("the follow-up produced %+v", result.Files)
	}
	if right, result = s.call([]string{harness.OnPath("read_file", "/files/out/report.md"), harness.OnPath("read_file", "/files/in.csv")}, psych.Following(first)); result.Text != "draft\na,b" {
		s.t.Errorf("the other branch read %q", result.Text)
	}
	s.wantFiles(first, map[string]string{"out/report.md": "draft", "/files/chart.svg": "<svg/>", "in.csv": "a,b", "in-2.csv": ""})
	s.wantFiles(left, map[string]string{"out/report.md": "final", "chart.svg": "", "in.csv": "a,b", "in-2.csv": "c,d"})
	turn, err := rebuild.Request(s.t.Context(), s.journal, left, 1)
	if check(s.t, err); !strings.HasSuffix(turn.Messages[len(turn.Messages)-1].Text, "[saved as /files/in-2.csv]") {
		s.t.Errorf("the model received %+v", turn.Messages)
	}
	return first, left, right
}

// receiveMessages sends attachments to a Run in progress, and to the Run that is queued after it.
func (s *stores) receiveMessages() {
	ctx, paused, resume := s.t.Context(), make(chan struct{}), make(chan struct{})
	s.startWithFiles(func() { close(paused); <-resume })
	version := harness.Agent(s.t, withFiles)
	first, err := s.runtime.Send(ctx, lifecycleAnn, "", version, harness.Script([]string{"pause {}"}), attach("in.csv", "first"))
	check(s.t, err)
	<-paused
	s.must(s.runtime.Send(ctx, lifecycleAnn, first, version, "also", psych.Steer(), attach("in.csv", "steered")))
	queued, err := s.runtime.Send(ctx, lifecycleAnn, first, version, harness.Script([]string{
		harness.OnPath("read_file", "/files/in.csv"), harness.OnPath("read_file", "/files/in-2.csv"), harness.OnPath("read_file", "/files/in-3.csv"),
	}), attach("in.csv", "queued"))
	check(s.t, err)
	close(resume)
	if result, err := s.runtime.Wait(ctx, queued); result.Text != "first\nsteered\nqueued" {
		s.t.Errorf("the queued Run read %q (%v)", result.Text, err)
	}
}

func TestFiles_InMemory(t *testing.T) {
	t.Parallel()
	s := &stores{t: t, journal: memory.New(0)}
	s.receiveMessages()
	s.branch()
}

func TestFiles_LastAsLongAsTheirConversation(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		ctx := s.t.Context()
		wantCounted := func(when string, want int) {
			s.t.Helper()
			for _, c := range []struct {
				quota *inventory.Quota
				owner string
				want  int
			}{
				{inventory.FileQuota, lifecycleAnn.Tenant, want}, {inventory.PrincipalFileQuota, inventory.Owner(lifecycleAnn.Tenant, lifecycleAnn.Principal), want},
				{inventory.PrincipalFileQuota, inventory.Owner(lifecycleAnn.Tenant, "other"), 0},
			} {
				if got, err := s.journal.(journal.Counter).CountStored(ctx, c.quota.Name, c.owner, 1<<20); got != int64(c.want) || err != nil {
					s.t.Errorf("%s, %s of %q is %d (%v), want %d", when, c.quota.Name, c.owner, got, err, c.want)
				}
			}
		}
		s.receiveMessages()
		wantCounted("after three messages", len("firststeeredqueued"))
		check(s.t, s.runtime.Admin().Erase(ctx, lifecycleAnn))

		first, left, right := s.branch()
		const ofFirst, ofLeft = len("draft<svg/>a,b"), len("finalc,d")
		wantCounted("after the branches", ofFirst+ofLeft)
		check(s.t, s.runtime.Admin().DeleteRun(ctx, first))
		check(s.t, s.runtime.Admin().DeleteRun(ctx, left))
		wantCounted("after the deletions", ofFirst)

		last, result := s.call([]string{harness.OnPath("read_file", "/files/out/report.md"), harness.WriteFile("/files/new", "newest")}, psych.Following(right))
		if !strings.HasPrefix(result.Text, "draft\n") {
			s.t.Errorf("after the deletions the model read %q", result.Text)
		}
		s.wantFiles(last, map[string]string{"chart.svg": "<svg/>", "in.csv": "a,b"})
		var export strings.Builder
		check(s.t, s.runtime.Admin().Export(ctx, lifecycleAnn, &export))
		for content, want := range map[string]bool{"draft": true, "newest": true, "final": false} {
			if strings.Contains(export.String(), `"`+base64.StdEncoding.EncodeToString([]byte(content))+`"`) != want {
				s.t.Errorf("the export has %q: %t", content, !want)
			}
		}
		if lines := exportLines(s.t, export.String())["inherited_files"]; len(lines) != 1 || !strings.Contains(lines[0], "/files/out/report.md") {
			s.t.Errorf("the export lists the inherited files %q", lines)
		}

		check(s.t, s.runtime.Admin().Erase(ctx, lifecycleAnn))
		if left := column(s.t, s.db, `SELECT digest FROM documents UNION ALL SELECT run_id FROM run_file_bytes`); len(left) > 0 {
			s.t.Errorf("the erasure left %q", left)
		}
	})
}

// A summary replaces the messages that name the files. Their Run is deleted, and a conversation with equal contents expires.
func TestFiles_OutlastCompactionAndRetention(t *testing.T) {
	t.Parallel()
	eachStore(t, func(s *stores) {
		t, ctx := s.t, s.t.Context()
		s.startWithFiles(nil)
		first, _ := s.call([]string{harness.WriteFile("/files/report.md", "draft"), "chart {}"}, attach("in.csv", "a,b"))
		last, small := first, harness.Agent(t, func(d *spec.Spec) { withFiles(d); d.Model.ContextTokens = 16_000 })
		for range 4 {
			run, err := s.runtime.Start(ctx, lifecycleAnn, small, harness.Script()+"\n"+strings.Repeat("word ", 4<<10), psych.Following(last))
			check(t, err)
			s.must(run.Wait(ctx))
			last = run.ID()
		}
		turn, err := rebuild.Request(ctx, s.journal, last, rebuild.Last)
		check(t, err)
		var texts strings.Builder
		for _, message := range turn.Messages {
			texts.WriteString(message.Text)
		}
		// Only the list of earlier writes still names a file.
		if named := regexp.MustCompile(`/files/[\w.]*`).FindAllString(texts.String(), -1); !slices.Equal(named, []string{"/files/report.md"}) {
			t.Fatalf("after the summary, the request names the files %q", named)
		}

		expire := func(except string) int {
			s.must(s.db.ExecContext(ctx, `UPDATE runs SET started_at = 1, changed_at = 1 WHERE run_id <> $1`, except))
			deleted, err := s.runtime.Sweep(ctx)
			check(t, err)
			return deleted
		}
		check(t, s.runtime.SetRetention(journal.Retention{Runs: journal.Day}))
		s.call([]string{harness.WriteFile("/files/copy.md", "draft"), "chart {}"}, attach("copy.csv", "a,b"))
		check(t, s.runtime.Admin().DeleteRun(ctx, first))
		if expire(last) == 0 {
			t.Error("the other conversation has not expired")
		}
		_, result := s.call([]string{
			harness.OnPath("read_file", "/files/report.md"), harness.OnPath("read_file", "/files/chart.svg"), harness.OnPath("read_file", "/files/in.csv"),
		}, psych.Following(last))
		if result.Text != "draft\n<svg/>\na,b" {
			t.Errorf("the model read %q", result.Text)
		}
		expire("")
		if left := column(t, s.db, `SELECT digest FROM documents UNION ALL SELECT run_id FROM run_file_bytes`); len(left) > 0 {
			t.Errorf("the sweep left %q", left)
		}
	})
}

func TestFiles_SurviveARetryAndAnotherSpec(t *testing.T) {
	t.Parallel()
	ctx, s := t.Context(), &stores{t: t, journal: harness.NewStore(t)}
	s.startWithFiles(nil)
	wait := func(run *psych.Run, err error) (string, psych.Result) {
		check(t, err)
		result, _ := run.Wait(ctx)
		return run.ID(), result
	}
	failed, result := wait(s.runtime.Start(ctx, lifecycleAnn, harness.Agent(t, func(d *spec.Spec) { d.Files, d.Limits.MaxTurns = true, 1 }),
		harness.Script([]string{harness.WriteFile("/files/a", "kept")}, []string{harness.OnPath("read_file", "/files/in.csv")}), attach("in.csv", "a,b")))
	if result.State != journal.StateFailed || len(result.Files) != 1 {
		t.Fatalf("the first Run is %s with %+v", result.State, result.Files)
	}
	retried, result := wait(s.runtime.Retry(ctx, failed, harness.Agent(t, withFiles)))
	if !strings.HasSuffix(result.Text, "\na,b") {
		t.Errorf("the retry read %q", result.Text)
	}
	// A Spec without files passes them on, but adds no attachment.
	last, _ := wait(s.runtime.Start(ctx, lifecycleAnn, harness.Agent(t, nil), "thanks", psych.Following(retried), attach("other.csv", "c,d")))
	s.wantFiles(last, map[string]string{"a": "kept", "in.csv": "a,b", "other.csv": ""})
}

func TestFiles_FullQuotaStopsOnlyAdditions(t *testing.T) {
	t.Parallel()
	s := &stores{t: t, journal: harness.NewStore(t)}
	s.startWithFiles(nil)
	first, _ := s.call([]string{harness.WriteFile("/files/a", "kept")})
	closeAll(t, s.runtime, inventory.PrincipalFileQuota)
	_, result := s.call([]string{
		harness.WriteFile("/files/b", "new"), "chart {}", harness.OnPath("read_file", "/files/a"), harness.OnPath("delete_file", "/files/a"),
	}, psych.Following(first))
	if strings.Contains(result.Text, "quotas.") {
		t.Errorf("the model read the name of a setting: %q", result.Text)
	}
	if len(result.Files) > 0 || strings.Count(result.Text, "its limit of 0 bytes of files for one user") != 2 || !strings.HasSuffix(result.Text, "kept\nDeleted /files/a.") {
		t.Errorf("the Run produced %+v, and the model read %q", result.Files, result.Text)
	}
}
