package journal

import (
	"encoding/json"
	"errors"
	"slices"

	"github.com/psych-systems/psych-go/model"
)

// linkedMessage is the document of one message. A history is a chain of them, so a follow-up adds
// only its new messages and does not depend on the Runs that it continues.
type linkedMessage struct {
	// Previous is the digest of the preceding message; absent for the first.
	Previous string `json:"previous,omitempty"`
	model.Message
}

// storedHistory is how a record refers to a history.
type storedHistory struct {
	// LastMessage is the digest of the history's last [linkedMessage].
	LastMessage string `json:"last_message,omitempty"`
	// Excerpts is true if the history has excerpts of tool results. A format 2 reader would mistake them for
	// whole results.
	Excerpts bool `json:"excerpts,omitempty"`
	// FileList is the digest of the list of the conversation's files.
	FileList string `json:"file_list,omitempty"`
	// ToolDigests names the tool definitions that the conversation last used. They only preserve a prompt cache, so the
	// record does not keep them from being deleted with their Run.
	ToolDigests []string `json:"tool_definitions,omitempty"`
}

// store appends a document for each message of the history to *documents, and stores the digest of the last one
// in s.
func (s *storedHistory) store(history []model.Message, documents *[]Document) error {
	for _, message := range history {
		var references []string
		if short := abridgeMessage(message); short.Full != nil {
			if message.Full == nil {
				*documents = append(*documents, fullText(*short.Full, message.Text))
			}
			message.Text = short.Text
			message.Full = short.Full
			message.Parts = binaryParts(message.Parts)
			references = append(references, short.Full.Digest)
			s.Excerpts = true
		}
		message.Parts = storeParts(message.Parts, documents)
		for _, part := range message.Parts {
			if part.Digest != "" {
				references = append(references, part.Digest)
			}
		}
		if s.LastMessage != "" {
			references = append(references, s.LastMessage)
		}
		body, err := json.Marshal(linkedMessage{s.LastMessage, message})
		if err != nil {
			return err
		}
		document := documentOf(body)
		document.References = references
		*documents = append(*documents, document)
		s.LastMessage = document.Digest
	}
	return nil
}

// loadMessage expands or abridges a stored message as d.Detail requires.
//
// An abridged history refers to content of the earlier Run that it continues. If that Run was deleted just as
// the follow-up started, the content is missing, and the message keeps its excerpt or placeholder.
func (d *Decoder) loadMessage(message *model.Message) error {
	for i := range message.Parts {
		if err := d.loadPart(&message.Parts[i]); err != nil && !isMissing(err) {
			return err
		}
	}
	switch {
	case d.Detail == DetailAbridged && message.Full == nil:
		whole := message.Text
		*message = abridgeMessage(*message)
		if message.Full != nil {
			return d.noteStoreErr(d.Keep(fullText(*message.Full, whole)))
		}
	case d.Detail == DetailWhole && message.Full != nil:
		text, err := d.read(message.Full.Digest)
		if err == nil {
			message.Text = string(text)
		} else if !isMissing(err) {
			return err
		}
		message.Full = nil
		if len(message.Parts) > 0 {
			message.Parts = slices.Insert(message.Parts, 0, model.Part{Type: model.PartText, Text: message.Text})
		}
	}
	return nil
}

// linkedHistory reads the chain that ends with the given digest.
func (d *Decoder) linkedHistory(digest string) ([]model.Message, error) {
	var history []model.Message
	for seen := map[string]bool{}; digest != ""; {
		if seen[digest] {
			return nil, errors.New("its history contains a cycle")
		}
		seen[digest] = true
		body, err := d.read(digest)
		if err != nil {
			return nil, err
		}
		var linked linkedMessage
		if err := json.Unmarshal(body, &linked); err != nil {
			return nil, err
		}
		if err := d.loadMessage(&linked.Message); err != nil {
			return nil, err
		}
		history = append(history, linked.Message)
		digest = linked.Previous
	}
	slices.Reverse(history)
	return history, nil
}

// storedMessage is a message in a format 1 history, which is one document.
type storedMessage struct {
	model.Message

	// Long is the digest of a text that is stored as a separate document.
	Long string `json:"long,omitempty"`
}

// history reads a format 1 history.
func (d *Decoder) history(digest string) ([]model.Message, error) {
	body, err := d.read(digest)
	if err != nil {
		return nil, err
	}
	var kept []storedMessage
	if err := json.Unmarshal(body, &kept); err != nil {
		return nil, err
	}
	history := make([]model.Message, len(kept))
	for i, message := range kept {
		history[i] = message.Message
		if message.Long != "" {
			text, err := d.read(message.Long)
			if err != nil {
				return nil, err
			}
			history[i].Text = string(text)
		}
		if err := d.loadMessage(&history[i]); err != nil {
			return nil, err
		}
	}
	return history, nil
}
