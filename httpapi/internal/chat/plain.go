package chat

import (
	"path"

	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

// Plain renders a conversation for the HTTP API: the text and files of each message, without tool calls.
var Plain = Format{
	Message: func(m Message) any {
		message := plainMessage{ID: m.ID, Role: m.Role, Text: m.Text, Unread: m.Unread}
		for _, file := range m.Files {
			message.Files = append(message.Files, plainFile{Name: file.Name, MediaType: file.MediaType, URL: file.URL})
		}
		return message
	},
	Response: func() (Encoder, func() []any) {
		e := &plainEncoder{}
		return e, e.messages
	},
	Restore:    func(file File) File { return file },
	Interrupts: func([]Wait) []Object { return nil },
}

type plainMessage struct {
	ID         string         `json:"id"`
	Role       model.Role     `json:"role"`
	Text       string         `json:"text"`
	Incomplete bool           `json:"incomplete,omitempty"`
	Unread     bool           `json:"unread,omitempty"`
	Files      []plainFile    `json:"files,omitempty"`
	Output     journal.JSON   `json:"output,omitempty"`
	Error      *journal.Error `json:"error,omitempty"`
}

type plainFile struct {
	Name      string `json:"name"`
	MediaType string `json:"media_type"`
	URL       string `json:"url"`
}

// plainEncoder collects the responses of one stored Run in one message.
type plainEncoder struct{ message plainMessage }

func (e *plainEncoder) Start(run string) {
	e.message = plainMessage{ID: run, Role: model.RoleAssistant}
}

func (*plainEncoder) Detail() journal.Detail { return journal.DetailAbridged }

func (*plainEncoder) Live() bool { return false }

// Text receives each stored response whole.
func (e *plainEncoder) Text(_ ID, text string) { e.message.Text = Join(e.message.Text, text) }

func (*plainEncoder) Reasoning(ID, string) {}

func (*plainEncoder) Retract(ID) bool { return false }

func (*plainEncoder) Call(Call) {}

func (*plainEncoder) Result(Result) {}

func (*plainEncoder) Decided(ID, journal.Resumed) {}

func (e *plainEncoder) End(end End) {
	e.message.Incomplete = end.Incomplete
	e.message.Output = end.Output
	e.message.Error = end.Error
	for _, file := range end.Files {
		e.message.Files = append(e.message.Files, plainFile{Name: path.Base(file.Path), MediaType: file.MediaType, URL: file.URL})
	}
}

// messages returns the Run's message, or none if it has no content.
func (e *plainEncoder) messages() []any {
	m := e.message
	if m.Text == "" && len(m.Files) == 0 && m.Output == "" && m.Error == nil {
		return nil
	}
	return []any{m}
}
