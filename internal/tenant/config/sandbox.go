package config

import (
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Sandbox configures the execution of the model's programs. A zero field selects the default.
type Sandbox struct {
	// Bwrap is the path of bubblewrap, and Python that of an interpreter under /usr.
	Bwrap  string `yaml:"bwrap"`
	Python string `yaml:"python"`
	// Venv is the path of an optional virtual environment of that interpreter, whose packages programs can import.
	Venv string `yaml:"venv"`
	// Cgroup is an optional cgroup v2 directory that is delegated to the process.
	Cgroup string `yaml:"cgroup"`
	// Programs limits the number of concurrent programs.
	Programs int `yaml:"programs"`
	// Wall and CPU limit a program's elapsed and processor time.
	Wall time.Duration `yaml:"wall"`
	CPU  time.Duration `yaml:"cpu"`
	// MemoryBytes, DiskBytes and OutputBytes limit a program's memory, workspace and output.
	MemoryBytes int64 `yaml:"memory_bytes"`
	DiskBytes   int64 `yaml:"disk_bytes"`
	OutputBytes int64 `yaml:"output_bytes"`
	// Processes, Files and Calls limit a program's processes and threads, open files and tool
	// calls.
	Processes int `yaml:"processes"`
	Files     int `yaml:"files"`
	Calls     int `yaml:"calls"`
}

const (
	maxWall         = time.Hour
	minMemory       = 64 << 20
	minDisk         = 1 << 20
	minOutput       = 1 << 10
	maxOutput       = 64 << 20
	maxSandboxBytes = 1 << 40
	minFiles        = 16
	maxCount        = 1_000_000
)

// validate checks the fields that are set.
func (s Sandbox) validate(found *strictyaml.Problems) {
	for field, path := range map[string]string{"bwrap": s.Bwrap, "python": s.Python, "cgroup": s.Cgroup} {
		if path != "" && !strings.HasPrefix(path, "/") {
			found.Add("$.sandbox."+field, "sandbox.%s must be an absolute path", field)
		}
	}
	if s.Python != "" && !strings.HasPrefix(s.Python, "/usr/") {
		found.Add("$.sandbox.python", "sandbox.python must be under /usr, the only host directory in the sandbox")
	}
	for field, limit := range map[string]time.Duration{"wall": s.Wall, "cpu": s.CPU} {
		if limit != 0 && (limit < time.Second || limit > maxWall) {
			found.Add("$.sandbox."+field, "sandbox.%s must be from 1s to 1h", field)
		}
	}
	for _, bound := range []struct {
		field             string
		given, from, upTo int64
	}{
		{"memory_bytes", s.MemoryBytes, minMemory, maxSandboxBytes}, {"disk_bytes", s.DiskBytes, minDisk, maxSandboxBytes},
		{"output_bytes", s.OutputBytes, minOutput, maxOutput},
		{"processes", int64(s.Processes), 1, maxCount}, {"files", int64(s.Files), minFiles, maxCount},
		{"calls", int64(s.Calls), 1, maxCount}, {"programs", int64(s.Programs), 1, maxCount},
	} {
		if bound.given != 0 && (bound.given < bound.from || bound.given > bound.upTo) {
			found.Add("$.sandbox."+bound.field, "sandbox.%s must be from %d to %d", bound.field, bound.from, bound.upTo)
		}
	}
}
