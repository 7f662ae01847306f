// Package chat holds a conversation with an agent on a terminal.
package chat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"strings"
	"time"
	"unicode/utf8"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/app/terminal"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// Help describes what a user can type.
const Help = `/attach FILE  attach an image or file to the next message
/new          start a new conversation
/exit         leave; Ctrl-D also works
Ctrl-C stops a response.`

// cancelTimeout limits the wait for a cancelled Run to finish.
const cancelTimeout = 10 * time.Second

// Session is one conversation. Its runtime needs a durable store, because approvals suspend a Run.
type Session struct {
	Runtime *psych.Runtime
	Scope   psych.Scope
	Version spec.Version
	// By is recorded as the author of decisions.
	By string
	// LastRun is the Run that the next message follows; empty for a new conversation.
	LastRun string
	Prompt  *terminal.Prompt
	Screen  Screen
	// ReadFiles loads attachments.
	ReadFiles func(paths []string) ([]model.Part, error)

	attached []string
}

// Run holds the conversation until the input ends or ctx is done. An interrupt during a response cancels only
// the Run that produces the response. A failed Run ends the session unless the input is interactive.
func (s *Session) Run(ctx context.Context) error {
	for {
		exchange, stop := signal.NotifyContext(ctx, os.Interrupt)
		line, err := s.Prompt.Read(exchange, "> ")
		recoverable := err == nil && s.Prompt.Interactive()
		if err == nil {
			err = s.handle(exchange, strings.TrimSpace(line))
		}
		stop()
		switch {
		case err == nil:
		case err == io.EOF: //nolint:errorlint // a wrapped EOF is a network failure, not the end of the input
			return nil
		case !recoverable || ctx.Err() != nil:
			return err
		case errors.Is(err, context.Canceled):
			s.Screen.note("stopped")
		default:
			s.Screen.note("error: " + err.Error())
		}
	}
}

func (s *Session) handle(ctx context.Context, line string) error {
	switch command, argument, _ := strings.Cut(line, " "); command {
	case "":
	case "/exit", "/quit":
		return io.EOF
	case "/help":
		fmt.Fprintln(s.Screen.Notes, Help)
	case "/new":
		s.LastRun, s.attached = "", nil
		s.Screen.note("started a new conversation")
	case "/attach":
		return s.attach(strings.Trim(argument, ` '"`))
	default:
		return s.send(ctx, line)
	}
	return nil
}

func (s *Session) attach(path string) error {
	if path == "" {
		return errors.New("FILE is missing: /attach FILE")
	}
	if _, err := s.ReadFiles(append(s.attached, path)); err != nil {
		return err
	}
	s.attached = append(s.attached, path)
	s.Screen.note(path + " will be sent with your next message")
	return nil
}

// send starts a Run for one message and waits for it to finish. If the wait fails, it cancels the Run, because
// the next message can only follow a finished Run.
func (s *Session) send(ctx context.Context, input string) error {
	if !utf8.ValidString(input) {
		return errors.New("the message is not UTF-8 text")
	}
	attachments, err := s.ReadFiles(s.attached)
	if s.attached = nil; err != nil {
		return err
	}
	run, err := s.Runtime.Start(ctx, s.Scope, s.Version, input, psych.Following(s.LastRun), psych.Attach(attachments...))
	if err != nil {
		return err
	}
	s.LastRun = run.ID()
	finished, err := s.follow(ctx)
	if err != nil {
		s.abort(ctx)
		return err
	}
	return finished.Error.Err()
}

func (s *Session) follow(ctx context.Context) (journal.RunFinished, error) {
	view := s.Screen.newView()
	defer view.pause()
	for event, err := range s.Runtime.Events(ctx, s.LastRun, 0) {
		if err != nil {
			return journal.RunFinished{}, err
		}
		view.show(event)
		switch entry := event.Record.Entry.(type) {
		case journal.RunFinished:
			return entry, nil
		case journal.Suspended:
			if err := s.decideAll(ctx, view, event.Record.Seq); err != nil {
				return journal.RunFinished{}, err
			}
		}
	}
	return journal.RunFinished{}, ctx.Err()
}

// abort cancels the last Run and waits until it has finished.
func (s *Session) abort(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_ = s.Runtime.Runs().Cancel(ctx, s.LastRun, s.By) // the Run may have finished already
	for _, err := range s.Runtime.Watch(ctx, s.LastRun, 0, journal.DetailOutline) {
		if err != nil {
			s.Screen.note("cannot confirm the cancellation: " + err.Error())
		}
	}
}
