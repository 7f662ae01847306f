// Package chat holds a conversation with an agent on a terminal.
package chat

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// Help describes what a user can type.
const Help = `/attach FILE     attach an image or file to the next message
/steer TEXT      show TEXT to the working agent before its next write; the default
/queue TEXT      send TEXT when the agent has finished
/interrupt TEXT  stop the working agent, and send the queued messages with TEXT
/resend          send the messages that the agent has not read again
/new             start a new conversation
/exit            leave when the agent has finished; Ctrl-D also works
Ctrl-C stops a response and drops the queued messages.`

// cancelTimeout limits the wait for a cancelled Run to finish. The Run may first wait for a write that it has sent.
const cancelTimeout = 2 * toolcall.WriteGrace

// Session is one conversation. Its runtime needs a durable store, because approvals suspend a Run.
type Session struct {
	Runtime *psych.Runtime
	// Runs are those of Runtime.
	Runs    agentrun.Runs
	Scope   psych.Scope
	Version spec.Version
	// By is recorded as the author of decisions.
	By string
	// LastRun is the Run that the next message follows; empty for a new conversation.
	LastRun string
	// Options apply to every message, and FirstOptions only to the first.
	Options, FirstOptions []psych.StartOption
	// CanAuthorize and LogIn are as in [Decider].
	CanAuthorize bool
	LogIn        LogIn
	Prompt       *terminal.Prompt
	Screen       Screen
	// ReadFiles loads attachments.
	ReadFiles func(paths []string) ([]model.Part, error)

	attached []string
	// pending holds the unfinished Runs in the order in which they execute.
	pending []message
	// sent holds the messages since the agent was last idle, and unread those that /resend sends.
	sent, unread []sent
	// question is the prompt for a message, and interrupts receives Ctrl-C while no prompt is open.
	question   terminal.Question
	interrupts chan os.Signal
	// steered counts the messages that were added to a pending Run.
	steered int
	// leaving means that the session ends after the pending Runs.
	leaving bool
}

// message is a message that has started or queued a Run.
type message struct {
	runID, text string
	// interrupted means that a later message has aborted the Run.
	queued, interrupted bool
}

// Run holds the conversation until the input ends or ctx is done. On a terminal, the user can type while the agent
// works; other input is read only when it is needed. An interrupt during a response cancels only the pending Runs. A
// failed Run ends the session unless the input is interactive.
func (s *Session) Run(ctx context.Context) error {
	s.question = terminal.Question{Label: "> "}
	s.interrupts = make(chan os.Signal, 1)
	signal.Notify(s.interrupts, os.Interrupt)
	defer signal.Stop(s.interrupts)
	defer s.Prompt.Close()
	defer s.abort(ctx)
	for len(s.pending) > 0 || !s.leaving {
		var err error
		if len(s.pending) > 0 {
			err = s.followNext(ctx)
		} else if line := s.read(ctx, &s.question); line.Err == nil {
			err = s.handle(ctx, line.Text)
		} else if isEnd(line.Err) || (errors.Is(line.Err, terminal.ErrInterrupted) && s.Prompt.Interactive()) {
			return nil
		} else {
			return line.Err
		}
		switch {
		case err == nil:
		case isEnd(err):
			return nil
		case !s.Prompt.Interactive() || ctx.Err() != nil:
			return err
		case errors.Is(err, terminal.ErrInterrupted):
			s.stop(ctx)
		default:
			s.Screen.note("error: " + err.Error())
		}
		if len(s.pending) == 0 {
			s.offerUnread(ctx)
		}
	}
	return nil
}

// isEnd reports whether err is the end of the input.
func isEnd(err error) bool {
	return err == io.EOF //nolint:errorlint // a wrapped EOF is a network failure
}

// read returns the next line, which may answer an earlier question.
func (s *Session) read(ctx context.Context, question *terminal.Question) terminal.Line {
	select {
	case line := <-s.Prompt.Next(question):
		return line
	case <-s.interrupts:
		return terminal.Line{Question: question, Err: terminal.ErrInterrupted}
	case <-ctx.Done():
		return terminal.Line{Question: question, Err: ctx.Err()}
	}
}

// handle executes a command or sends a message.
func (s *Session) handle(ctx context.Context, line string) error {
	isCommand, err := s.command(ctx, line)
	line = strings.TrimSpace(line)
	if isCommand || line == "" {
		return err
	}
	// A script's line is a message, because no user is there to correct it.
	if s.Prompt.Interactive() && commandWord.MatchString(line) {
		return fmt.Errorf("unknown command %s; /help lists the commands, and \"/queue %[1]s\" sends it as a message", line)
	}
	return s.send(ctx, line, steer)
}

// commandWord matches a line that looks like a command, such as "/exti", but not "/etc/hosts" or "/tmp is full".
var commandWord = regexp.MustCompile(`^/(\pL[\pL\d_-]*|\?)$`)

// command executes a line if it is a command.
func (s *Session) command(ctx context.Context, line string) (isCommand bool, err error) {
	command, argument, _ := strings.Cut(strings.TrimSpace(line), " ")
	argument = strings.TrimSpace(argument)
	switch command {
	case "/exit", "/quit":
		s.leave()
	case "/help":
		fmt.Fprintln(s.Screen.Notes, Help)
	case "/new":
		if len(s.pending) > 0 {
			return true, errors.New("the agent is still working; wait for it, or stop it with Ctrl-C")
		}
		s.LastRun = ""
		s.attached = nil
		s.unread = nil
		s.Screen.note("started a new conversation")
	case "/resend":
		err = s.resend(ctx)
	case "/attach":
		err = s.attach(strings.Trim(argument, `'"`))
	case string(queue), string(steer), string(interrupt):
		if argument == "" {
			return true, fmt.Errorf("TEXT is missing: %s TEXT", command)
		}
		err = s.send(ctx, argument, mode(command))
	default:
		return false, nil
	}
	return true, err
}

func (s *Session) leave() {
	s.leaving = true
	if len(s.pending) > 0 {
		s.Screen.note("leaving when the agent has finished; Ctrl-C stops it")
	}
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

// mode is the command that selects how a message reaches a working agent.
type mode string

const (
	queue     mode = "/queue"
	steer     mode = "/steer"
	interrupt mode = "/interrupt"
)

// send delivers a message. If no Run is pending, the mode makes no difference.
func (s *Session) send(ctx context.Context, input string, how mode) error {
	if !utf8.ValidString(input) {
		return errors.New("the message is not UTF-8 text")
	}
	paths := s.attached
	s.attached = nil
	attachments, err := s.ReadFiles(paths)
	if err != nil {
		return err
	}
	options := append(slices.Concat(s.Options, s.FirstOptions), psych.Attach(attachments...))
	if len(s.pending) == 0 {
		run, err := s.Runtime.Start(ctx, s.Scope, s.Version, input, append(options, psych.Following(s.LastRun))...)
		if err == nil {
			s.pending = append(s.pending, message{runID: run.ID()})
			s.sent = append(s.sent, sent{runID: run.ID(), text: input, attached: paths})
			s.unread = nil
			s.FirstOptions = nil
		}
		return err
	}
	confirmation := "queued until the agent has finished"
	switch how {
	case steer:
		options = append(options, psych.Steer())
		confirmation = "queued, because the agent has no turn left"
	case interrupt:
		options = append(options, psych.Interrupt())
		confirmation = "interrupting"
	case queue:
	}
	id, err := s.Runtime.Send(ctx, s.Scope, s.pending[0].runID, s.Version, input, options...)
	if err != nil {
		return err
	}
	s.sent = append(s.sent, sent{runID: id, text: input, attached: paths})
	for i := range s.pending {
		s.pending[i].interrupted = s.pending[i].interrupted || how == interrupt
	}
	if slices.ContainsFunc(s.pending, func(m message) bool { return m.runID == id }) {
		confirmation = "the agent will read this at its next turn"
		s.steered++
	} else {
		s.pending = append(s.pending, message{runID: id, text: input, queued: true})
	}
	s.Screen.note(confirmation)
	return nil
}

// stop cancels the pending Runs.
func (s *Session) stop(ctx context.Context) {
	queued := s.pending[min(1, len(s.pending)):]
	for i, m := range s.sent {
		s.sent[i].dropped = slices.ContainsFunc(queued, func(run message) bool { return run.runID == m.runID })
	}
	s.abort(ctx)
	s.Screen.note("stopped")
}

// abort cancels the pending Runs. It starts with the last one, because a finished Run starts its successor.
func (s *Session) abort(ctx context.Context) {
	for _, m := range slices.Backward(s.pending) {
		s.cancel(ctx, m.runID)
	}
	s.pending = nil
}

// cancel cancels a Run and waits until it has finished.
func (s *Session) cancel(ctx context.Context, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cancelTimeout)
	defer cancel()
	_ = s.Runtime.Runs().Cancel(ctx, id, s.By) // the Run may have finished already
	var writes stoppedWrites
	for event, err := range s.Runtime.Watch(ctx, id, 0, journal.DetailOutline) {
		if err != nil {
			s.Screen.note("cannot confirm the cancellation: " + err.Error())
		} else if note := writes.observe(event.Record.Entry); note != "" {
			s.Screen.note(note)
		}
	}
}
