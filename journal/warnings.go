package journal

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/model"
)

const (
	// maxWarnings limits a Run's warnings. Beyond it, a warning is kept only if it is the first with its code.
	maxWarnings     = 200
	maxUnknownCalls = 100
)

// UnknownCall identifies a call with [OutcomeUnknown] of a tool that is not read-only. It may have taken effect.
type UnknownCall struct {
	// RunID is the Run that made the call, which may be that of a sub-agent.
	RunID  string `json:"run_id"`
	CallID string `json:"call_id"`
	Name   string `json:"name"`
}

// FailedAttempt describes a model that failed before another one responded. It lacks the error's text, which may
// quote an API key.
type FailedAttempt struct {
	// Endpoint is absent for the default endpoint.
	Endpoint string       `json:"endpoint,omitempty"`
	Model    string       `json:"model"`
	Kind     failure.Kind `json:"kind"`
	// Status is the HTTP status of the error; absent if there was no response.
	Status int `json:"status,omitempty"`
}

// WarningCodes is a list of the codes of warnings, separated by spaces, for a struct that must be comparable. Its JSON form is
// an array.
type WarningCodes string

// MarshalJSON returns the codes as an array.
func (c WarningCodes) MarshalJSON() ([]byte, error) { return json.Marshal(strings.Fields(string(c))) }

// UnmarshalJSON decodes an array of codes.
func (c *WarningCodes) UnmarshalJSON(data []byte) error {
	var codes []string
	err := json.Unmarshal(data, &codes)
	*c = WarningCodes(strings.Join(codes, " "))
	return err
}

// WarningsOf returns the warnings that an entry carries. Those of a [ChildFinished] entry, or of a [Suspended] entry with
// an Origin, arose in a sub-agent's Run. A Run records each warning once, in the first entry to which it applies.
func WarningsOf(entry Entry) []model.Warning {
	switch entry := entry.(type) {
	case RunStarted:
		return entry.WarningDetails
	case TurnStarted:
		return entry.WarningDetails
	case ModelCallFinished:
		return warning.Merge(entry.Warnings, entry.WarningDetails)
	case ToolCallFinished:
		return warning.Merge(entry.Warnings, entry.WarningDetails)
	case ContextCompacted:
		return decodeWarnings(entry.WarningDetails)
	case ModelCallDiscarded:
		return decodeWarnings(entry.WarningDetails)
	case ChildFinished:
		return entry.WarningDetails
	case Suspended:
		return entry.WarningDetails
	}
	return nil
}

// WithWarnings returns entry with further warnings. It returns an entry of a type that carries none unchanged.
func WithWarnings[E Entry](entry E, warnings ...model.Warning) E {
	if len(warnings) == 0 {
		return entry
	}
	return replaceWarnings(entry, slices.Concat(WarningsOf(entry), warnings)).(E)
}

func replaceWarnings(entry Entry, warnings []model.Warning) Entry {
	switch entry := entry.(type) {
	case RunStarted:
		entry.WarningDetails = warnings
		return entry
	case TurnStarted:
		entry.WarningDetails = warnings
		return entry
	case ModelCallFinished:
		entry.Warnings = warning.Texts(warnings)
		entry.WarningDetails = warnings
		return entry
	case ToolCallFinished:
		entry.Warnings = warning.Texts(warnings)
		entry.WarningDetails = warnings
		return entry
	case ContextCompacted:
		entry.WarningDetails = encodeWarnings(warnings)
		return entry
	case ModelCallDiscarded:
		entry.WarningDetails = encodeWarnings(warnings)
		return entry
	case ChildFinished:
		entry.WarningDetails = warnings
		return entry
	case Suspended:
		entry.WarningDetails = warnings
		return entry
	}
	return entry
}

// encodeWarnings returns the form in which a comparable entry holds its warnings.
func encodeWarnings(warnings []model.Warning) JSON {
	if len(warnings) == 0 {
		return ""
	}
	encoded, _ := json.Marshal(warnings) // strings always encode
	return JSON(encoded)
}

func decodeWarnings(encoded JSON) []model.Warning {
	if encoded == "" {
		return nil
	}
	var warnings []model.Warning
	_ = json.Unmarshal([]byte(encoded), &warnings) // a damaged list must not make the Run unreadable
	return warnings
}

// PrepareWarnings changes entries, which the Run is about to record, in place. It adds the warnings that their other fields
// prove, such as that of an unknown write, and removes those that the Run or an earlier entry already has. Each recorded
// warning is then new to its Run, so the search index and the metrics need only the record.
//
// If admit is not nil, it is called with each new warning that arises in this Run, and may reject it.
func (s *State) PrepareWarnings(entries []Entry, admit func(model.Warning) bool) {
	var earlier []model.Warning
	for i, entry := range entries {
		warnings := s.warningsIn(entry)
		if len(warnings) == 0 {
			continue
		}
		wait, _ := entry.(Suspended)
		isInherited := entry.Type() == TypeChildFinished || wait.Origin != Origin{}
		var kept []model.Warning
		for _, candidate := range warnings {
			isNew := (s.acceptsWarning(candidate) || s.hasOnlyInherited(candidate)) && !warning.Contains(earlier, candidate)
			if isNew && (admit == nil || isInherited || admit(candidate)) {
				kept = append(kept, candidate)
				earlier = append(earlier, candidate)
			}
		}
		entries[i] = replaceWarnings(entry, kept)
	}
}

// warningsIn returns the warnings that an entry carries, and those that its other fields prove. Earlier releases did not
// record the latter.
func (s *State) warningsIn(entry Entry) []model.Warning {
	warnings := slices.Clip(WarningsOf(entry))
	switch entry := entry.(type) {
	case RunStarted:
		for _, call := range entry.UnknownCalls {
			warnings = append(warnings, unknownWriteWarning(call.Name))
		}
	case TurnStarted:
		if s.Started != nil && s.Started.Client != "" {
			break // a gateway call fails if it needs the server
		}
		for _, server := range entry.Servers {
			if !server.Reachable && server.Needs == "" {
				warnings = append(warnings, warning.ServerUnavailable.New(server.Name,
					"a turn ran without the server %s, which is unavailable: %s", server.Name, server.Reason))
			}
		}
	case ModelCallFinished:
		for _, tool := range entry.OmittedTools {
			warnings = append(warnings, warning.ToolOmitted.New(tool.Name, "the model was not offered the tool %s: %s", tool.Name, tool.Reason))
		}
	case ToolCallFinished:
		if s.isUnknownWrite(entry) {
			warnings = append(warnings, unknownWriteWarning(entry.Name))
		}
	}
	return warnings
}

func unknownWriteWarning(tool string) model.Warning {
	return warning.WriteUnknown.New(tool, "a call of %s was sent and its outcome is unknown; check whether it took effect", tool)
}

// isUnknownWrite reports whether an outcome leaves it open if the call changed something. The outcome may or may not have been
// applied yet.
func (s *State) isUnknownWrite(finished ToolCallFinished) bool {
	if finished.Outcome != OutcomeUnknown {
		return false
	}
	known := s.Call(finished.CallID)
	if known == nil {
		return false
	}
	call := *known
	call.Finished = &finished
	_, isWrite := call.Write()
	return isWrite
}

// hasOnlyInherited reports whether a warning is about a tool's unknown write, and the Run has only inherited such writes
// of that tool from the Run that it retries. The metrics do not count an inherited warning. So if the Run loses a write
// of its own, it must record the warning again.
func (s *State) hasOnlyInherited(candidate model.Warning) bool {
	if s.Started == nil || warning.Code(candidate.Code) != warning.WriteUnknown {
		return false
	}
	ofTool := func(call UnknownCall) bool { return call.Name == candidate.Subject }
	own := s.UnknownCalls[min(len(s.Started.UnknownCalls), len(s.UnknownCalls)):]
	return slices.ContainsFunc(s.Started.UnknownCalls, ofTool) && !slices.ContainsFunc(own, ofTool)
}

func (s *State) acceptsWarning(candidate model.Warning) bool {
	if len(s.WarningDetails) < maxWarnings {
		return !warning.Contains(s.WarningDetails, candidate)
	}
	return !slices.ContainsFunc(s.WarningDetails, func(known model.Warning) bool { return known.Code == candidate.Code })
}

// collectLosses adds the warnings of an entry that has just been applied.
func (s *State) collectLosses(entry Entry) {
	for _, candidate := range s.warningsIn(entry) {
		if s.acceptsWarning(candidate) {
			s.WarningDetails = append(s.WarningDetails, candidate)
			s.Warnings = append(s.Warnings, candidate.Text)
		}
	}
}
