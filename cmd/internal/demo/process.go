package demo

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
)

// maxWorkerEvents limits the unread events of a worker. The demo causes three.
const maxWorkerEvents = 64

// originalArgs is the command line before the program's main function could change it.
var originalArgs = slices.Clone(os.Args)

// workerProcess is a child process that runs [Work].
type workerProcess struct {
	command *exec.Cmd
	input   io.Writer
	events  chan workerEvent
	// killed means that the demo has ended the process on purpose.
	killed atomic.Bool
	exited chan struct{}
}

// startWorker runs this program again, as a worker for the deployment in directory. If the worker exits without being
// killed, onFailure receives the reason. The caller must call [workerProcess.kill].
func startWorker(directory string, options Options, onFailure func(error)) (*workerProcess, error) {
	program, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("cannot find this program, to start it as a worker: %w", err)
	}
	args := slices.Concat(removedArgs(originalArgs, os.Args), []string{"demo", "--worker", directory}, options.LogFlags)
	command := exec.Command(program, args...) //nolint:gosec,noctx // this program; kill ends it
	command.Args[0] = "runtime"
	var log bytes.Buffer
	command.Stderr = &log
	if options.WorkerLog != nil {
		command.Stderr = options.WorkerLog
	}
	input, err := command.StdinPipe()
	if err != nil {
		return nil, err
	}
	output, err := command.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := command.Start(); err != nil {
		return nil, fmt.Errorf("cannot start a worker process: %w", err)
	}
	w := &workerProcess{
		command: command,
		input:   input,
		events:  make(chan workerEvent, maxWorkerEvents),
		exited:  make(chan struct{}),
	}
	go func() {
		defer close(w.exited)
		w.readEvents(output)
		_ = command.Wait() // ProcessState has the result
		if !w.killed.Load() {
			onFailure(fmt.Errorf("the worker process ended unexpectedly (%s) %s", command.ProcessState, lastLine(log.String())))
		}
	}()
	return w, nil
}

// removedArgs returns the leading arguments of original that current lacks. A program may offer our commands under one
// of its own, as in "shop agents demo", and remove "agents" from os.Args. Without that word, the worker process would
// be another part of that program.
func removedArgs(original, current []string) []string {
	removed := len(original) - len(current)
	if removed <= 0 || len(current) == 0 || !slices.Equal(original[1+removed:], current[1:]) {
		return nil
	}
	return original[1 : 1+removed]
}

// readEvents reads output to its end, because the worker's supervisors must never wait for the pipe. A program that
// extends the command may print other lines, which are skipped.
func (w *workerProcess) readEvents(output io.Reader) {
	for lines := bufio.NewScanner(output); lines.Scan(); {
		var event workerEvent
		if json.Unmarshal(lines.Bytes(), &event) == nil && len(w.events) < maxWorkerEvents {
			w.events <- event
		}
	}
}

// await returns the next event that is wanted.
func (w *workerProcess) await(ctx context.Context, isWanted func(workerEvent) bool) (workerEvent, error) {
	for {
		select {
		case event := <-w.events:
			if isWanted(event) {
				return event, nil
			}
		case <-ctx.Done():
			return workerEvent{}, ctx.Err()
		}
	}
}

// armPanic makes the connection actor of the worker's next tool call panic.
func (w *workerProcess) armPanic(ctx context.Context) error {
	if _, err := io.WriteString(w.input, "panic\n"); err != nil {
		return fmt.Errorf("cannot write to the worker process: %w", err)
	}
	_, err := w.await(ctx, func(event workerEvent) bool { return event.Armed })
	return err
}

func (w *workerProcess) pid() int { return w.command.Process.Pid }

// kill ends the process as "kill -9" does, and waits for its exit. It may be called again.
func (w *workerProcess) kill() {
	w.killed.Store(true)
	_ = w.command.Process.Kill() // fails only if the process has exited
	<-w.exited
}

func lastLine(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndexByte(text, '\n')+1:]
}
