//go:build linux && !race

package memory_test

import (
	"bytes"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"flag"
	"fmt"
	"image"
	"image/png"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

const (
	smallCap = 400 * megabyte
	largeCap = 1000 * megabyte
)

// Other tests that run at the same time would distort the measurements, so these tests run only on request.
var requested = flag.Bool("memory", false, "measure the runtime under memory caps")

func TestMemory(t *testing.T) {
	if !*requested {
		t.Skip("run it with make test-memory")
	}
	newCgroup(t, smallCap) // skips the test before anything is built
	binary := testenv.RuntimeBinary(t)
	for name, test := range map[string]func(*testing.T, string){
		"IndependentOfResultCount":      testResultCount,
		"TenantWaitsAndOthersContinue":  testManyRuns,
		"StatusIndependentOfResultSize": testStatus,
		"StatusOfSteeredRun":            testSteeredStatus,
		"ImagesInConversation":          testImages,
		"SlowAndFastUploads":            testUploads,
		"EndlessModelStream":            testEndlessStream,
		"ParallelResults":               testParallelResults,
		"RecoversAndCancelsLargeRun":    func(t *testing.T, binary string) { testRecovery(t, binary, binary, smallCap) },
		"RecoversAndCancelsReleasedRun": func(t *testing.T, binary string) {
			// This is the last release that stored a whole result in its record.
			testRecovery(t, binary, testenv.ReleasedBinary(t, "193c643"), 4*largeCap)
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			test(t, binary)
		})
	}
}

func testResultCount(t *testing.T, binary string) {
	peak := func(results int) int {
		p := newDeployment(t).serve(binary, largeCap)
		defer p.kill()
		p.completed(tenant, p.start(tenant, task{Results: results, Bytes: 4 * megabyte}), results, 0)
		return p.peak(fmt.Sprint(results, " results of 4 MB"))
	}
	if ratio := float64(peak(30)) / float64(peak(3)); ratio > 1.3 {
		t.Errorf("30 results need %.2f times the memory of 3, want at most 1.3", ratio)
	}
}

// The server withholds the end of one tenant's results, so they occupy all the memory that
// this tenant can get for as long as the other tenant's Run takes.
func testManyRuns(t *testing.T, binary string) {
	d := newDeployment(t)
	p := d.serve(binary, largeCap)
	var ids []string
	for range 40 {
		ids = append(ids, p.start(tenant, task{Results: 1, Bytes: 15 * megabyte, HoldResults: true}))
	}
	var sent int64
	var idlePolls int
	p.await("the process stopped reading results", func() bool {
		idlePolls++
		if now := d.sent.Load(); now != sent {
			sent, idlePolls = now, 0
		}
		return d.held.Load() > 0 && idlePolls >= 5
	})
	p.completed(otherTenant, p.start(otherTenant, task{Results: 1, Bytes: 15 * megabyte}), 1, 0)
	if running := p.request(tenant, "GET", "runs?status=running", "").Get("runs.#").Int(); running != 40 {
		t.Errorf("%d Runs were still held when the other tenant's Run completed, want 40", running)
	}
	p.peak(fmt.Sprintf("%d of 40 results of 15 MB in flight", d.held.Load()))
	close(d.release)
	for _, id := range ids {
		p.completed(tenant, id, 1, 0)
	}
	p.peak("40 Runs completed")
}

func testStatus(t *testing.T, binary string) {
	const results = 10
	growth := func(size int) int {
		d := newDeployment(t)
		writer := d.serve(binary, largeCap)
		id := writer.start(tenant, task{Results: results, Bytes: size})
		writer.completed(tenant, id, results, 0)
		writer.kill()

		p := d.serve(binary, 2*largeCap)
		defer p.kill()
		before := p.peak("idle")
		failures := make([]error, 12)
		var requests sync.WaitGroup
		for i := range failures {
			requests.Go(func() { _, failures[i] = p.send(tenant, "GET", "runs/"+id, "") })
		}
		requests.Wait()
		p.check(errors.Join(failures...))
		return p.peak(fmt.Sprintf("12 GETs of a Run with %d kB of results", results*size/1000)) - before
	}
	// The tolerance covers the garbage collector's timing. It is less than one result per request.
	const tolerance = 20 * megabyte
	if small, large := growth(fillerBytes), growth(4*megabyte); large > small+tolerance {
		t.Errorf("memory grows by %d MB with large results and by %d MB with small ones", large/megabyte, small/megabyte)
	}
}

func testSteeredStatus(t *testing.T, binary string) {
	const messages, limit = 32, 300 * megabyte
	p := newDeployment(t).serve(binary, limit)
	id := p.start(tenant, task{HoldResponse: true})
	for range messages {
		p.request(tenant, "POST", "conversations/"+id+"/messages", `{"mode": "steer", "input": "`+strings.Repeat("x", megabyte)+`"}`)
	}
	failures := make([]error, 16)
	var requests sync.WaitGroup
	for i := range failures {
		requests.Go(func() {
			run, err := p.send(tenant, "GET", "runs/"+id, "")
			if got := run.Get("messages.#").Int(); err == nil && got != messages {
				err = fmt.Errorf("the Run has %d messages, want %d", got, messages)
			}
			failures[i] = err
		})
	}
	requests.Wait()
	p.check(errors.Join(failures...))
	p.peak("16 GETs of a Run with 32 steering messages of 1 MB")
}

// encodedPhoto returns a unique PNG image of 5 MB in base64.
func encodedPhoto(t *testing.T) string {
	pixels := image.NewGray(image.Rect(0, 0, 2500, 2000))
	_, _ = rand.Read(pixels.Pix)
	var encoded bytes.Buffer
	check(t, (&png.Encoder{CompressionLevel: png.NoCompression}).Encode(&encoded, pixels))
	return base64.StdEncoding.EncodeToString(encoded.Bytes())
}

// attachment returns a new photo as an attachment in JSON.
func attachment(t *testing.T) string {
	return `{"media_type": "image/png", "data": "` + encodedPhoto(t) + `"}`
}

func testImages(t *testing.T, binary string) {
	const images, size = 10, 5 * megabyte
	p := newDeployment(t).serve(binary, largeCap)
	id := p.start(tenant, task{})
	p.completed(tenant, id, 0, 0)
	before := p.peak("a conversation without images")
	for i := range images {
		id = p.request(tenant, "POST", "runs/"+id+"/follow-up", `{"input": "And this?", "attachments": [`+attachment(t)+`]}`).Get("run_id").Str
		p.completed(tenant, id, 0, i+1)
	}
	p.request(tenant, "GET", "conversations/"+id, "")
	if growth := p.peak("ten images of 5 MB") - before; growth > 4*images*size {
		t.Errorf("memory grew by %d MB, want at most %d", growth/megabyte, 4*images*size/megabyte)
	}
}

func testEndlessStream(t *testing.T, binary string) {
	// The model's count includes what the kernel's socket buffers accepted.
	const limit, buffers = 32 << 20, 40 << 20
	d := newDeployment(t)
	p := d.serve(binary, smallCap)
	for _, stream := range []struct{ name, delta string }{
		{"text", `{"content":"%s"}`},
		{"arguments", `{"tool_calls":[{"index":0,"id":"call_0","function":{"name":"files__read","arguments":"%s"}}]}`},
	} {
		before := d.sent.Load()
		run := p.finished(tenant, p.start(tenant, task{Endless: stream.delta}), journal.StateFailed)
		sent := d.sent.Load() - before
		if run.Get("error.kind").Str != string(failure.KindModelError) || sent < 30*megabyte || sent > limit+buffers {
			t.Errorf("endless %s failed after %d MB with %s, want ModelError after 32 MB", stream.name, sent/megabyte, run.Get("error"))
		}
		p.peak(fmt.Sprintf("endless %s, %d MB sent", stream.name, sent/megabyte))
	}
}

func testParallelResults(t *testing.T, binary string) {
	d := newDeployment(t)
	reader := fmt.Sprintf(`{name: reader, model: m, call_order: none, mcp_servers: [{name: files, url: "%s/mcp"}]}`, d.origin)
	check(t, os.WriteFile(filepath.Join(d.directory, "specs", "reader.yaml"), []byte(reader), 0o600))
	p := d.serve(binary, smallCap)
	p.completed(tenant, p.start(tenant, task{Results: 30, Bytes: 8 * megabyte, Parallel: true}), 30, 0)
	p.peak("30 parallel results of 8 MB")
}

// testRecovery records a Run whose results would not fit under the memory cap, using the executable at the
// path writer, and kills that process. The executable under test must recover the Run and, after another kill,
// cancel it.
func testRecovery(t *testing.T, binary, writer string, writerCap int) {
	d := newDeployment(t)
	p := d.serve(writer, writerCap)
	id := p.start(tenant, task{Results: 30, Bytes: 8 * megabyte, HoldResponse: true})
	p.await("the last model request", func() bool { return d.held.Load() == 1 })
	p.peak("30 results of 8 MB")
	p.kill()

	p = d.serve(binary, smallCap)
	p.await("the repeated model request", func() bool { return d.held.Load() == 2 })
	p.peak("recovery")
	p.kill()

	if output, err := d.command(p.group, binary, "runs", "cancel", id, "--by", "ann").CombinedOutput(); err != nil {
		p.check(fmt.Errorf("runs cancel: %w: %s", err, output))
	}
	p = d.serve(binary, smallCap)
	p.finished(tenant, id, journal.StateAborted)
	p.peak("cancellation")
	if calls := d.files.Load(); calls != 30 {
		t.Errorf("the server received %d calls, want 30", calls)
	}
}
