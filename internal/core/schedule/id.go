package schedule

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base32"
	"encoding/json"
	"fmt"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/core/requestkey"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// A scheduled Run's ID is "run_", the random part of its schedule's ID, and either "t" with its Unix time or "m" with
// random text or a key's hash. Every process therefore derives the same ID for a time, and the journal accepts only one
// such Run. The ID is as long as other derived IDs, so its deletion leaves a marker. Those are hexadecimal, and have no
// "t" or "m".
const (
	idPrefix, runPrefix = "sch_", "run_"
	idLength            = 20
	suffixLength        = 11
)

// NewID returns the ID of a new schedule.
func NewID() string { return idPrefix + strings.ToLower(rand.Text()[:idLength]) }

// KeyedID returns the ID of the schedule that an owner creates with an idempotency key.
func KeyedID(owner messages.Scope, key string) string {
	return idPrefix + hash(requestkey.IDSource(owner, key))[:idLength]
}

// LossyID returns the ID that releases up to 0.10.0 used instead of [KeyedID]. It differs only for a key that is not UTF-8,
// and several such keys share it.
func LossyID(owner messages.Scope, key string) string {
	return idPrefix + hash(requestkey.LossyIDSource(owner, key))[:idLength]
}

// Digest identifies the settings of a request.
func Digest(settings journal.ScheduleSettings) string { return hash(settings) }

func hash(value any) string {
	encoded, _ := json.Marshal(value) // only a time after the year 9999 fails, and no schedule is created with one
	sum := sha256.Sum256(encoded)
	return strings.ToLower(base32.StdEncoding.EncodeToString(sum[:20]))
}

func timedRunID(id string, at time.Time) string {
	return fmt.Sprintf("%s%st%0*d", runPrefix, strings.TrimPrefix(id, idPrefix), suffixLength, at.Unix())
}

// NewManualRunID returns the ID of a Run that a schedule's owner requests.
func NewManualRunID(id string) string {
	return runPrefix + strings.TrimPrefix(id, idPrefix) + "m" + strings.ToLower(rand.Text()[:suffixLength])
}

// KeyedManualRunID is like [NewManualRunID] for a request with an idempotency key.
func KeyedManualRunID(id, key string) string {
	return runPrefix + strings.TrimPrefix(id, idPrefix) + "m" + hash([]byte(key))[:suffixLength]
}

// OfRun returns the ID of the schedule that started a Run, or "".
func OfRun(runID string) string {
	rest, _ := strings.CutPrefix(runID, runPrefix)
	if len(rest) != idLength+1+suffixLength || strings.Contains(rest, "-") {
		return ""
	}
	if kind := rest[idLength]; kind != 't' && kind != 'm' {
		return ""
	}
	return idPrefix + rest[:idLength]
}

// IsTimed reports whether a schedule started a Run at one of its times, and not at its owner's request.
func IsTimed(runID string) bool {
	return OfRun(runID) != "" && strings.TrimPrefix(runID, runPrefix)[idLength] == 't'
}
