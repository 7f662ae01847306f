package config

import (
	"time"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Serving holds the limits of runtime serve. A zero field selects the default.
type Serving struct {
	// Runs limits the Runs that the process executes concurrently. Further Runs wait in the store. The default is 4,000.
	Runs int `yaml:"runs"`
	// RunsPerTenant limits how many of those Runs belong to one tenant. The default is half.
	RunsPerTenant int `yaml:"runs_per_tenant"`
	// Connections limits the open MCP connections. The default is 10,000.
	Connections int `yaml:"connections"`
	// ConnectionsPerTenant limits how many of those connections belong to one tenant. The default is 90%, rounded down.
	ConnectionsPerTenant int `yaml:"connections_per_tenant"`
	// Processes limits the stdio processes of all tenants together. The default is 512, or twice the highest
	// max_processes in use if that is more.
	Processes int `yaml:"processes"`
	// MemoryBytes limits the results, model requests, uploads and histories that the process holds.
	// Each tenant may use half. The default is a quarter of Go's memory limit, or else of the cgroup's, or else 1 GiB.
	MemoryBytes int64 `yaml:"memory_bytes"`
	// ScheduleExpiry is how long a schedule lasts without renewal if its token cannot be checked later, as with OIDC.
	// The default is 720h.
	ScheduleExpiry time.Duration `yaml:"schedule_expiry"`
	// Drain is how long shutdown waits for work in flight, from 1s to 1h. The default is 30s.
	Drain time.Duration `yaml:"drain"`
}

const (
	defaultDrain   = 30 * time.Second
	minMemoryBytes = 1 << 20
	maxDrain       = time.Hour
)

func (s Serving) validate(found *strictyaml.Problems) {
	for field, value := range map[string]int{
		"runs":                   s.Runs,
		"runs_per_tenant":        s.RunsPerTenant,
		"connections":            s.Connections,
		"connections_per_tenant": s.ConnectionsPerTenant,
		"processes":              s.Processes,
	} {
		if value < 0 || value > maxCount {
			found.Add("$.serve."+field, "serve.%s must be from 1 to %d", field, maxCount)
		}
	}
	if s.MemoryBytes != 0 && s.MemoryBytes < minMemoryBytes {
		found.Add("$.serve.memory_bytes", "serve.memory_bytes must be at least 1MiB; write a unit, as in 256MiB")
	}
	if s.ScheduleExpiry != 0 && s.ScheduleExpiry < time.Second {
		found.Add("$.serve.schedule_expiry", "serve.schedule_expiry must be at least 1s")
	}
	if s.Drain < time.Second || s.Drain > maxDrain {
		found.Add("$.serve.drain", "serve.drain must be from 1s to 1h")
	}
}
