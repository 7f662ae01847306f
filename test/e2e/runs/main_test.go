// Package runs_test tests the life of a Run: scheduling, recovery, approvals, programs, sub-agents and injected faults.
package runs_test
