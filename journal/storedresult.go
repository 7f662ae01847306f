package journal

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// storedResult is the stored form of a [ToolCallFinished]. A large result is stored abridged. The omitted
// content is in up to two documents, whose digests are Full.Digest and Rest.
type storedResult struct {
	ToolCallFinished

	// Rest is the digest of the whole entry without its Result.
	Rest string `json:"rest,omitempty"`
}

// storeResult returns the record body for a tool result. It appends the documents that the body references to
// *documents.
func storeResult(entry ToolCallFinished, documents *[]Document) ([]byte, error) {
	if entry.Abridged {
		return nil, fmt.Errorf("the result of call %s is abridged and cannot be stored", entry.CallID)
	}
	entry.Parts = storeParts(entry.Parts, documents)
	storeChanges(entry.Files, documents)
	short, hasRest := abridgeResult(entry)
	if !short.Abridged {
		return encodeResult(entry)
	}
	stored := storedResult{ToolCallFinished: short}
	if short.Full != nil {
		*documents = append(*documents, fullText(*short.Full, entry.Result))
	}
	if hasRest {
		entry.Result = ""
		rest, err := encodeResult(entry)
		if err != nil {
			return nil, err
		}
		stored.Rest = resultDigest(rest)
		*documents = append(*documents, Document{Digest: stored.Rest, Body: rest})
	}
	return json.Marshal(stored)
}

// encodeResult copies Raw into the body verbatim, and omits the fields that derive from it.
// json.Marshal would reformat it, which dominates the cost of a large result.
func encodeResult(entry ToolCallFinished) ([]byte, error) {
	raw := entry.Raw
	if len(raw) == 0 {
		return json.Marshal(entry)
	}
	if !rawjson.Valid(raw) {
		return nil, fmt.Errorf("the raw result of call %s is not valid JSON", entry.CallID)
	}
	entry.Raw = nil
	entry.Result = ""
	entry.Structured = nil
	body, err := json.Marshal(entry)
	if err != nil {
		return nil, err
	}
	return slices.Concat(body[:len(body)-1], []byte(`,"raw":`), raw, []byte("}")), nil
}

// result decodes a tool result as d.Detail requires.
func (d *Decoder) result(body []byte) (Entry, error) {
	if d.Detail == DetailOutline {
		return outlineOf(body)
	}
	var stored storedResult
	if err := json.Unmarshal(body, &stored); err != nil {
		return nil, err
	}
	entry := stored.ToolCallFinished
	err := error(nil)
	switch {
	case d.Detail != DetailAbridged:
		entry, err = d.wholeResult(stored)
	case !entry.Abridged:
		whole := entry.Result
		if entry, _ = abridgeResult(entry); entry.Full != nil {
			err = d.noteStoreErr(d.Keep(fullText(*entry.Full, whole)))
		}
	}
	if err == nil {
		err = d.loadContents(entry.Files)
	}
	if err != nil {
		return nil, err
	}
	return entry.Rendered(), d.loadParts(entry.Parts)
}

func (d *Decoder) wholeResult(stored storedResult) (ToolCallFinished, error) {
	entry := stored.ToolCallFinished
	if stored.Rest != "" {
		rest, err := d.read(stored.Rest)
		if err != nil {
			return entry, err
		}
		entry = ToolCallFinished{}
		if err := json.Unmarshal(rest, &entry); err != nil || len(entry.Raw) > 0 {
			return entry, err
		}
	}
	entry.Result = stored.Result
	entry.Abridged = false
	entry.Full = nil
	if stored.Full == nil {
		return entry, nil
	}
	text, err := d.read(stored.Full.Digest)
	entry.Result = string(text)
	return entry, err
}

// outlineOf decodes only the IDs, name, outcome, files, labels, skill and warnings of a tool result. These precede
// the result's content in every format, so body may be truncated.
func outlineOf(body []byte) (Entry, error) {
	outline := ToolCallFinished{Abridged: true}
	fields := map[string]*string{
		"call_id":        &outline.CallID,
		"parent_call_id": &outline.ParentCallID,
		"name":           &outline.Name,
		"outcome":        (*string)(&outline.Outcome),
	}
	err := rawjson.EachMember(body, func(name, value []byte) {
		if field := fields[string(name)]; field != nil {
			*field, _ = rawjson.String(value)
		} else if string(name) == "files" {
			_ = json.Unmarshal(value, &outline.Files) // a whole read reports corruption
		} else if string(name) == "labels" {
			_ = json.Unmarshal(value, &outline.Labels)
		} else if string(name) == "warnings" {
			_ = json.Unmarshal(value, &outline.Warnings)
		} else if string(name) == "warning_details" {
			_ = json.Unmarshal(value, &outline.WarningDetails)
		} else if string(name) == "skill" {
			_ = json.Unmarshal(value, &outline.Skill)
		} else if outline.Outcome == OutcomeRefused && string(name) == "rule" {
			outline.Rule, _ = rawjson.String(value)
		} else if outline.Outcome == OutcomeRefused && string(name) == "error" {
			_ = json.Unmarshal(value, &outline.Error) // an outline may omit it
		}
	})
	if outline.Outcome == "" {
		return nil, errors.Join(errors.New("it has no outcome"), err)
	}
	return outline, nil
}
