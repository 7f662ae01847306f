package journal

import (
	"fmt"
	"time"
)

// Dependency is something that a Run needs and can wait for.
type Dependency string

// The dependencies.
const (
	DependencyModel      Dependency = "model"
	DependencyMCPServer  Dependency = "mcp_server"
	DependencySecrets    Dependency = "secrets"
	DependencyTokenStore Dependency = "token_store"
	// DependencyAuditFeed is the audit feed, which must have the line of a write before that write is sent.
	DependencyAuditFeed Dependency = "audit_feed"
	// DependencyLease is the lease of the process that executes the Run.
	DependencyLease Dependency = "lease"
	// DependencyTask is an MCP task that has not finished.
	DependencyTask Dependency = "task"
	// DependencyAgent is a sub-agent that has not finished.
	DependencyAgent Dependency = "agent"
	// DependencyConversation is an earlier Run of the conversation that has not finished.
	DependencyConversation Dependency = "conversation"
	// DependencyMemory is the tenant's share of a process's memory.
	DependencyMemory Dependency = "memory"
)

// RetryScheduled records that a Run waits for an unavailable dependency. The Run's status
// stays running and its deadline keeps counting. [RunContinued] ends the wait.
type RetryScheduled struct {
	Dependency Dependency `json:"dependency"`
	// Name is the model endpoint or the server alias concerned.
	Name string `json:"name,omitempty"`
	// Because is the error of the last attempt.
	Because string `json:"because"`
	// Diagnosed reports whether test requests or simpler requests have just been tried in vain. It is nil unless a model
	// request failed, and in Runs of older versions.
	Diagnosed *bool `json:"diagnosed,omitempty"`
	// RateLimited reports that the model or the MCP server is available, and the Run waits for its rate limit. If a model
	// request waits in the queue for that limit, Owner is set, and the Run continues at its turn, before or after RetryAt.
	RateLimited bool `json:"rate_limited,omitempty"`
	// Attempt counts the waits since the Run last made progress, from 1.
	Attempt int `json:"attempt"`
	// RetryAt is when the Run continues. It is never after the Run's deadline.
	RetryAt time.Time `json:"retry_at"`
	// Owner is the process that keeps the Run in memory during a short wait. If it is
	// absent, the Run was released and any process may claim it at RetryAt.
	Owner string `json:"owner,omitempty"`
	// Unsent lists the started calls that are known not to have reached their tool.
	Unsent []string `json:"unsent,omitempty"`
}

// Type is [TypeRetryScheduled].
func (RetryScheduled) Type() Type { return TypeRetryScheduled }

func (s *State) scheduleRetry(at time.Time, entry RetryScheduled) string {
	for _, id := range entry.Unsent {
		if call := s.Call(id); call == nil || call.Started == nil || call.Finished != nil {
			return fmt.Sprintf("call %s is not in progress", id)
		}
	}
	for _, id := range entry.Unsent {
		s.Call(id).Unsent = true
	}
	// A Run that has crashed before creating a child may then wait for a tool list or for another owner, and would take the
	// missing child for a deleted one. So only a wait for the calls themselves shows that the children exist.
	if entry.Dependency == DependencyAgent || entry.Dependency == DependencyTask {
		markChildrenStored(s.Calls)
	}
	// Suspended records for calls that need a decision may directly precede this entry. In that case the Run
	// is not suspended after all.
	if !s.restingSince.IsZero() {
		s.Rested += at.Sub(s.restingSince)
	}
	s.Retry = &entry
	s.Owner = entry.Owner
	s.Resting = false
	s.restingSince = time.Time{}
	return ""
}
