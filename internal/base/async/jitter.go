//go:build jitter && linux

package async

import (
	"math/rand/v2"
	"syscall"
	"time"
)

// jitter sometimes delays a job or its result, so that tests see concurrent jobs finish in unusual orders.
// It makes a system call because time.Sleep would advance a test's virtual clock.
func jitter() {
	if rand.IntN(3) == 0 {
		pause := syscall.NsecToTimespec(int64(rand.N(2 * time.Millisecond)))
		_ = syscall.Nanosleep(&pause, nil)
	}
}
