package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/turn/rebuild"
	"github.com/psych-systems/psych-go/model"
)

func (p *program) requestCommand() *cobra.Command {
	var turn int
	var changes bool
	cmd := &cobra.Command{
		Use:   "request ID",
		Short: "Show what the model received in one turn",
		Long: `Show the instructions, tools and messages that the model received in one turn of a Run,
and what changed since the previous turn. The request is rebuilt from the journal.`,
		Example: `  runtime runs request run_4kq… --turn 1
  runtime runs request run_4kq… --turn 3 --changes`,
		Args: exactlyOne("ID"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if !cmd.Flags().Changed("turn") {
				turn = rebuild.Last
			} else if turn < 1 {
				return usageError("--turn counts from 1", nil)
			}
			return p.withRun(cmd.Context(), args[0], func(runs psych.Runs, id string) error {
				request, err := rebuild.Request(cmd.Context(), runs.Store(), id, turn)
				switch {
				case err != nil:
					return err
				case p.asJSON:
					return p.printJSON(request)
				default:
					_, err = io.WriteString(p.out, formatRequest(request, changes, terminal.ColorFor(p.out)))
					return err
				}
			})
		},
	}
	cmd.Flags().IntVar(&turn, "turn", 0, "show turn `N`, counted from 1; the default is the latest")
	cmd.Flags().BoolVar(&changes, "changes", false, "show only what changed since the previous turn")
	cmd.Flags().BoolVar(&p.asJSON, "json", false, "print the request as one JSON object")
	cmd.MarkFlagsMutuallyExclusive("changes", "json")
	return p.configurable(cmd)
}

// requestText formats a request as sections. Recorded text is indented, so that it cannot pass for a heading.
type requestText struct {
	strings.Builder
	color terminal.Color
}

func (t *requestText) heading(format string, args ...any) {
	t.WriteString("\n" + t.color.Head(visible.Line(fmt.Sprintf(format, args...))) + "\n")
}

func (t *requestText) body(text string) {
	for line := range strings.Lines(visible.Lines(text)) {
		t.WriteString("  " + strings.TrimSuffix(line, "\n") + "\n")
	}
}

func formatRequest(request *rebuild.Turn, onlyChanges bool, color terminal.Color) string {
	t := &requestText{color: color}
	t.WriteString(visible.Line(fmt.Sprintf("Turn %d of %d: model %s at endpoint %s", request.Turn, request.Turns, request.Model, request.Endpoint)) + "\n")
	if settings, _ := json.Marshal(request.Settings); string(settings) != "{}" {
		t.body(string(settings))
	}
	if !request.Responded {
		t.body("The model has not responded to this request.")
	}
	t.body(strings.Join(request.Missing, "\n"))
	change := request.Change
	from := 0
	if change != nil {
		t.heading("Changes since turn %d", request.Turn-1)
		t.body(describeChange(request))
	}
	showsAll := !onlyChanges || change == nil
	if showsAll || change.PreviousInstructions != nil {
		t.heading("Instructions")
		t.body(request.Instructions)
	}
	changed := map[string]bool{}
	if !showsAll {
		from = change.KeptMessages
		for _, name := range append(change.AddedTools, change.ChangedTools...) {
			changed[name] = true
		}
	}
	for _, tool := range request.Tools {
		if showsAll || changed[tool.Name] {
			t.heading("Tool %s", tool.Name)
			t.body(tool.Description)
			t.body(string(tool.InputSchema))
		}
	}
	for _, tool := range request.OmittedTools {
		t.heading("Omitted tool %s", tool.Name)
		t.body(tool.Reason)
	}
	for i := from; i < len(request.Messages); i++ {
		t.message(i+1, request.Messages[i])
	}
	return t.String()
}

func (t *requestText) message(number int, message model.Message) {
	switch {
	case message.Failed:
		t.heading("Message %d: failed result of %s", number, message.CallID)
	case message.Role == model.RoleTool:
		t.heading("Message %d: result of %s", number, message.CallID)
	default:
		t.heading("Message %d: %s", number, message.Role)
	}
	t.body(message.Text)
	for _, call := range message.ToolCalls {
		t.body(fmt.Sprintf("%s: %s %s", call.ID, call.Name, call.Arguments))
	}
}

func describeChange(request *rebuild.Turn) string {
	change := request.Change
	lines := []string{fmt.Sprintf("messages: %d kept, %d removed, %d added",
		change.KeptMessages, change.RemovedMessages, len(request.Messages)-change.KeptMessages)}
	if change.PreviousModel != "" {
		lines = append(lines, "previous model: "+change.PreviousModel)
	}
	if change.PreviousInstructions != nil {
		lines = append(lines, "the instructions changed")
	}
	for i, names := range [][]string{change.AddedTools, change.RemovedTools, change.ChangedTools} {
		if len(names) > 0 {
			lines = append(lines, []string{"added", "removed", "changed"}[i]+" tools: "+strings.Join(names, ", "))
		}
	}
	return strings.Join(lines, "\n")
}
