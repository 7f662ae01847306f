package agui

import (
	"math"
	"strings"

	"github.com/psych-systems/psych-go/httpapi/internal/chat"
)

// History renders stored messages as the protocol's Message values.
var History = chat.Format{
	Message: func(m chat.Message) any {
		if len(m.Files) == 0 {
			return chat.Object{"id": m.ID, "role": m.Role, "content": m.Text}
		}
		var parts []chat.Object
		if m.Text != "" {
			parts = append(parts, chat.Object{"type": "text", "text": m.Text})
		}
		for _, file := range m.Files {
			kind := "document"
			source := chat.Object{"type": "url", "value": file.URL, "mimeType": file.MediaType}
			if strings.HasPrefix(file.MediaType, "image/") {
				kind = "image"
			}
			if data := restore(file).Base64; data != "" {
				source["type"] = "data"
				source["value"] = data
			}
			rendered := chat.Object{"type": kind, "source": source}
			if file.Name != "" {
				rendered["metadata"] = chat.Object{"filename": file.Name}
			}
			parts = append(parts, rendered)
		}
		return chat.Object{"id": m.ID, "role": m.Role, "content": parts}
	},
	Response: func() (chat.Encoder, func() []any) {
		e := &historyEncoder{encoder: newEncoder(input{}, &chat.Events{})}
		e.transcript.limit = math.MaxInt
		return e, e.messages
	},
	Restore: restore,
	Interrupts: func(waits []chat.Wait) []chat.Object {
		interrupts, _ := outcome(chat.End{Waits: waits})["interrupts"].([]chat.Object)
		return append([]chat.Object{}, interrupts...)
	},
}

// historyEncoder collects the messages of a stored Run.
type historyEncoder struct {
	*encoder
	incomplete bool
}

// markedMessage is a message with metadata.
type markedMessage struct {
	message
	Metadata chat.Object `json:"metadata"`
}

func (e *historyEncoder) End(end chat.End) {
	e.incomplete = end.Incomplete
	e.encoder.End(end)
}

// messages returns the Run's messages. If the last one was cut off, its metadata says so.
func (e *historyEncoder) messages() []any {
	messages := e.transcript.messages()
	if !e.incomplete {
		return messages
	}
	if last, ok := messages[len(messages)-1].(message); ok {
		messages[len(messages)-1] = markedMessage{last, chat.Object{"psych": chat.Object{"incomplete": true}}}
	}
	return messages
}

func restore(file chat.File) chat.File {
	if _, data, inline := strings.Cut(file.URL, ";base64,"); inline {
		return chat.File{Base64: data}
	}
	return file
}
