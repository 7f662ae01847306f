package strictyaml

import (
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/failure"
)

// File is a document that may change while the program runs. It is checked on every use and
// parsed again only if its content has changed. It is safe for concurrent use.
type File[T any] struct {
	path, what string
	parse      func(path string, data []byte) (T, error)
	limit      int
	last       atomic.Pointer[snapshot[T]]
	// mu lets concurrent callers share one read. started counts the reads.
	mu      sync.Mutex
	started atomic.Int64
}

// snapshot is the result of reading and parsing the file once.
type snapshot[T any] struct {
	digest [sha256.Size]byte
	value  T
	err    error
	stamp  stamp
	readAt time.Time
	number int64
}

// NewFile returns the file at path, which need not exist yet and may have up to 1 MiB. The second argument
// describes the file in error messages, for example "the secrets file".
func NewFile[T any](path, what string, parse func(path string, data []byte) (T, error)) *File[T] {
	return &File[T]{path: path, what: what, parse: parse, limit: maxBytes}
}

// NewLargeFile is like [NewFile] for a file of up to [LargeSize] bytes.
func NewLargeFile[T any](path, what string, parse func(path string, data []byte) (T, error)) *File[T] {
	return &File[T]{path: path, what: what, parse: parse, limit: LargeSize}
}

// Read returns the parsed content or the parser's error. It fails with [failure.SpecInvalid]
// if the file is unreadable or too large.
func (f *File[T]) Read() (T, error) {
	arrival := f.started.Load()
	last := f.last.Load()
	if last != nil && last.stamp.matches(f.path, last.readAt) {
		return last.value, last.err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	last = f.last.Load()
	if last != nil && last.number > arrival {
		return last.value, last.err
	}
	now := &snapshot[T]{readAt: time.Now(), number: f.started.Add(1)}
	data, err := f.load(&now.stamp)
	if err != nil {
		var none T
		return none, failure.New(failure.KindSpecInvalid, fmt.Sprintf("%s: %s %v", f.path, f.what, err), err)
	}
	now.digest = sha256.Sum256(data)
	if last != nil && last.digest == now.digest {
		now.value = last.value
		now.err = last.err
	} else {
		now.value, now.err = f.parse(f.path, data)
	}
	f.last.Store(now)
	return now.value, now.err
}

// load reads the file, up to the size limit. It stores the file's stamp, taken before reading, in the given
// pointer.
func (f *File[T]) load(before *stamp) ([]byte, error) {
	opened, err := os.Open(f.path)
	if at, ok := errors.AsType[*fs.PathError](err); ok {
		err = at.Err // the message already names the file
	}
	if err != nil {
		return nil, fmt.Errorf("cannot be read: %w", err)
	}
	defer func() { _ = opened.Close() }()
	*before = stampOf(int(opened.Fd()))
	data, err := io.ReadAll(io.LimitReader(opened, int64(f.limit)+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("cannot be read: %w", err)
	case len(data) > f.limit:
		return nil, fmt.Errorf("has more than %d bytes", f.limit)
	}
	return data, nil
}
