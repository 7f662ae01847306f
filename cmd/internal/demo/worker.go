package demo

import (
	"bufio"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"path/filepath"
	"sync"
	"time"

	"go.uber.org/zap"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/faults"
)

// workerLease is how long the Run of a killed worker waits for another one. It is shorter than the default, to keep the
// demo short, but long enough that a live worker on an overloaded machine keeps its Runs.
const workerLease = 5 * time.Second

// workerEvent is one line of a worker's standard output.
type workerEvent struct {
	// Armed confirms that the next tool call will make its connection actor panic.
	Armed bool
	// Supervision is a decision of one of the worker's supervisors, or zero.
	Supervision psych.Supervision
}

// Work is the demo's worker process. It executes the Runs in the store of the deployment in directory. A line on in arms
// the panic of a connection actor. Work returns at the end of in, so a worker never outlives the demo.
func Work(ctx context.Context, directory string, in io.Reader, out io.Writer, logger *zap.Logger) error {
	// Ctrl-C reaches all processes of the terminal, but the demo must decide when its worker exits.
	ctx, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer cancel()
	var writing sync.Mutex
	report := func(event workerEvent) {
		writing.Lock()
		defer writing.Unlock()
		_ = json.NewEncoder(out).Encode(event) // fails only if the demo has exited, which also closes in
	}
	plan := faults.New(withoutTest{}, faults.Fault{What: faults.PanicBefore, Where: "connection", On: "CallTool", When: faults.Nth(1)})
	plan.Hold()
	runtime, closeRuntime, err := openRuntime(ctx, directory, func(options *psych.Options) {
		options.Model = psych.UseModel(clerkModel{})
		options.Logger = logger
		options.Lease = workerLease
		options.Faults = plan
		options.OnSupervision = func(decision psych.Supervision) { report(workerEvent{Supervision: decision}) }
	})
	if err != nil {
		return err
	}
	defer closeRuntime()
	go func() { // ends with the input, or else with the process
		defer cancel()
		for lines := bufio.NewScanner(in); lines.Scan(); {
			plan.Release()
			report(workerEvent{Armed: true})
		}
	}()
	return runtime.Serve(ctx)
}

// openRuntime creates a runtime on the durable store of the deployment in directory. adjust completes its options.
func openRuntime(ctx context.Context, directory string, adjust func(*psych.Options)) (_ *psych.Runtime, closeRuntime func(), _ error) {
	deployed, err := deployment.Load(filepath.Join(directory, configFile))
	if err != nil {
		return nil, nil, err
	}
	store, err := deployed.DurableRecords(ctx)
	if err != nil {
		return nil, nil, err
	}
	options := deployed.Options()
	options.Store = store
	adjust(&options.Options)
	runtime, err := options.NewRuntime()
	if err != nil {
		_ = store.Close()
		return nil, nil, err
	}
	return runtime, func() {
		closing, cancel := context.WithTimeout(context.WithoutCancel(ctx), deployment.CloseTimeout)
		defer cancel()
		// The store is temporary, so an incomplete shutdown loses nothing.
		_ = runtime.Close(closing)
		_ = store.Close()
	}, nil
}

// withoutTest implements [faults.TB] for a plan that does not belong to a test.
type withoutTest struct{}

func (withoutTest) Helper()             {}
func (withoutTest) Cleanup(func())      {}
func (withoutTest) Failed() bool        { return false }
func (withoutTest) Logf(string, ...any) {}

// Fatalf is called only if the plan in [Work] is invalid.
func (withoutTest) Fatalf(format string, values ...any) { panic(fmt.Sprintf(format, values...)) }
