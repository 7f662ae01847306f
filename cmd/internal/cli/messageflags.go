package cli

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/base/timezone"
	"github.com/psych-systems/psych-go/model"
)

// messageFlags holds the options of a message. Every command that sends one has all of them.
type messageFlags struct {
	attach, metadata                              []string
	instructions, history, key, follows, timeZone string
}

func (m *messageFlags) flags(cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&m.attach, "attach", nil, "attach an image or other `FILE` to the input; may be repeated")
	flags.StringVar(&m.follows, "continue", "", "continue the conversation after the Run with this `ID`")
	flags.StringVar(&m.instructions, "instructions", "", "add `TEXT` to the Spec's instructions")
	flags.StringArrayVar(&m.metadata, "metadata", nil, "label the Run with `KEY=VALUE`; may be repeated")
	flags.StringVar(&m.history, "history", "", "start with the messages in a JSON `FILE`, such as [{\"role\":\"user\",\"text\":\"Hi\"}]")
	flags.StringVar(&m.key, "idempotency-key", "", "return the same Run if the message is sent again with this `KEY`")
	flags.StringVar(&m.timeZone, "time-zone", "", "give the time in the IANA `ZONE`, such as Europe/Berlin, instead of the Spec's")
	cmd.MarkFlagsMutuallyExclusive("continue", "history")
}

// options returns the options for only the first message, and those for every message. The caller handles m.follows.
func (m *messageFlags) options() (first, every []psych.StartOption, err error) {
	if _, err := timezone.Load(m.timeZone); err != nil {
		return nil, nil, usageError("--time-zone: "+err.Error(), err)
	}
	labels := map[string]string{}
	for _, pair := range m.metadata {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, nil, usageError(fmt.Sprintf("--metadata needs KEY=VALUE, not %q", pair), nil)
		}
		labels[key] = value
	}
	attachments, err := readAttachments(m.attach)
	if err != nil {
		return nil, nil, err
	}
	imported, err := readHistory(m.history)
	if err != nil {
		return nil, nil, usageError(fmt.Sprintf("cannot import %s: %v", m.history, err), err)
	}
	first = []psych.StartOption{psych.Attach(attachments...), psych.Import(imported...), psych.Key(m.key)}
	return first, []psych.StartOption{psych.Instructions(m.instructions), psych.Metadata(labels), psych.TimeZone(m.timeZone)}, nil
}

// readHistory returns the messages in a file, or none for an empty path.
func readHistory(path string) (messages []model.Message, err error) {
	if path == "" {
		return nil, nil
	}
	file, err := os.Open(filepath.Clean(path))
	if err != nil {
		return nil, err
	}
	defer func() { _ = file.Close() }()
	decoder := json.NewDecoder(file)
	decoder.DisallowUnknownFields() // "content" instead of "text" would import nothing
	err = decoder.Decode(&messages)
	return messages, err
}
