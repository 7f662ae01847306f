package sandbox

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"time"
)

// Sandbox runs programs. It is safe for concurrent use.
type Sandbox interface {
	// Usable returns nil if programs can run, or an error that names what is missing.
	Usable(ctx context.Context) error
	// Run runs a program until it finishes, exceeds a limit or ctx is done, and leaves no process behind. It
	// passes each tool call, in order, to the ask function, which must not block. An error means that the
	// sandbox failed. The program's own failures are in the Result.
	Run(ctx context.Context, program Program, ask func(Call)) (Result, error)
}

// Program is Python code written by a model.
type Program struct {
	Code string
	// Bindings lists the public names of the tools that the program may call. Valid identifiers
	// become functions; all are available through call_tool.
	Bindings []string
	// Start, if not zero, makes the program repeatable. Its clock then starts at this time and advances only with
	// [Answer.At], with its sleeps, and by a microsecond for each reading. Seed determines the order of its sets and
	// the results of the module random and of uuid.uuid4.
	Start time.Time
	Seed  uint64
	// Files is nil if the program has neither files nor skills.
	Files *Files
	// PackageDefaults leaves pandas' display options and NumPy's random state unchanged. Otherwise pandas prints wide tables
	// and large numbers in full, and Seed also applies to NumPy. Set it to replay a program that 0.12.0 or an earlier
	// release started.
	PackageDefaults bool
	// GlobalFloatFormat makes the format in which pandas prints numbers override the program's own options, such as
	// display.precision. Set it to replay a program that 0.13.0 started. PackageDefaults takes precedence.
	GlobalFloatFormat bool
	// PackagePrecision leaves the format of numbers to pandas if the program sets display.precision, so that 12345678.91 may
	// print as 1.23e+07. Set it to replay a program that 0.14.0 started. The two fields above take precedence.
	PackagePrecision bool
	// Idle, if not nil, is called when the program can do nothing until it gets another [Answer], with the number of answers
	// that it has received. It is called in order with the program's calls, and must not block. A sandbox may never call it.
	Idle func(answers int) `json:"-"`
}

// Call is a tool call made by a program.
type Call struct {
	// N is the call's sequence number, starting at 1.
	N    int
	Name string
	// Arguments is the unvalidated JSON that the program sent.
	Arguments json.RawMessage
	// Change is set if the call saves a change to the program's [Files]. Name and Arguments are then empty.
	Change *Change
	// Answer delivers the call's result. It never blocks, and ignores late or repeated results.
	Answer func(Answer)
	// AwaitRoom, if not nil, blocks while the program is running and has too many bytes of earlier results
	// left to read. Call it before Answer to limit the memory that queued results use.
	AwaitRoom func()
	// Hold, if not nil, reports that this execution will get no answer to the call. It stops the program's timers, so that
	// the program does not time out on the call while its other tasks continue. It never blocks.
	Hold func()
	// Abandoned is the lowest number of an earlier call for which the program has stopped waiting, as after a timeout, or 0.
	Abandoned int
}

// Answer is the result of a [Call].
type Answer struct {
	// The program receives Structured if it is set, and Text otherwise.
	Text       string
	Structured json.RawMessage
	// Kind, if set, makes the call raise a ToolError of that kind, with Text as its message.
	Kind string
	// At is when the call finished; see [Program.Start].
	At time.Time
	// RetryAfter, if not zero, is the retry_after of the ToolError.
	RetryAfter time.Duration
}

// Limit names a resource limit.
type Limit string

// The resource limits. A limit is reported only if it terminated the program. A program can survive reaching
// some limits, for example by catching MemoryError.
const (
	LimitWall      Limit = "wall time"
	LimitCPU       Limit = "processor time"
	LimitMemory    Limit = "memory"
	LimitDisk      Limit = "disk"
	LimitFiles     Limit = "files"
	LimitProcesses Limit = "processes"
	LimitOutput    Limit = "output"
	LimitCalls     Limit = "calls"
	LimitArguments Limit = "arguments"
	LimitResults   Limit = "results"
)

// Result is the outcome of a program.
type Result struct {
	Stdout, Stderr string
	// Value is the JSON value of the return statement or last expression, or nil.
	Value json.RawMessage
	// Traceback describes the uncaught exception, if any.
	Traceback string
	// Limit is the limit that terminated the program, if any.
	Limit Limit
	// Died explains why the interpreter exited early, if it did.
	Died string
	// Unsaved describes the changes to the program's [Files] that were not saved, as in
	// "/files/a: it is not a regular file".
	Unsaved []string
	// Discarded names what the program made but did not save in its [Files]: the files in its working directory, such
	// as "chart.svg", and the pictures that it only drew or showed. They may be scratch work, so they are no failure.
	Discarded []string
	// TaskFailed means that one of the program's concurrent tasks raised an exception or stopped waiting for a call. The
	// program may then not know the outcomes of all its calls, even if it finished normally.
	TaskFailed bool
}

// OK reports whether the program finished normally.
func (r Result) OK() bool { return r.Traceback == "" && r.Limit == "" && r.Died == "" }

// Limits holds the resource limits of one program. Zero fields select the defaults.
type Limits struct {
	// Wall limits elapsed time, including tool calls. The default is 2 minutes.
	Wall time.Duration
	// CPU limits CPU time. The default is 30 seconds.
	CPU time.Duration
	// Memory limits each process's address space and the total memory of all processes, in bytes.
	// The default is 512 MiB. With a virtual environment, the address space may be 512 MiB larger.
	Memory int64
	// Disk limits the in-memory workspace, in bytes, and separately what a program adds to its [Files]. The default is
	// 64 MiB.
	Disk int64
	// Output limits the total bytes of stdout, stderr, value and traceback. The default is 1 MiB.
	Output int64
	// Processes limits the number of processes and threads. The default is 32.
	Processes int
	// Files limits open files per process. The default is 256. The workspace may contain 64 times
	// as many.
	Files int
	// Calls limits the number of tool calls. The default is 1000.
	Calls int
	// Arguments limits the total bytes of all tool calls. The default is 16 MiB.
	Arguments int64
	// Results limits the total bytes of all tool results, which the host keeps in memory. The
	// default is 256 MiB.
	Results int64
}

// WithDefaults returns l with zero fields set to their defaults.
func (l Limits) WithDefaults() Limits {
	l.Wall = cmp.Or(l.Wall, 2*time.Minute)
	l.CPU = cmp.Or(l.CPU, 30*time.Second)
	l.Memory = cmp.Or(l.Memory, 512<<20)
	l.Disk = cmp.Or(l.Disk, 64<<20)
	l.Output = cmp.Or(l.Output, 1<<20)
	l.Processes = cmp.Or(l.Processes, 32)
	l.Files = cmp.Or(l.Files, 256)
	l.Calls = cmp.Or(l.Calls, 1000)
	l.Arguments = cmp.Or(l.Arguments, 16<<20)
	l.Results = cmp.Or(l.Results, 256<<20)
	return l
}

// Interpreter is the Python source that runs a program inside the sandbox. It communicates
// with [ConverseWithFiles] over file descriptor 3.
var Interpreter = programSource + waitsSource + packagesSource + valuesSource + discardedSource + mainSource

var (
	//go:embed program.py
	programSource string
	//go:embed waits.py
	waitsSource string
	//go:embed packages.py
	packagesSource string
	//go:embed values.py
	valuesSource string
	//go:embed discarded.py
	discardedSource string
	//go:embed main.py
	mainSource string
)
