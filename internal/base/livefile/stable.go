package livefile

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"
)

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
	last, since := "", time.Now()
	for {
		if now, writing := fingerprint(list()); writing || now != last {
			last, since = now, time.Now()
		} else if time.Since(since) >= quietPeriod {
			err := load()
			if after, writing := fingerprint(list()); !writing && after == last {
				return err
			}
		}
		select {
		case <-ctx.Done():
			return context.Cause(ctx)
		case <-time.After(stablePoll):
		}
	}
}

// fingerprint returns a string that changes when one of the files does, and whether one of
// them is open for writing.
func fingerprint(paths []string) (state string, writing bool) {
	var all strings.Builder
	for _, path := range paths {
		if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() {
			fmt.Fprintln(&all, path, info.Size(), info.ModTime().UnixNano())
			writing = writing || hasWriter(path)
		}
	}
	return all.String(), writing
}
