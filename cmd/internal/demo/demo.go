// Package demo implements "runtime demo". One agent runs for two tenants through four scenes: the renewal of OAuth tokens,
// an approval, the restart of an actor, and the death of a worker process. Only the model is simulated.
//
// The demo's own process is the MCP server ([Desk]) and the application that queues Runs (scenes.go). A child process
// executes them ([Work]). At the end, the server's log must prove the demo's claims (proof.go). [Console] is a
// separate demo, of the web console.
package demo

import (
	"cmp"
	"context"
	"embed"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/failure"
)

// demoFiles holds the demo's deployments, which consist only of files that a user would write.
//
//go:embed files/*.yaml console
var demoFiles embed.FS

// demoAddress is the placeholder for the demo server's address in demoFiles.
const demoAddress = "127.0.0.1:8080"

const (
	configFile = "runtime.yaml"
	specFile   = "support.yaml"
)

// timeout ends a demo that is stuck. It normally takes about 15 seconds.
const timeout = 3 * time.Minute

// Options configures [Run].
type Options struct {
	// Out receives the report.
	Out io.Writer
	// PrintJSON, if set, receives each record, and no report is written.
	PrintJSON func(any) error
	// Keep is a directory that receives a copy of the demo's files, or "".
	Keep   string
	Logger *zap.Logger
	// LogFlags are the command-line flags that configure a worker's logger.
	LogFlags []string
	// WorkerLog, if set, receives the workers' logs. They include the stack trace of the injected panic.
	WorkerLog io.Writer
}

// Run plays the demo, and fails unless the server's log proves its claims. It leaves no process or temporary file behind.
func Run(ctx context.Context, options Options) error {
	desk, err := OpenDesk(ctx, "127.0.0.1:0")
	if err != nil {
		return failed(err)
	}
	defer desk.Close()
	closing := "Next: runtime demo --console shows the web console, and runtime init creates your own agent."
	if options.Keep != "" {
		if err := keepFiles(options.Keep, desk.address); err != nil {
			return err
		}
		closing = "The demo's files are in " + options.Keep + "; see " + configFile + " for how to use them."
	}
	directory, remove, err := temporaryDirectory()
	if err != nil {
		return err
	}
	defer remove()
	if err := writeDemoFiles("files", directory, desk.address); err != nil {
		return err
	}
	output := &narrator{options: options}
	if err := playIn(ctx, directory, desk, output); err != nil {
		return failed(err)
	}
	output.paragraph("\n" + closing)
	return output.err
}

// playIn plays the scenes with the deployment in directory. When it returns, all workers have exited.
func playIn(ctx context.Context, directory string, desk *Desk, output *narrator) error {
	ctx, cancel := context.WithTimeoutCause(ctx, timeout, fmt.Errorf("the demo did not finish within %v", timeout))
	defer cancel()
	ctx, abort := context.WithCancelCause(ctx)
	defer abort(nil)
	version, err := deployment.ReadSpec(filepath.Join(directory, specFile))
	if err != nil {
		return err
	}
	runtime, closeRuntime, err := openRuntime(ctx, directory, func(options *psych.Options) { options.Logger = output.options.Logger })
	if err != nil {
		return err
	}
	defer closeRuntime()
	d := &demonstration{
		narrator: output,
		runtime:  runtime,
		version:  version,
		desk:     desk,
		facts:    facts{tenantOfRun: map[string]string{}, approved: map[string]time.Time{}},
	}
	d.startWorker = func() (err error) {
		d.worker, err = startWorker(directory, output.options, abort)
		return err
	}
	err = d.play(ctx)
	if d.worker != nil {
		d.worker.kill()
	}
	if err != nil && ctx.Err() != nil {
		return context.Cause(ctx) // why the step was cancelled
	}
	return err
}

func keepFiles(directory, address string) error {
	if err := os.MkdirAll(directory, 0o750); err != nil {
		return failure.New(failure.KindSpecInvalid, fmt.Sprintf("cannot create directory %s", directory), err)
	}
	return writeDemoFiles("files", directory, address)
}

// temporaryDirectory returns a new directory and a function that deletes it.
func temporaryDirectory() (directory string, remove func(), err error) {
	directory, err = os.MkdirTemp("", "runtime-demo-")
	if err != nil {
		return "", nil, failed(fmt.Errorf("cannot create a temporary directory: %w", err))
	}
	return directory, func() { _ = os.RemoveAll(directory) }, nil
}

// writeDemoFiles copies the embedded directory source, with the MCP server's address filled in.
// It never replaces a file.
func writeDemoFiles(source, directory, address string) error {
	names, err := fs.Glob(demoFiles, source+"/*.yaml")
	if err != nil {
		return err
	}
	for _, name := range names {
		text, err := demoFiles.ReadFile(name)
		if err != nil {
			return err
		}
		path := filepath.Join(directory, filepath.Base(name))
		file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
		if err != nil {
			return failure.New(failure.KindSpecInvalid, fmt.Sprintf("cannot create %s: it exists, or its directory is not writable", path), err)
		}
		_, err = file.WriteString(strings.ReplaceAll(string(text), demoAddress, address))
		if err := cmp.Or(err, file.Close()); err != nil {
			return failed(fmt.Errorf("the demo could not write %s: %w", path, err))
		}
	}
	return nil
}

// failed marks an error that was not caused by the user's input.
func failed(err error) error { return failure.New(failure.KindInternal, err.Error(), err) }
