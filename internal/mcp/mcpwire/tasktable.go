package mcpwire

import (
	"crypto/sha256"
	"slices"
	"sync"
)

const (
	// maxKnownTasks limits how many tasks a session remembers. maxAnsweredKeys limits how many answered input requests
	// it remembers for each task.
	maxKnownTasks   = 1024
	maxAnsweredKeys = 64
)

// shortID is a hash of a task ID or of the key of an input request. A server chooses these and can make them long, so
// the table stores the hash to keep its size limited.
type shortID [16]byte

func shorten(id string) shortID {
	sum := sha256.Sum256([]byte(id))
	return shortID(sum[:])
}

// taskTable holds what a session has learned about its unfinished tasks. Losing an entry is harmless: the
// default poll interval applies, and the server ignores a repeated answer. The zero value is ready, and it is
// safe for concurrent use.
type taskTable struct {
	mu    sync.Mutex
	tasks map[shortID]*knownTask
	// uses counts the lookups in the table. Each lookup stores the count in the task's lastUse, by which evict finds
	// the least recently used task.
	uses uint64
}

type knownTask struct {
	intervalMS int64
	// answered lists the keys of the input requests whose answers the server has acknowledged, oldest first.
	answered []shortID
	lastUse  uint64
}

// entry returns the entry of a task, and adds it if necessary. The caller must hold t.mu.
func (t *taskTable) entry(id string) *knownTask {
	key := shorten(id)
	task := t.tasks[key]
	if task == nil {
		if t.tasks == nil {
			t.tasks = map[shortID]*knownTask{}
		}
		if len(t.tasks) == maxKnownTasks {
			t.evict()
		}
		task = &knownTask{}
		t.tasks[key] = task
	}
	t.uses++
	task.lastUse = t.uses
	return task
}

// evict removes the least recently used task, which its caller has probably abandoned.
func (t *taskTable) evict() {
	var oldest shortID
	lastUse := t.uses
	for key, task := range t.tasks {
		if task.lastUse <= lastUse {
			oldest = key
			lastUse = task.lastUse
		}
	}
	delete(t.tasks, oldest)
}

// interval stores reportedMS as the poll interval of the task id, unless reportedMS is 0. It returns the stored
// interval in milliseconds, or 0 if the server has never specified one.
func (t *taskTable) interval(id string, reportedMS int64) int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	task := t.entry(id)
	if reportedMS > 0 {
		task.intervalMS = reportedMS
	}
	return task.intervalMS
}

func (t *taskTable) isAnswered(id, key string) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return slices.Contains(t.entry(id).answered, shorten(key))
}

func (t *taskTable) markAnswered(id, key string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	task := t.entry(id)
	if len(task.answered) == maxAnsweredKeys {
		task.answered = slices.Delete(task.answered, 0, 1)
	}
	task.answered = append(task.answered, shorten(key))
}

func (t *taskTable) forget(id string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.tasks, shorten(id))
}
