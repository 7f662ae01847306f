// Package streamtest checks that a stream decoder's fast path agrees with its general path.
// A stream is the data of its events, one per line.
package streamtest

import (
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/llm/endpoint"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// Paths describes the two paths of a decoder.
type Paths[D client.Decoder] struct {
	New func() D
	// General decodes an event as the decoder's Take method does, but never uses the fast path.
	General func(D, []byte, func(string)) (bool, *endpoint.Fault)
	// Fast reports whether the fast path accepts an event.
	Fast func([]byte) bool
}

func (p Paths[D]) compare(t *testing.T, stream string) {
	t.Helper()
	got := p.observe(stream, D.Take)
	want := p.observe(stream, p.General)
	if !reflect.DeepEqual(got, want) {
		t.Fatalf("stream %q:\n got %+v\nwant %+v", stream, got, want)
	}
}

func (p Paths[D]) observe(stream string, take func(D, []byte, func(string)) (bool, *endpoint.Fault)) (seen []any) {
	decoder := p.New()
	for line := range strings.Lines(stream) {
		data := []byte(line)
		over, fault := take(decoder, data, func(text string) { seen = append(seen, text) })
		clear(data) // the event reader reuses its buffer
		seen = append(seen, over, fault, decoder.Finished())
	}
	return append(seen, decoder.Response())
}

// Fuzz compares the paths on streams that derive from seeds.
func (p Paths[D]) Fuzz(f *testing.F, seeds []string) {
	for _, seed := range seeds {
		f.Add(seed)
	}
	f.Fuzz(p.compare)
}

var token = regexp.MustCompile(`"(\\.|[^"\\])*"|\w+|\S`)

// Mutations replaces each token of each seed in turn and compares the paths. The fast path
// must accept the last event of each seed.
func (p Paths[D]) Mutations(t *testing.T, seeds []string) {
	for _, seed := range seeds {
		if !p.Fast([]byte(seed[strings.LastIndex(seed, "\n")+1:])) {
			t.Errorf("the fast path declines %s", seed)
		}
		for _, at := range token.FindAllStringIndex(seed, -1) {
			old := seed[at[0]:at[1]]
			for _, replacement := range []string{
				``, `null`, `1`, `1.0`, `""`, `"error"`, `[]`, `{"content":"x","output_tokens":1,"error":"e"}`, `"\ud83d\u0041"`, "\"\xff\xff\"",
				strings.ToUpper(old), old + `:"first",` + old, " " + old + " ",
			} {
				p.compare(t, seed[:at[0]]+replacement+seed[at[1]:])
			}
		}
	}
}

// Recordings compares the paths on an API's recorded streams in $PSYCH_TESTDATA.
func (p Paths[D]) Recordings(t *testing.T, api string) {
	root := os.Getenv("PSYCH_TESTDATA")
	if root == "" {
		t.Skip("PSYCH_TESTDATA is not set")
	}
	recorded := os.DirFS(filepath.Join(root, "recorded"))
	files, _ := fs.Glob(recorded, api+"-*.sse")
	if len(files) == 0 {
		t.Fatalf("PSYCH_TESTDATA is set, but %s has no recorded/%s-*.sse", root, api)
	}
	events := 0
	fast := 0
	for _, file := range files {
		recording, err := fs.ReadFile(recorded, file)
		testfail.On(t, err)
		var stream strings.Builder
		for line := range strings.Lines(string(recording)) {
			if data, ok := strings.CutPrefix(line, "data:"); ok {
				stream.WriteString(data)
				events++
				if p.Fast([]byte(data)) {
					fast++
				}
			}
		}
		p.compare(t, stream.String())
	}
	t.Logf("the fast path accepted %d of %d events", fast, events)
	if fast == 0 {
		t.Error("the recordings did not exercise the fast path")
	}
}
