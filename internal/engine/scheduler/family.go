package scheduler

import (
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/actors/run"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
)

// family is what the machine remembers about a parent while one of its sub-agents executes here.
//
// A parent that waits for its children has no actor, slot or owner, so any process may continue it. Normally the last
// child appends a record to wake it, and a scheduler then loads its log again. If all children finish in this process,
// both steps can be skipped: the machine caches the parent's log when its actor stops, and executes it from that log.
//
// The cached log may be stale, for example if the parent was cancelled in the meantime. That is safe, because the
// parent's claim is an append at the log's last sequence number. After a conflict, the actor reads the newer records,
// and stops if another process has claimed the Run.
type family struct {
	// finished holds the IDs of the children that have completed or failed in this process.
	finished []string
	// awaited holds the IDs of the children whose calls have no outcome in the parent's cached log. It is nil if no log
	// is cached.
	awaited []string
	scope   membudget.Scope
}

// releasedParent is a Run whose actor has stopped to wait for children.
type releasedParent struct {
	drive    run.Drive
	bytes    int64
	children []string
}

func newReleasedParent(drive run.Drive) *releasedParent {
	parent := &releasedParent{drive: drive}
	childByCall := map[string]string{}
	for _, record := range drive.Log {
		parent.bytes += runlog.Size(record)
		switch entry := record.Entry.(type) {
		case journal.ToolCallStarted:
			if entry.Child != "" {
				childByCall[entry.CallID] = entry.Child
			}
		case journal.ToolCallFinished:
			delete(childByCall, entry.CallID)
		}
	}
	parent.children = slices.Collect(maps.Values(childByCall))
	return parent
}

func (m *machine) family(parentID string) *family {
	if m.families[parentID] == nil {
		m.families[parentID] = &family{}
	}
	return m.families[parentID]
}

// updateFamilies updates the [family] records after the actor of r has stopped. If r is a parent that now waits for
// children which execute here, it caches r's log. If r is a child that has completed or failed, it notes that in its
// parent's family.
func (m *machine) updateFamilies(r *entry, e stopped) {
	if r.skippedWake != nil && e.err != nil { // the cached log may have been stale, so wake the Run through the store
		m.emit(*r.skippedWake)
	}
	r.skippedWake = nil
	m.discardLog(r.id)
	if e.released != nil && m.executesChildOf(r.id) {
		f := m.family(r.id)
		drive := e.released.drive
		f.awaited = e.released.children
		f.scope = membudget.Scope{Tenant: drive.Scope.Tenant, Principal: drive.Scope.Principal}
		m.parentLogs.Put(f.scope, r.id, drive, e.released.bytes)
	}
	if parent := e.relatives.parent; parent != nil && !runstore.IsUrgent(e.standing.Status) {
		f := m.family(parent.RunID)
		f.finished = append(f.finished, r.id)
	}
}

// continueParent executes a parent from its cached log, and reports whether it did. That requires all children that the
// parent waits for to have finished here, and a free slot. Otherwise the caller must wake the parent through the store.
func (m *machine) continueParent(wake wakeParent) bool {
	id := wake.parent.RunID
	f := m.families[id]
	if f == nil || f.awaited == nil || slices.ContainsFunc(f.awaited, func(child string) bool { return !slices.Contains(f.finished, child) }) {
		return false
	}
	if r := m.runs[id]; r != nil && (r.phase != waiting || r.cancel || r.failures > 0) {
		return false
	}
	drive, cached := m.parentLogs.Get(f.scope, id)
	if !cached || m.handsOver(id) || m.starting[id] > 0 || !m.mayClaimRun(id) || !m.hasCapacity(wake.tenant) {
		return false
	}
	m.discardLog(id)
	r := m.entry(journal.Orphan{RunID: id, Tenant: wake.tenant})
	r.tracked = true
	r.adopted = true
	r.claimAt = m.now
	r.idle = idleness{}
	r.skippedWake = &wake
	m.execute(r, drive)
	return true
}

// discardLog removes a parent's log from the cache.
func (m *machine) discardLog(id string) {
	if f := m.families[id]; f != nil && f.awaited != nil {
		f.awaited = nil
		m.parentLogs.DeleteFunc(f.scope.Tenant, func(_ membudget.Scope, drive run.Drive) bool { return drive.RunID == id })
	}
}

// closeFamily forgets a parent's family once none of its children executes here.
func (m *machine) closeFamily(parentID string) {
	if m.families[parentID] != nil && !m.executesChildOf(parentID) {
		m.discardLog(parentID)
		delete(m.families, parentID)
	}
}
