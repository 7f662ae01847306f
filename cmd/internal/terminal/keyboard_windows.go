package terminal

import "golang.org/x/sys/windows"

// discardInput drops a console's pending input.
func discardInput(fd int) {
	_ = windows.FlushConsoleInputBuffer(windows.Handle(fd)) // the next read reports a broken console
}
