package relabel

import (
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/narrow"
)

const (
	day = 24 * time.Hour
	// renewAfterDays is the age at which an unchanged history is written again, so that it does not expire.
	renewAfterDays = 30
	// keepDays is how long a relabeled tool keeps its declared class. The server may have corrected a wrong label, and some
	// SDKs label every tool as destructive until its author chooses otherwise. A tenant cannot pin, so it needs this limit.
	keepDays = 30
	// A server causes at most maxDailyReports reports a day, and maxDailyWrites other updates.
	maxDailyReports = 20
	maxDailyWrites  = 100
	// maxTools limits the tools in a history.
	maxTools     = 4000
	maxNameChars = 128
)

// classes is sorted from the least to the most dangerous. Its indexes are stored.
var classes = []narrow.Class{narrow.ReadOnly, narrow.Write, narrow.Destructive}

// history is what a tenant has seen of one server. Its JSON form is stored.
type history struct {
	// Classes holds an index of classes by the digest of a tool's name. It omits read-only tools. It keeps tools
	// that are no longer listed, so that removing a tool and adding it again does not hide a change.
	Classes map[string]int `json:"classes"`
	// Declared is like Classes, but holds the most dangerous class that the server has declared for each tool; see
	// [declaresClass].
	Declared map[string]int `json:"declared,omitempty"`
	// Lowered holds the day since which a tool has been listed as less dangerous than in Declared.
	Lowered map[string]int64 `json:"lowered,omitempty"`
	// Day is the day of the latest update; see [dayOf]. Reports and Writes count the updates of that day.
	Day     int64 `json:"day"`
	Reports int   `json:"reports"`
	Writes  int   `json:"writes"`
}

// outcome is the result of [history.update].
type outcome int

const (
	unchanged outcome = iota
	updated
	// limited means that a daily limit forbids the update. The history must then be discarded.
	limited
)

// update records a list's classes, and describes each tool that has become less dangerous.
func (h *history) update(tools []*messages.Tool, now time.Time) (changes []string, _ outcome) {
	today := dayOf(now)
	dirty := len(h.Classes)+len(h.Declared) > 0 && today-h.Day >= renewAfterDays
	if h.Classes == nil {
		h.Classes = map[string]int{}
	}
	if h.Declared == nil {
		h.Declared = map[string]int{}
	}
	if h.Lowered == nil {
		h.Lowered = map[string]int64{}
	}
	for _, tool := range tools {
		name := digestName(tool)
		rank := rankOf(tool)
		if h.trackLowering(name, rank, today) {
			dirty = true
		}
		fits := h.Declared[name] > 0 || len(h.Declared) < maxTools
		if rank > h.Declared[name] && fits && declaresClass(tool) {
			h.Declared[name] = rank
			dirty = true
		}
		before := min(h.Classes[name], len(classes)-1)
		if rank < 0 || rank == before || (before == 0 && len(h.Classes) >= maxTools) {
			continue
		}
		if rank < before {
			changes = append(changes, fmt.Sprintf("%+q changed from %s to %s", truncate.Marked(tool.GetName(), maxNameChars), classes[before], classes[rank]))
		}
		h.Classes[name] = rank
		dirty = true
		if rank == 0 {
			delete(h.Classes, name)
		}
	}
	if today > h.Day {
		h.Day = today
		h.Reports = 0
		h.Writes = 0
	}
	counter := &h.Writes
	limit := maxDailyWrites
	if len(changes) > 0 {
		counter = &h.Reports
		limit = maxDailyReports
	}
	switch {
	case !dirty:
		return nil, unchanged
	case *counter >= limit:
		return nil, limited
	}
	*counter++
	return changes, updated
}

// trackLowering starts, cancels or ends the period in which a tool keeps its declared class. It reports whether it has
// changed the history.
func (h *history) trackLowering(name string, rank int, today int64) bool {
	_, wasLower := h.Lowered[name]
	isLower := rank >= 0 && rank < h.Declared[name]
	switch {
	case isLower && !wasLower:
		h.Lowered[name] = today
	case !isLower && wasLower:
		delete(h.Lowered, name)
	case h.hasExpired(name, today):
		delete(h.Lowered, name)
		delete(h.Declared, name)
	default:
		return false
	}
	return true
}

// hasExpired reports whether a tool has kept its declared class for keepDays whole days.
func (h *history) hasExpired(name string, today int64) bool {
	since, isLower := h.Lowered[name]
	return isLower && today-since > keepDays
}

// stricterClasses returns the declared class of each tool that is now listed as less dangerous, by the tool's name.
func (h *history) stricterClasses(tools []*messages.Tool, today int64) map[string]narrow.Class {
	stricter := map[string]narrow.Class{}
	for _, tool := range tools {
		name := digestName(tool)
		declared := min(h.Declared[name], len(classes)-1)
		if rank := rankOf(tool); rank >= 0 && rank < declared && !h.hasExpired(name, today) {
			stricter[tool.GetName()] = classes[declared]
		}
	}
	return stricter
}

// declaresClass reports whether a tool's annotations state whether it writes. Without such a hint, a tool is a write only
// by default. Many servers add hints in a later release, and their reads must then stop needing approval.
func declaresClass(tool *messages.Tool) bool {
	annotations := rawjson.Member(tool.GetOtherMembers(), "annotations")
	return !rawjson.Absent(rawjson.Member(annotations, "readOnlyHint")) || !rawjson.Absent(rawjson.Member(annotations, "destructiveHint"))
}

// dayOf returns the number of days from 1970 to a time.
func dayOf(now time.Time) int64 { return now.Unix() / int64(day/time.Second) }

func digestName(tool *messages.Tool) string {
	sum := sha256.Sum256([]byte(tool.GetName()))
	return base64.RawURLEncoding.EncodeToString(sum[:9])
}

// rankOf returns the index of a tool's class in classes, or -1.
func rankOf(tool *messages.Tool) int { return slices.Index(classes, narrow.Class(tool.GetClass())) }
