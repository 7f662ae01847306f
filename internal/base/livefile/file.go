package livefile

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

const (
	// MaxProblems limits the invalid entries that are logged for one version of a file.
	MaxProblems = 20
	// rewriteGrace is how long a writer has to refill a file that it has truncated.
	rewriteGrace = 100 * time.Millisecond
	// writerTimeout limits the wait for a writer that keeps a changed file open.
	writerTimeout = 5 * time.Second
)

// Parser parses a file of independent entries. It returns a problem for each invalid entry,
// or an error if the whole file is unusable. Both are logged and must not contain a secret.
type Parser[T any] func(path string, data []byte) (value T, problems []error, err error)

// File holds a file's parsed content, and reloads it on use if the file has changed. It is safe for concurrent
// use.
type File[T any] struct {
	path   string
	name   string
	source *strictyaml.File[content[T]]
	logger atomic.Pointer[zap.Logger]
	last   atomic.Pointer[version]
	// onFailure is set by [File.OnFailedReload].
	onFailure atomic.Pointer[func(error)]
}

type content[T any] struct {
	version
	value    T
	problems []error
}

// version identifies one state of a file.
type version struct {
	digest [sha256.Size]byte
	size   int
	// failure is why the file is unusable, or "".
	failure string
}

// New returns the file at path, which need not exist yet. Messages refer to it by name, such
// as "the secrets file".
func New[T any](path, name string, parse Parser[T]) *File[T] {
	return &File[T]{path: path, name: name, source: strictyaml.NewLargeFile(path, name, func(path string, data []byte) (content[T], error) {
		value, problems, err := parse(path, data)
		return content[T]{version{digest: sha256.Sum256(data), size: len(data)}, value, problems}, err
	})}
}

// SetLogger sets the logger and logs the file's current problems. The problems of each later version of the
// file are logged once.
func (f *File[T]) SetLogger(logger *zap.Logger) {
	f.logger.Store(logger)
	f.last.Store(nil)
	_, _, _ = f.Read()
}

// OnFailedReload sets a function that is called once for each changed version of the file that is unusable or has an
// invalid entry. It gets the first problem.
func (f *File[T]) OnFailedReload(report func(error)) { f.onFailure.Store(&report) }

// Read returns the parsed current content, never an earlier version. A file that has changed may be
// incomplete, so it is read again once its writer has finished.
func (f *File[T]) Read() (value T, problems []error, err error) {
	last := f.last.Load()
	now, err := f.source.Read()
	if last != nil && now.digest != last.digest {
		f.awaitWriter(now.size < last.size)
		now, err = f.source.Read()
	}
	if err != nil {
		now.failure = err.Error()
	}
	if (last == nil || *last != now.version) && f.last.CompareAndSwap(last, new(now.version)) {
		f.log(last, now)
		if last != nil {
			f.reportFailure(cmp.Or(err, cmp.Or(now.problems...)))
		}
	}
	return now.value, now.problems, err
}

func (f *File[T]) reportFailure(problem error) {
	if report := f.onFailure.Load(); report != nil && problem != nil {
		(*report)(problem)
	}
}

// awaitWriter waits while the file is known to be open for writing. Not every writer can be
// detected, so a file that has shrunk always gets a short pause.
func (f *File[T]) awaitWriter(shrunk bool) {
	if shrunk {
		time.Sleep(rewriteGrace)
	}
	for start := time.Now(); hasWriter(f.path) && time.Since(start) < writerTimeout; {
		time.Sleep(stablePoll)
	}
}

func (f *File[T]) log(last *version, now content[T]) {
	logger := f.logger.Load()
	switch {
	case logger == nil:
		return
	case now.failure != "":
		logger.Error(f.name+" is unusable until it is repaired", zap.String("error", now.failure))
	case last != nil && last.failure != "":
		logger.Warn(f.name + " is usable again")
	}
	for _, problem := range now.problems[:min(len(now.problems), MaxProblems)] {
		logger.Error(f.name+" has an invalid entry, which is disabled", zap.Error(problem))
	}
}

const (
	// quietPeriod is how long files must stay unchanged to count as complete.
	quietPeriod = time.Second
	// stableTimeout limits the wait for files that keep changing.
	stableTimeout = 30 * time.Second
	stablePoll    = 100 * time.Millisecond
)

// ErrUnstable reports files that were still being written when [LoadStable] timed out.
var ErrUnstable = errors.New("the files are still being written; finish writing them and reload again")

// LoadStable calls load once the listed files have been unchanged for a second and no
// writer is known to have them open. If they change during load, it starts over. A prefix
// of a YAML file is often valid YAML, so parsing cannot detect an incomplete file.
func LoadStable(ctx context.Context, list func() []string, load func() error) error {
	ctx, cancel := context.WithTimeoutCause(ctx, stableTimeout, ErrUnstable)
	defer cancel()
	last := ""
	since := time.Now()
	for {
		if now, writing := fingerprint(list()); writing || now != last {
			last = now
			since = time.Now()
		} else if time.Since(since) >= quietPeriod {
			err := load()
			if after, writing := fingerprint(list()); !writing && after == last {
				return err
			}
		}
		if backoff.Sleep(ctx, stablePoll) != nil {
			return context.Cause(ctx)
		}
	}
}

// fingerprint returns a string that changes when one of the files does, and whether one of
// them is open for writing.
func fingerprint(paths []string) (state string, writing bool) {
	var stamps strings.Builder
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			fmt.Fprintln(&stamps, path, info.Size(), info.ModTime().UnixNano())
			writing = writing || hasWriter(path)
		}
	}
	return stamps.String(), writing
}

// ReadLimited reads a file once. It reads at most one byte more than limit, so that the caller can reject a larger file.
func ReadLimited(path string, limit int) ([]byte, error) {
	file, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	return io.ReadAll(io.LimitReader(file, int64(limit)+1))
}
