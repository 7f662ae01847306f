package admission

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// These limit the instructions, imported messages and client tools that a caller supplies for one Run.
const (
	maxInstructionBytes = 64 << 10
	maxImportedMessages = 1000
	maxImportedBytes    = 4 << 20
	maxClientTools      = 64
	maxClientToolBytes  = 128 << 10
)

// clientToolName matches the name of a tool that a client offers. The model sees it with the prefix "client__", and
// model APIs allow 64 characters, which leaves 56.
var clientToolName = regexp.MustCompile(`^[A-Za-z0-9_-]{1,56}$`)

func invalid(format string, args ...any) error {
	return failure.New(failure.KindInvalidArguments, fmt.Sprintf(format, args...), nil)
}

// validateContext checks and normalizes the time zone, instructions, imported messages and client tools.
func (r *Request) validateContext() error {
	if _, err := timezone.Load(r.TimeZone); err != nil {
		return invalid("%v", err)
	}
	switch {
	case len(r.Instructions) > maxInstructionBytes:
		return invalid("the instructions of one Run may have at most %d bytes", maxInstructionBytes)
	case len(r.Imported) > 0 && (r.Follows != "" || r.isRetry()):
		return invalid("only the first Run of a conversation can import messages")
	case !r.usesModel() && (r.Instructions != "" || len(r.Imported)+len(r.ClientTools) > 0):
		return invalid("a client's tool call has no model, so it accepts no instructions, messages or tools")
	}
	if err := r.validateImported(); err != nil {
		return err
	}
	return r.validateClientTools()
}

// CheckClientContext checks and normalizes the instructions and tools that a caller sends to a Run in progress.
func CheckClientContext(version spec.Version, added journal.ClientContext) (journal.ClientContext, error) {
	r := Request{Version: version, Instructions: added.Instructions, ClientTools: added.Tools}
	err := r.validateContext()
	return journal.ClientContext{Instructions: r.Instructions, Tools: r.ClientTools}, err
}

// validateImported checks the earlier messages that a caller imports, and keeps only the role and text of those that
// are not blank. It rejects tool calls and results, because a caller could forge them, such as a result that confirms a
// payment.
func (r *Request) validateImported() error {
	var plain []model.Message
	size := 0
	for i, message := range r.Imported {
		if (message.Role != model.RoleUser && message.Role != model.RoleAssistant) || len(message.ToolCalls)+len(message.Parts) > 0 {
			return invalid("imported message %d must be plain text with the role user or assistant", i+1)
		}
		size += len(message.Text)
		if strings.TrimSpace(message.Text) != "" {
			plain = append(plain, model.Message{Role: message.Role, Text: message.Text})
		}
	}
	if len(r.Imported) > maxImportedMessages || size > maxImportedBytes {
		return invalid("a Run may import at most %d messages with %d MiB of text", maxImportedMessages, maxImportedBytes>>20)
	}
	r.Imported = plain
	return nil
}

func (r *Request) validateClientTools() error {
	if len(r.ClientTools) == 0 {
		return nil
	}
	if !r.Version.Spec().ClientTools {
		return invalid("Spec %q does not accept tools from a client; set client_tools: true", r.Version.Name())
	}
	if len(r.ClientTools) > maxClientTools {
		return invalid("a client may offer at most %d tools", maxClientTools)
	}
	tools := slices.Clone(r.ClientTools)
	size := 0
	for i, tool := range tools {
		if len(tool.InputSchema) == 0 || string(tool.InputSchema) == "null" {
			tools[i].InputSchema = json.RawMessage(`{"type":"object","properties":{}}`)
		}
		size += len(tool.Description) + len(tool.InputSchema)
		switch {
		case !clientToolName.MatchString(tool.Name):
			return invalid("the name of client tool %d must have 1 to 56 letters, digits, hyphens or underscores", i+1)
		case slices.ContainsFunc(tools[:i], func(other journal.ClientTool) bool { return other.Name == tool.Name }):
			return invalid("the client offers the tool %s twice", tool.Name)
		case size > maxClientToolBytes:
			return invalid("the definitions of a client's tools may have at most %d KiB in total", maxClientToolBytes>>10)
		case !json.Valid(tools[i].InputSchema) || rawjson.FirstByte(tools[i].InputSchema) != '{':
			return invalid("the input schema of client tool %s must be a JSON object", tool.Name)
		}
	}
	r.ClientTools = tools
	return nil
}

// Unimported counts the images and files, and the tool results, that the import of a chat's earlier messages leaves out.
type Unimported struct {
	Files, Results int
	// MissedFiles counts the files of earlier messages that an existing conversation has never received.
	MissedFiles int
}

func (u Unimported) warnings() []model.Warning {
	if u.MissedFiles > 0 {
		return []model.Warning{warning.ImportIncomplete.New("history",
			"the conversation never received some of the chat's earlier messages, so the model does not see their images and files (%d)", u.MissedFiles)}
	}
	var lost []string
	if u.Files > 0 {
		lost = append(lost, fmt.Sprintf("images and files (%d)", u.Files))
	}
	if u.Results > 0 {
		lost = append(lost, fmt.Sprintf("tool results (%d)", u.Results))
	}
	if lost == nil {
		return nil
	}
	return []model.Warning{warning.ImportIncomplete.New("history",
		"the chat's earlier messages were imported without their %s, so the model does not see those", strings.Join(lost, " and "))}
}
