package clients_test

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/npm"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// thenFail is the last line of a script after which [failingFollower] fails.
	thenFail = "\nthen fail"
	// privateReason is the text of that failure, which only the request that started the Run may get.
	privateReason = "the card of Ann is blocked"
)

// failingFollower follows a script. If that ends with thenFail, it fails instead of giving its answer.
type failingFollower struct{}

func (failingFollower) Generate(ctx context.Context, request model.Request, onText func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, onText)
	for _, message := range request.Messages {
		if len(response.ToolCalls) == 0 && strings.Contains(message.Text, thenFail) {
			return model.Response{}, failure.New(failure.KindModelError, privateReason, nil)
		}
	}
	return response, err
}

func withFailingModel(o *psych.Options) { o.Model = psych.UseModel(failingFollower{}) }

func TestUnmarkedRetry_IsRejectedOnlyJustAfterAWriteAndAFailure(t *testing.T) {
	t.Parallel()
	const accepted failure.Kind = ""
	pays := harness.Steps("pay {}")
	viaClerk := func(script string) string { return harness.Steps(fmt.Sprintf(`clerk {"task":%q}`, script)) }
	continues := []string{"Psych-Disconnect", "continue"}
	for name, c := range map[string]struct {
		source, text string
		// The first attempt disconnects after timeout, which is a minute by default. The second follows after pause.
		timeout, pause        time.Duration
		fields, retryFields   string
		headers, retryHeaders []string
		want                  failure.Kind
	}{
		"failed after a write":        {text: pays + thenFail, want: failure.KindModelError},
		"failed after a long time":    {text: harness.Steps("pay {}", "wait {}", "wait {}", "wait {}") + thenFail, want: failure.KindModelError},
		"failed, with a marked retry": {text: pays + thenFail, retryHeaders: []string{retryCount, "1"}, want: failure.KindModelError},
		"failed in a thread":          {text: pays + thenFail, headers: []string{"Psych-Thread", "t"}, want: failure.KindModelError},
		"a sub-agent's write":         {source: "sub-agent", text: viaClerk(pays) + thenFail, want: failure.KindModelError},
		"cancelled after a write":     {text: paysFirst, timeout: 2 * time.Second, pause: 2 * time.Second, want: failure.KindCancelled},
		"within ten seconds":          {text: pays + thenFail, pause: 9 * time.Second, want: failure.KindModelError},

		"after ten seconds":        {text: pays + thenFail, pause: 10 * time.Second},
		"failed without a write":   {text: onlyWaits + thenFail},
		"a sub-agent's read":       {source: "sub-agent", text: viaClerk(onlyWaits) + thenFail},
		"cancelled before a write": {text: harness.Steps("wait {}", "pay {}"), timeout: 2 * time.Second, pause: 2 * time.Second},
		"completed":                {text: pays},
		"unfinished":               {text: paysFirst, timeout: 2 * time.Second, headers: continues},
		"a new key":                {text: pays + thenFail, retryHeaders: []string{"Idempotency-Key", "k"}},
		"a stream":                 {text: pays + thenFail, fields: `"stream":true,`},
		"another user":             {text: pays + thenFail, retryHeaders: []string{"Authorization", "Bearer bob"}},
		"another user field":       {text: pays + thenFail, retryFields: `"user":"cho",`},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newRetryFixture(t, cmp.Or(c.source, "host"), withFailingModel)
				failed := f.attempt(cmp.Or(c.timeout, time.Minute), c.fields, c.text, c.headers...)
				if strings.HasSuffix(c.text, thenFail) && c.fields == "" {
					equal(t, failed.body, failed.status, http.StatusBadGateway)
				}
				first := f.roots()[0].RunID
				time.Sleep(c.pause)
				got := f.attempt(time.Minute, c.fields+c.retryFields, c.text, append(c.headers, c.retryHeaders...)...)
				if c.want == accepted {
					equal(t, "the Runs after "+got.body, len(f.roots()), 2)
					return
				}
				equal(t, got.body, fmt.Sprintf("%d with %d Runs", got.status, len(f.roots())), "400 with 1 Runs")
				explains := strings.Contains(got.body, first) && strings.Contains(got.body, string(c.want))
				if !explains || strings.Contains(got.body, privateReason) || got.run != first || got.header.Get("X-Should-Retry") != "false" {
					t.Errorf("the rejection is %v %s", got.header, got.body)
				}
			})
		})
	}
}

// hangingFollower follows a script, and then hangs instead of giving its answer.
type hangingFollower struct{}

func (hangingFollower) Generate(ctx context.Context, request model.Request, _ func(string)) (model.Response, error) {
	response, err := harness.ScriptFollower{}.Generate(ctx, request, func(string) {})
	if len(response.ToolCalls) == 0 {
		<-ctx.Done()
		return model.Response{}, ctx.Err()
	}
	return response, err
}

func TestUnmarkedRetry_IsRejectedAfterALongDeadline(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host", func(o *psych.Options) { o.Model = psych.UseModel(hangingFollower{}) })
		version := harness.Agent(t, func(s *spec.Spec) {
			s.Tools = []string{"pay"}
			s.Limits.Deadline = 12 * time.Minute
		})
		f.version.Store(&version)
		attempt := func() chatReply { return f.attempt(time.Hour, "", harness.Steps("pay {}"), "Psych-Thread", "t") }
		equal(t, "the status after ten minutes", attempt().status, http.StatusServiceUnavailable)
		failed := attempt() // it finds the same Run through its thread
		equal(t, failed.body, strings.Contains(failed.body, string(failure.KindDeadlineExceeded)), true)
		got := attempt()
		equal(t, got.body, fmt.Sprintf("%d with %d Runs", got.status, len(f.roots())), "400 with 1 Runs")
	})
}

// A call that cannot be interrupted keeps its Run from finishing.
func TestUnmarkedRetry_IsRejectedWhileAWriteDelaysTheCancellation(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		text  string
		pause time.Duration
		want  int
	}{
		"a write":             {text: paysFirst, pause: time.Second, want: 1},
		"a write, much later": {text: paysFirst, pause: 11 * time.Second, want: 2},
		"a read":              {text: onlyWaits, pause: time.Second, want: 2},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				slow := func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
					return "done", backoff.Sleep(ctx, 25*time.Second)
				}
				f := newRetryFixture(t, "host", func(o *psych.Options) {
					o.Tools = []psych.HostTool{psych.NewTool("pay", "Pays.", slow).Uninterruptible(), psych.NewTool("wait", "Waits.", slow).ReadOnly().Uninterruptible()}
				})
				f.attempt(time.Second, "", c.text)
				time.Sleep(c.pause)
				equal(t, "the first Run's status", f.roots()[0].Status, journal.StatusCancelling)
				got := f.attempt(time.Minute, "", c.text)
				equal(t, "the Runs after "+got.body, len(f.roots()), c.want)
			})
		})
	}
}

// A health check may repeat one request many times a minute.
func TestUnmarkedRetry_CostsAFirstAttemptOneSearch(t *testing.T) {
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		const requests = journal.DefaultLimit + 5
		f := newRetryFixture(t, "host")
		for range requests {
			equal(t, "the status", f.attempt(time.Minute, "", harness.Steps()).status, http.StatusOK)
		}
		equal(t, "the searches", f.searches.Load(), requests)
	})
}

func TestMarkedRetry_DoesNotPageThroughALongDeadline(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	t.Parallel()
	harness.Virtual(t, func(t testing.TB) {
		f := newRetryFixture(t, "host")
		version := harness.Agent(t, func(s *spec.Spec) { s.Limits.Deadline = time.Hour })
		f.version.Store(&version)
		for range journal.DefaultLimit + 5 {
			equal(t, "the status", f.attempt(time.Minute, "", harness.Steps()).status, http.StatusOK)
		}
		time.Sleep(12 * time.Minute)
		f.searches.Store(0)
		equal(t, "the retry's status", f.attempt(time.Minute, "", harness.Steps(), "X-Stainless-Retry-Count", "1").status, http.StatusOK)
		equal(t, "its searches", f.searches.Load(), 1)
	})
}

func TestStreamError_InvitesNoRetryAfterAWrite(t *testing.T) {
	t.Parallel()
	const failed, busy = string(failure.KindModelError), string(failure.KindBusy)
	for name, c := range map[string]struct {
		source, text string
		headers      []string
		// drains ends the stream while its Run continues.
		drains bool
		want   string
	}{
		"a write":             {source: "host", text: paysFirst + thenFail, want: "invalid_request_error " + failed},
		"a write in a thread": {source: "host", text: paysFirst + thenFail, headers: []string{"Psych-Thread", "t"}, want: "invalid_request_error " + failed},
		"a sub-agent's write": {source: "sub-agent", text: harness.Steps(fmt.Sprintf(`clerk {"task":%q}`, paysFirst)) + thenFail, want: "invalid_request_error " + failed},
		"a read":              {source: "host", text: onlyWaits + thenFail, want: "server_error " + failed},

		"a shutdown":                  {source: "host", text: paysFirst, drains: true, want: "invalid_request_error " + busy},
		"a shutdown with a key":       {source: "host", text: paysFirst, drains: true, headers: []string{"Idempotency-Key", "k"}, want: "server_error " + busy},
		"a shutdown, and only a read": {source: "none", text: onlyWaits, drains: true, want: "server_error " + busy},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newRetryFixture(t, c.source, withFailingModel)
				if c.drains {
					time.AfterFunc(time.Second, f.api.EndStreams)
				}
				body := f.attempt(time.Minute, `"stream":true,`, c.text, c.headers...).body
				problem := gjson.Get(body[strings.LastIndex(body, "data: ")+len("data: "):], "error")
				equal(t, body, problem.Get("type").Str+" "+problem.Get("code").Str, c.want)
				equal(t, "the message has the reason", strings.Contains(problem.Get("message").Str, privateReason), !c.drains)
			})
		})
	}
}

// LangChain and the AI SDK retry a 503 although X-Should-Retry forbids it, and that retry looks like a first attempt.
func TestUnfinishedCompletion_InvitesNoRetryThatCouldWrite(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		source, text string
		headers      []string
		want         int
	}{
		"a write":              {source: "host", text: paysFirst, want: http.StatusBadRequest},
		"a write with a key":   {source: "host", text: paysFirst, headers: []string{"Idempotency-Key", "k"}, want: http.StatusServiceUnavailable},
		"a write in a thread":  {source: "host", text: paysFirst, headers: []string{"Psych-Thread", "t"}, want: http.StatusServiceUnavailable},
		"only read-only tools": {source: "none", text: onlyWaits, want: http.StatusServiceUnavailable},
	} {
		t.Run(name, func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				f := newRetryFixture(t, c.source)
				time.AfterFunc(time.Second, f.api.EndStreams)
				got := f.attempt(time.Minute, "", c.text, c.headers...)
				equal(t, got.body, got.status, c.want)
				equal(t, got.body, gjson.Get(got.body, "error.code").Str, string(failure.KindBusy))
				equal(t, got.body, strings.Contains(got.body, "repeat the request to reconnect"), c.want != http.StatusBadRequest)
			})
		})
	}
}

func TestUnmarkedRetry_RealClientsWriteOnce(t *testing.T) {
	files := os.DirFS("testdata/retries")
	t.Parallel()
	directory := npm.Install(t, "retryingclients", files)
	script := filepath.Join(directory, npm.Scripts(t, directory, files), "call.mjs")
	const rejected = "this retry was not executed"
	for name, c := range map[string]struct {
		client string
		// cancels makes an operator cancel the Run after its write. Otherwise the Run fails.
		cancels bool
		want    string
	}{
		"LangChain":                   {client: "invoke", want: rejected},
		"generateText":                {client: "generateText", want: rejected},
		"generateText and a cancel":   {client: "generateText", cancels: true, want: rejected},
		"streamText without any text": {client: "streamText", want: privateReason},
	} {
		t.Run(name, func(t *testing.T) {
			var writes atomic.Int64
			pay := psych.NewTool("pay", "Pays.", func(ctx context.Context, _ psych.Scope, _ struct{}) (string, error) {
				if writes.Add(1) == 1 && c.cancels {
					<-ctx.Done()
				}
				return "paid", nil
			})
			f := newRetryFixture(t, "host", withFailingModel, func(o *psych.Options) { o.Tools[0] = pay })
			var printed strings.Builder
			command := exec.CommandContext(harness.Timeout(t, 3*testenv.HangTimeout), "node", script, c.client, f.url, harness.Steps("pay {}")+thenFail)
			command.Stdout = &printed
			command.Stderr = &printed
			check(t, command.Start())
			if c.cancels {
				harness.Eventually(t, "the write has started", func() bool { return writes.Load() > 0 })
				f.request(http.MethodPost, "/v1/runs/"+f.roots()[0].RunID+"/cancel", "{}")
			}
			err := command.Wait()
			if err != nil || writes.Load() != 1 || !strings.Contains(printed.String(), c.want) {
				t.Errorf("%d writes, and the client printed %q (%v)", writes.Load(), printed.String(), err)
			}
		})
	}
}
