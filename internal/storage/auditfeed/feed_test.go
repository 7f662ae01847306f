package auditfeed

import (
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/tidwall/gjson"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
)

var ann = messages.Scope{Tenant: "acme", Principal: "ann"}

// disk is an output with limited space. Its fields may be used while the feed's goroutine is idle.
type disk struct {
	mu      sync.Mutex
	text    []byte
	writes  []string
	size    int
	synced  int
	syncErr error
	// unblocked, if not nil, delays each write until it is closed.
	unblocked chan struct{}
}

func (d *disk) Write(lines []byte) (int, error) {
	if d.unblocked != nil {
		<-d.unblocked
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.writes = append(d.writes, string(lines))
	n := min(len(lines), d.size-len(d.text))
	d.text = append(d.text, lines[:n]...)
	if n < len(lines) {
		return n, errors.New("/private/audit.log is full")
	}
	return n, nil
}

func (d *disk) Sync() error {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.synced = len(d.text)
	return d.syncErr
}

// grow makes the disk large, and waits for the feed's next attempt.
func (d *disk) grow() {
	d.mu.Lock()
	d.size = 1 << 30
	d.mu.Unlock()
	time.Sleep(retryDelay)
	synctest.Wait()
}

// count returns the number of an event's lines, and the sum of their counts.
func (d *disk) count(t *testing.T, event string) (lines, sum int64) {
	t.Helper()
	for text := range strings.Lines(string(d.text)) {
		if !gjson.Valid(text) {
			t.Fatalf("the line %q is not JSON", text)
		}
		if gjson.Get(text, "event").Str == event {
			lines++
			sum += gjson.Get(text, "count").Int()
		}
	}
	return lines, sum
}

// startWrite stores a Run that has started the write "c".
func startWrite(t *testing.T, feed *Feed) *Store {
	store := feed.Wrap(memory.New(0))
	testfail.On(t, store.Append(t.Context(), "run", 0, []journal.Record{
		{RunID: "run", Seq: 1, Entry: journal.RunStarted{Scope: ann, Spec: "claims"}},
		{RunID: "run", Seq: 2, Entry: journal.ToolCallStarted{CallID: "c", Name: "bank__pay", Server: "bank", Class: "write"}},
	}))
	return Of(store)
}

func TestFeed_KeepsLinesWhileItFailsAndCountsTheExcess(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 10}
		feed := New(out, zap.NewNop())
		defer feed.Close()
		const requests = 20
		for range requests {
			feed.AddRequest(Request{Caller: ann, Route: strings.Repeat("r", maxBacklog/10)})
		}
		filled := int64(0)
		for feed.add(line{Event: "e"}) {
			filled++
		}
		store := startWrite(t, feed)
		synctest.Wait()
		if err := feed.Err(); err == nil || strings.Contains(err.Error(), "private") {
			t.Errorf("the error is %v", err)
		}
		if store.Confirm(t.Context(), "run", "c") == nil {
			t.Error("a write without a line may be sent")
		}

		out.grow()
		testfail.On(t, feed.Err())
		testfail.On(t, store.Confirm(t.Context(), "run", "c"))
		written, _ := out.count(t, eventRequest)
		small, _ := out.count(t, "e")
		starts, _ := out.count(t, eventCallStart)
		_, lost := out.count(t, eventLost)
		const otherLosses = 4 // the last small line, the Run's start, and the call's start twice
		if written != 9 || small != filled || starts != 1 || lost != requests-written+otherLosses {
			t.Errorf("the feed has %d requests, %d of %d small lines and %d starts, and has lost %d", written, small, filled, starts, lost)
		}
	})
}

func TestConfirm_WaitsForTheDisk(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 1 << 20}
		feed := New(out, zap.NewNop())
		defer feed.Close()
		store := startWrite(t, feed)
		testfail.On(t, store.Confirm(t.Context(), "run", "c"))
		if starts, _ := out.count(t, eventCallStart); starts != 1 || out.synced != len(out.text) {
			t.Errorf("%d bytes are on disk of %s", out.synced, out.text)
		}
		out.syncErr = errors.New("the server has no space")
		if store.Confirm(t.Context(), "run", "c") == nil {
			t.Error("a write may be sent although its line is not on disk")
		}
		if store.Confirm(t.Context(), "run", "other") == nil {
			t.Error("a write may be sent although its start is unknown")
		}
	})
}

func TestFeed_BlockedOutputDelaysOnlyTheFirstWrite(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 1 << 20, unblocked: make(chan struct{})}
		core, logs := observer.New(zap.ErrorLevel)
		feed := New(out, zap.New(core))
		stderr := &disk{size: 1 << 20, unblocked: out.unblocked} // as under systemd, both have one reader
		feed.fallback = stderr
		start := time.Now()
		store := startWrite(t, feed)
		for range 2 {
			if err := store.Confirm(t.Context(), "run", "c"); err == nil || time.Since(start) != writeTimeout {
				t.Errorf("got %v after %v", err, time.Since(start))
			}
		}
		if err := feed.Err(); err == nil || !strings.Contains(err.Error(), "blocked") {
			t.Errorf("the error is %v", err)
		}
		feed.Close()
		if logs.FilterMessageSnippet("go to standard error").Len() != 1 {
			t.Errorf("the log has %v", logs.All())
		}
		close(out.unblocked)
		synctest.Wait()
		if starts, _ := stderr.count(t, eventCallStart); starts != 1 {
			t.Errorf("standard error has %s", stderr.text)
		}
	})
}

func TestClose_PassesTheWaitingLinesToStandardError(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		request := Request{Caller: ann, Route: "/v1/runs"}
		out := &disk{size: 150} // the first line, and a part of the second
		stderr := &disk{size: 1 << 20}
		feed := New(out, zap.NewNop())
		feed.fallback = stderr
		for range 100 {
			feed.AddRequest(request)
		}
		feed.AddRequest(Request{Route: "/healthz"})
		feed.AddRequest(Request{Caller: ann, Route: strings.Repeat("r", maxBacklog)})
		synctest.Wait()
		if waitingBytes, lostLines := feed.Backlog(); waitingBytes == 0 || lostLines != 1 {
			t.Errorf("%d bytes are waiting, and %d lines are lost", waitingBytes, lostLines)
		}
		feed.Close()

		requests, _ := stderr.count(t, eventRequest)
		_, counted := stderr.count(t, eventAnonymous)
		_, lost := stderr.count(t, eventLost)
		if requests != 99 || counted != 1 || lost != 1 {
			t.Errorf("standard error has %d requests, counts %d, and reports %d lost lines", requests, counted, lost)
		}
	})
}

func TestFeed_WritesWholeLinesThatAPipeKeepsTogether(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 1 << 30, unblocked: make(chan struct{})}
		feed := New(out, zap.NewNop())
		for i := range 200 {
			feed.AddRequest(Request{Caller: ann, Route: strings.Repeat("r", i*i/8)})
		}
		close(out.unblocked)
		feed.Close()
		for _, written := range out.writes {
			isAtomic := len(written) <= maxChunk || strings.Count(written, "\n") == 1
			if !isAtomic || !strings.HasSuffix(written, "\n") {
				t.Errorf("a write has %d bytes and %d line breaks", len(written), strings.Count(written, "\n"))
			}
		}
		if requests, _ := out.count(t, eventRequest); requests != 200 {
			t.Errorf("the feed has %d requests", requests)
		}
	})
}

func TestFeed_CountsUnauthenticatedRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 1 << 30}
		feed := New(out, zap.NewNop())
		for range 2 {
			for range 1000 {
				feed.AddRequest(Request{Route: "/v1/runs", Status: http.StatusUnauthorized})
				feed.AddRequest(Request{Route: "/healthz", Status: http.StatusOK})
				feed.AddRequest(Request{Caller: ann, Route: "/v1/runs", Status: http.StatusForbidden})
			}
			time.Sleep(countInterval + time.Second)
		}
		feed.AddRequest(Request{Route: "/healthz", Status: http.StatusOK})
		feed.Close()
		requests, _ := out.count(t, eventRequest)
		lines, counted := out.count(t, eventAnonymous)
		if requests != 2*(1000+maxRejections) || lines != 5 || requests+counted != 6001 {
			t.Errorf("the feed has %d requests, and counts %d in %d lines", requests, counted, lines)
		}
	})
}

func TestFeed_CountsEachCallersRateLimitedRequests(t *testing.T) {
	testenv.Bubble(t, func(t *testing.T) {
		out := &disk{size: 1 << 30}
		feed := New(out, zap.NewNop())
		limited := func(user, delegate string) {
			caller := messages.Scope{Tenant: "acme", Principal: user}
			feed.AddRequest(Request{Caller: caller, Delegate: delegate, Route: "/v1/runs", Status: http.StatusTooManyRequests})
		}
		for i := range 1000 {
			limited("ann", "")
			limited(strconv.Itoa(i), "backend")
		}
		limited("bob", "")
		time.Sleep(countInterval + time.Second)
		limited("ann", "")
		feed.Close()

		var counts []string
		for text := range strings.Lines(string(out.text)) {
			if gjson.Get(text, "event").Str == eventLimited {
				counts = append(counts, gjson.Get(text, "[tenant,user,delegate,route,count]").Raw)
			}
		}
		slices.Sort(counts)
		want := []string{`["acme","ann","/v1/runs",940]`, `["acme","backend","/v1/runs",940]`}
		if requests, _ := out.count(t, eventRequest); requests != 2*maxRejections+2 || !slices.Equal(counts, want) {
			t.Errorf("the feed has %d requests, and the counts %s", requests, counts)
		}
	})
}

func TestFile_FollowsItsPathWithoutASignal(t *testing.T) {
	for name, rotate := range map[string]func(path string) error{
		"deleted": os.Remove,
		"renamed": func(path string) error { return os.Rename(path, path+".1") },
		"replaced": func(path string) error {
			return errors.Join(os.Rename(path, path+".1"), os.WriteFile(path, nil, 0o600))
		},
		"truncated": func(path string) error { return os.Truncate(path, 0) },
	} {
		file := &File{Path: filepath.Join(t.TempDir(), "audit.log")}
		_, err := file.Write([]byte("1\n"))
		testfail.On(t, errors.Join(err, rotate(file.Path)))
		_, err = file.Write([]byte("2\n"))
		file.Close()
		if got, _ := os.ReadFile(file.Path); string(got) != "2\n" || err != nil {
			t.Errorf("%s: the file has %q after %v", name, got, err)
		}
	}
}

func TestFile_FailsWhileItsPathCannotBeOpened(t *testing.T) {
	dir := t.TempDir()
	file := &File{Path: filepath.Join(dir, "audit.log")}
	defer file.Close()
	_, err := file.Write([]byte("1\n"))
	testfail.On(t, errors.Join(err, os.RemoveAll(dir)))
	if n, err := file.Write([]byte("2\n")); n != 0 || err == nil {
		t.Errorf("%d bytes went to a deleted file, with the error %v", n, err)
	}
	testfail.On(t, os.Mkdir(dir, 0o700))
	_, err = file.Write([]byte("2\n"))
	if got, _ := os.ReadFile(file.Path); string(got) != "2\n" || err != nil {
		t.Errorf("the file has %q after %v", got, err)
	}
}

func TestFile_RepairsAnUnfinishedLine(t *testing.T) {
	const lines = `{"n":2}` + "\n"
	for before, want := range map[string]string{
		"":                lines,
		"{\"n\":1}\n":     "{\"n\":1}\n" + lines,
		"{\"n\":1}\n{\"n": "{\"n\":1}\n" + lines,
		"{\"other":        "{\"other\n" + lines,
	} {
		file := &File{Path: filepath.Join(t.TempDir(), "audit.log")}
		testfail.On(t, os.WriteFile(file.Path, []byte(before), 0o600))
		n, err := file.Write([]byte(lines))
		file.Close()
		got, _ := os.ReadFile(file.Path)
		if string(got) != want || n != len(lines) || err != nil {
			t.Errorf("after %q, the file has %q; Write returned %d, %v", before, got, n, err)
		}
	}
}

func TestFile_OpensThePathAgainAfterAFailedWrite(t *testing.T) {
	file := &File{Path: filepath.Join(t.TempDir(), "audit.log")}
	defer file.Close()
	testfail.On(t, file.Reopen())
	file.useReopened()
	testfail.On(t, file.file.Close())
	var err error
	file.file, err = os.Open(file.Path) // it is still the same file, but writes fail
	testfail.On(t, err)
	if _, err := file.Write([]byte("{}\n")); err == nil {
		t.Fatal("the write has not failed")
	}
	_, err = file.Write([]byte("{}\n"))
	if got, _ := os.ReadFile(file.Path); string(got) != "{}\n" || err != nil {
		t.Errorf("the file has %q after %v", got, err)
	}
}
