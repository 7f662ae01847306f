// Package memories implements /memory, the files that an agent keeps between conversations, on a
// [journal.MemoryStore].
//
// Every write is a compare-and-swap. For example, if two Runs edit version A of a file, the store accepts the first
// edit, and the second Run reads the new version and repeats its edit.
package memories

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/stable"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// MinCountedBytes is the least that a file counts toward its tenant's quota, so that empty files are limited too.
const MinCountedBytes = 1 << 10

// NewFile returns a file with its Version and Size.
func NewFile(key journal.MemoryKey, content []byte, labels []journal.Label, runID string, at time.Time) journal.MemoryFile {
	hash := sha256.New()
	hash.Write(stable.Format("%q", slices.Sorted(slices.Values(LabelNames(labels)))))
	hash.Write(content)
	return journal.MemoryFile{
		MemoryKey: key,
		Version:   hex.EncodeToString(hash.Sum(nil)[:16]),
		Size:      int64(len(content)),
		Labels:    labels,
		RunID:     runID,
		UpdatedAt: at.UTC(),
		Content:   content,
	}
}

// LabelNames returns the names of labels. The result is never nil.
func LabelNames(labels []journal.Label) []string {
	names := make([]string, len(labels))
	for i, label := range labels {
		names[i] = label.Name
	}
	return names
}

// Changes returns the changes that a store must commit with records.
func Changes(records []journal.Record) (changes []journal.MemoryChange) {
	for _, record := range records {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok && finished.Memory != nil {
			changes = append(changes, *finished.Memory)
		}
	}
	return changes
}

// Compare orders keys as [journal.MemoryStore.MemoryFiles] does.
func Compare(a, b journal.MemoryKey) int {
	return cmp.Or(strings.Compare(a.Scope.Tenant, b.Scope.Tenant), strings.Compare(a.Scope.Principal, b.Scope.Principal),
		strings.Compare(a.Name, b.Name), strings.Compare(a.Path, b.Path))
}

// Versions holds the current versions of the files that a commit changes. A missing file has the version "".
type Versions map[journal.MemoryKey]string

// Accept applies the changes of one append in order. If one conflicts, it applies none and fails with
// [*journal.MemoryConflict].
func (v Versions) Accept(changes []journal.MemoryChange) error {
	if len(changes) == 0 {
		return nil
	}
	next := Versions{}
	for _, change := range changes {
		current, changed := next[change.MemoryKey]
		if !changed {
			current = v[change.MemoryKey]
		}
		if current != change.Replaces {
			return &journal.MemoryConflict{Key: change.MemoryKey}
		}
		next[change.MemoryKey] = change.Version
	}
	maps.Copy(v, next)
	return nil
}

// DropContent gives the changes in records the form in which a store returns them, without content or Scope.
func DropContent(records []journal.Record) {
	for i, record := range records {
		if finished, ok := record.Entry.(journal.ToolCallFinished); ok && finished.Memory != nil {
			change := *finished.Memory
			change.Scope = messages.Scope{}
			change.Content = nil
			finished.Memory = &change
			records[i].Entry = finished
		}
	}
}
