package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"strings"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/app/deployment"
	"github.com/psych-systems/psych-go/internal/app/terminal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
)

// inputLimit bounds a Run's input, in bytes.
const inputLimit = 1 << 20

func (p *program) runCommand() *cobra.Command {
	var place place
	var input string
	var attach []string
	var asJSON bool
	cmd := &cobra.Command{
		Use:   "run [SPEC] --input TEXT",
		Short: "Run an agent once",
		Long: `Run an agent once. The final response goes to standard output, as validated JSON if
the Spec has an output_schema. Progress goes to standard error. With --json, each
record goes to standard output instead, one per line.

SPEC and --config default to the files of runtime init: agent.yaml and runtime.yaml in
the current directory. Without SPEC, the input defaults to standard input.

The model's endpoint comes from the configuration:

  model: {api: openai, base_url: https://api.openai.com/v1, credential: model-key}
  secrets: {file: secrets.yaml}`,
		Example: `  runtime run support.yaml --input "Where is order 1043?" --config runtime.yaml --scope acme
  runtime run support.yaml --input "What is damaged?" --attach parcel.jpg --config runtime.yaml
  runtime run support.yaml --input - --json < question.txt | tail -1`,
		Args:              specOrDefault,
		ValidArgsFunction: documents,
		RunE: func(cmd *cobra.Command, args []string) (err error) {
			switch {
			case cmd.Flags().Changed("input"):
			case len(args) == 0:
				if input, err = p.askInput(cmd.Context()); err != nil {
					return err
				}
			default:
				return wrong("--input is missing: give the text, or - to read it from standard input", nil)
			}
			place.config = configOrDefault(place.config)
			file := place.selectSpec(args)
			return p.run(cmd.Context(), place, file, input, attach, asJSON)
		},
	}
	cmd.Flags().StringVar(&input, "input", "", "the `TEXT` for the agent; - reads standard input")
	cmd.Flags().StringArrayVar(&attach, "attach", nil, "attach an image or other `FILE` to the input; may be repeated")
	cmd.Flags().BoolVar(&asJSON, "json", false, "print each record as JSON")
	_ = cmd.RegisterFlagCompletionFunc("input", cobra.NoFileCompletions)
	place.flags(cmd)
	p.consentFlag(cmd)
	return cmd
}

func (p *program) run(ctx context.Context, place place, file, input string, attach []string, asJSON bool) error {
	scope, err := messages.ParseScope(place.scope)
	if err != nil {
		return err
	}
	version, err := deployment.ReadSpec(file)
	if err != nil {
		return err
	}
	if input, err = p.inputOf(ctx, input); err != nil {
		return err
	}
	attachments, err := readAttachments(attach)
	if err != nil {
		return err
	}
	rt, err := p.startWorker(ctx, place.config, (*deployment.Deployment).Records)
	if err != nil {
		return err
	}
	defer rt.Shutdown()
	return p.drive(asJSON, place.config, func(options ...psych.StartOption) (*psych.Run, error) {
		return rt.Start(ctx, scope, version, input, append(options, psych.Attach(attachments...))...)
	})
}

// drive follows a Run that begin begins, to its end or its rest.
func (p *program) drive(asJSON bool, config string, begin func(options ...psych.StartOption) (*psych.Run, error)) error {
	doing := &terminal.Activity{}
	progress := func(r psych.Progress) { doing.Progress(r.CallID, r.Progress, r.Total, r.Message) }
	started, err := begin(psych.OnText(doing.Say), psych.OnTextReset(doing.Reset), psych.OnProgress(progress))
	if err != nil {
		return err
	}
	if err := p.follow(started, doing, asJSON); err != nil {
		return err
	}
	result, err := started.Wait(context.Background())
	switch {
	case err != nil:
		return &failed{err}
	case result.State == psych.StateSuspended:
		return &suspended{waitingSentence(started.ID(), result, config)}
	case asJSON:
		return nil
	default:
		return p.answer(cmp.Or(string(result.Output), result.Text))
	}
}

// waitingSentence says what a Run waits for and what to type.
func waitingSentence(id string, result psych.Result, config string) string {
	where := with(config)
	for _, wait := range result.Waits {
		switch wait.Reason {
		case journal.ReasonAuthorization:
			return fmt.Sprintf("the run %s waits for an authorization of the server %q: %s; continue with: runtime runs resume %s%s",
				id, wait.Server, wait.Because, id, where)
		case journal.ReasonInput:
			return fmt.Sprintf("the run %s waits for input to %s (%s); see the request with: runtime runs show %s%s; answer with: runtime runs answer %s --call %s --seen %d --by NAME --json ANSWER%s",
				id, wait.CallID, wait.Name, id, where, id, wait.CallID, result.Seq, where)
		}
	}
	var calls []string
	for _, wait := range result.Waits {
		calls = append(calls, fmt.Sprintf("%s (%s)", wait.CallID, wait.Name))
	}
	return fmt.Sprintf("the run %s waits for an approval of %s; decide with: runtime runs approve %s --call %s --seen %d --by NAME%s",
		id, strings.Join(calls, ", "), id, result.Waits[0].CallID, result.Seq, where)
}

// with is the flag that a command to be typed has for a configuration; nothing for none.
func with(config string) string {
	if config == "" {
		return ""
	}
	return " --config " + config
}

// follow tells a Run's records until its last.
func (p *program) follow(started *psych.Run, doing *terminal.Activity, asJSON bool) error {
	story := terminal.NewTranscript(terminal.ColorFor(p.errs), p.width())
	if p.live != nil && !asJSON {
		p.live.Follow(doing.Describe)
		defer p.live.Leave()
	}
	for record := range started.Records() {
		if asJSON {
			if err := p.printJSON(record); err != nil {
				started.Cancel()
				return err
			}
			continue
		}
		doing.Record(record, time.Now())
		p.tell(story, record)
	}
	return nil
}

func (p *program) tell(story *terminal.Transcript, record journal.Record) {
	if lines := story.Lines(record); len(lines) > 0 {
		_, _ = io.WriteString(p.err, strings.Join(lines, "\n")+"\n")
	}
}

// answer writes a Run's answer: byte for byte, except on a terminal, which the
// model is not to steer.
func (p *program) answer(text string) error {
	if terminal.IsTerminal(p.out) {
		text = terminal.PrintableLines(text)
	}
	if _, err := fmt.Fprintln(p.out, text); err != nil {
		return &failed{fmt.Errorf("cannot write to standard output")}
	}
	return nil
}

// inputOf is the input itself, or for "-" what standard input holds.
func (p *program) inputOf(ctx context.Context, input string) (string, error) {
	if input == "-" {
		read, err := p.readInput(ctx, io.ReadAll)
		if err != nil {
			return "", err
		}
		input = read
	}
	switch {
	case len(input) > inputLimit:
		return "", wrong(fmt.Sprintf("the input is larger than %d bytes", inputLimit), nil)
	case !utf8.ValidString(input):
		return "", wrong("the input is not UTF-8 text", nil)
	case strings.TrimSpace(input) == "":
		return "", wrong("the input is empty", nil)
	default:
		return input, nil
	}
}

// readInput reads standard input with consume. An interrupt ends the wait; the
// read itself then ends with the process.
func (p *program) readInput(ctx context.Context, consume func(io.Reader) ([]byte, error)) (string, error) {
	type read struct {
		data []byte
		err  error
	}
	done := make(chan read, 1)
	go func() {
		data, err := consume(io.LimitReader(p.in, inputLimit+1))
		done <- read{data, err}
	}()
	select {
	case got := <-done:
		if got.err != nil {
			return "", wrong("standard input could not be read", got.err)
		}
		return strings.TrimSuffix(string(got.data), "\n"), nil
	case <-ctx.Done():
		return "", &failed{fmt.Errorf("the run was interrupted before it started")}
	}
}
