package httpapi

import (
	"encoding/base64"
	"encoding/json"
	"maps"
	"strings"

	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/engine/admission"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	// maxInputBody limits a request body that may contain base64 attachments, in bytes.
	maxInputBody = 32 << 20
	// maxAttachmentName limits an attachment's name and media type, in bytes.
	maxAttachmentName = 255
	maxAttachments    = 100
	maxHistory        = 1000
)

// userInput is a user's message with its options. Every route that sends one embeds it, so a new option needs only a
// field here, a line in [userInput.request], and a property of UserInput in openapi.yaml.
type userInput struct {
	responseMode

	Input        string    `json:"input"`
	Attachments  uploads   `json:"attachments"`
	Metadata     labels    `json:"metadata"`
	Instructions *string   `json:"instructions"`
	TimeZone     string    `json:"time_zone"`
	History      history   `json:"history"`
	Tools        functions `json:"tools"`

	// replaced supplies the options that the body omits, if the message replaces another.
	replaced agentrun.Replaced
}

// metadata returns the message's metadata, or that of the replaced message if the body omits it. A chat, such as the console,
// adds [agentrun.ChatLabel] to every message, so a body with only that label inherits too.
func (u userInput) metadata() map[string]string {
	if u.Metadata == nil {
		return u.replaced.Metadata
	}
	_, isFromChat := u.Metadata[agentrun.ChatLabel]
	if !isFromChat || len(u.Metadata) > 1 {
		return u.Metadata
	}
	merged := maps.Clone(u.Metadata)
	maps.Copy(merged, u.replaced.Metadata)
	return merged
}

// request validates the message, and converts it to the [admission.Request] that starts a Run of the target's Version.
func (u userInput) request(r request, target target) (admission.Request, error) {
	imported, err := u.checkContext(target.version)
	if err != nil {
		return admission.Request{}, err
	}
	if u.Instructions == nil {
		u.Instructions = &u.replaced.Instructions
	}
	metadata, err := target.label(u.metadata())
	if err != nil {
		return admission.Request{}, err
	}
	attachments, err := u.validate()
	return admission.Request{
		Input:        u.Input,
		Attachments:  attachments,
		Metadata:     metadata,
		Instructions: *u.Instructions,
		Imported:     imported,
		ClientTools:  u.Tools.clientTools(),
		TimeZone:     u.TimeZone,
		Key:          r.Header.Get("Idempotency-Key"),
		Draft:        target.draft,
		Repeats:      target.repeats,
	}, err
}

type labels map[string]string

// UnmarshalJSON decodes an object of strings. If a value is not a string, the error names its key.
func (l *labels) UnmarshalJSON(data []byte) error {
	if len(data) > maxBody {
		return invalid("metadata is too large")
	}
	var values map[string]any
	if json.Unmarshal(data, &values) != nil {
		return invalid("metadata must be an object of strings")
	}
	*l = labels{}
	for key, value := range values {
		text, ok := value.(string)
		if !ok {
			return invalid("metadata.%.80s must be a string", key)
		}
		(*l)[key] = text
	}
	return nil
}

type upload struct {
	MediaType string `json:"media_type"`
	Data      string `json:"data"`
	Name      string `json:"name"`
}

type uploads []upload

// UnmarshalJSON decodes the array of attachments, and fails if it has more than maxAttachments.
func (u *uploads) UnmarshalJSON(data []byte) (err error) {
	*u, err = decodeList[upload](data, "attachments", maxAttachments)
	return err
}

// validate checks the message and returns its decoded attachments.
func (u userInput) validate() ([]model.Part, error) {
	switch {
	case strings.TrimSpace(u.Input) == "":
		return nil, invalid("input is missing: set it to the user's message")
	case len(u.Input) > maxBody:
		return nil, tooLarge("input", maxBody)
	}
	var parts []model.Part
	total := 0
	for i, file := range u.Attachments {
		if max(len(file.Name), len(file.MediaType)) > maxAttachmentName {
			return nil, invalid("attachments[%d]: name and media_type are limited to %d bytes", i, maxAttachmentName)
		}
		data, err := base64.RawStdEncoding.DecodeString(strings.TrimRight(file.Data, "=\r\n"))
		if err != nil {
			return nil, invalid("attachments[%d].data must be standard base64 without a data: prefix: %v", i, err)
		}
		total += len(data)
		if total > content.MaxUploadBytes {
			return nil, tooLarge("the attachment data", content.MaxUploadBytes)
		}
		part, err := content.Upload(file.Name, file.MediaType, data)
		if err != nil {
			return nil, invalid("attachments[%d]: %v", i, err)
		}
		parts = append(parts, part)
	}
	return parts, nil
}

type importedMessage struct {
	Role model.Role `json:"role"`
	Text string     `json:"text"`
}

type history []importedMessage

// UnmarshalJSON decodes the array of earlier messages, and fails if it has more than maxHistory.
func (h *history) UnmarshalJSON(data []byte) (err error) {
	*h, err = decodeList[importedMessage](data, "history", maxHistory)
	return err
}

// checkContext returns u.History as model messages. It fails if u has instructions or a history and the Spec does not
// accept them, or if a message's role is neither user nor assistant.
func (u userInput) checkContext(version spec.Version) ([]model.Message, error) {
	switch {
	case u.Instructions != nil && *u.Instructions != "" && !version.Spec().AcceptInstructions:
		return nil, invalid("the Spec %s does not accept instructions; omit them, or set accept_instructions: true in the Spec", version.Name())
	case len(u.History) > 0 && !version.Spec().AcceptHistory:
		return nil, invalid("the Spec %s does not accept history; omit it, or set accept_history: true in the Spec", version.Name())
	}
	var imported []model.Message
	for i, message := range u.History {
		if message.Role != model.RoleUser && message.Role != model.RoleAssistant {
			return nil, invalid("history[%d].role must be user or assistant", i)
		}
		imported = append(imported, model.Message{Role: message.Role, Text: message.Text})
	}
	return imported, nil
}
