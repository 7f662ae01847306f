package cli

import (
	"os"
	"os/signal"
	"runtime"
	"syscall"
)

func init() { //nolint:gochecknoinits // only an init function can keep main on the main thread
	if os.Getpid() == 1 {
		runtime.LockOSThread()
	}
}

// withReaper returns the result of run. As PID 1 it meanwhile reaps orphaned processes, such as
// the first process of each sandbox. It must be called from main.
//
// Linux makes an orphan a child of the main thread, and a process from os/exec a child of the
// thread that started it. The main thread starts nothing and waits only for its own children, so
// it never takes an exit status from os/exec.
func withReaper(run func() int) int {
	if os.Getpid() != 1 {
		return run()
	}
	exits := make(chan os.Signal, 1)
	done := make(chan int)
	signal.Notify(exits, syscall.SIGCHLD)
	go func() { done <- run() }()
	for {
		if pid, _ := syscall.Wait4(-1, nil, syscall.WNOHANG|syscall.WNOTHREAD, nil); pid > 0 {
			continue
		}
		select {
		case <-exits:
		case code := <-done:
			return code
		}
	}
}
