package chat

import (
	"cmp"
	"context"
	"errors"
	"io"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/journal"
)

// maxEcho limits the text that identifies a queued message when its Run starts.
const maxEcho = 60

// errNotWaiting ends the prompts of a Run that the user has interrupted in the meantime, or whose waits their message has ended.
var errNotWaiting = errors.New("the run no longer waits")

// followNext shows the first pending Run until it has finished. If the user stops or leaves, the Run stays pending for
// the caller to cancel. After another error it is cancelled here, because later messages wait for it.
func (s *Session) followNext(ctx context.Context) error {
	next := s.pending[0]
	s.LastRun = next.runID
	if next.queued && next.interrupted {
		s.Screen.note("sent with the interrupt: " + truncate.Fit(next.text, maxEcho))
	} else if next.queued {
		s.Screen.note("sending: " + truncate.Fit(next.text, maxEcho))
	}
	finished, err := s.follow(ctx)
	if isEnd(err) || errors.Is(err, terminal.ErrInterrupted) {
		return err
	}
	s.pending = s.pending[1:]
	if err != nil {
		s.cancel(ctx, next.runID)
		return err
	}
	if err = finished.Error.Err(); failure.KindOf(err) == failure.KindCancelled && len(s.pending) > 0 {
		if !next.queued || !next.interrupted {
			s.Screen.note("stopped")
		}
		return nil
	}
	return err
}

// follow shows the events of the last Run and handles the user's lines, until the Run has finished.
func (s *Session) follow(ctx context.Context) (journal.RunFinished, error) {
	view := s.Screen.newView()
	defer view.pause()
	updates, stop := s.watch(ctx)
	defer stop()
	for suspended := false; ; {
		var lines <-chan terminal.Line
		if s.Prompt.Interactive() && !s.leaving {
			lines = s.Prompt.Next(&s.question)
		}
		var err error
		select {
		case <-ctx.Done():
			err = ctx.Err()
		case <-s.interrupts:
			err = terminal.ErrInterrupted
		case line := <-lines:
			err = s.interject(ctx, line)
		case update := <-updates:
			if update.err != nil {
				return journal.RunFinished{}, update.err
			}
			view.show(update.Event)
			switch entry := update.Record.Entry.(type) {
			case journal.RunFinished:
				return entry, nil
			case journal.Suspended:
				suspended = true
			case journal.RunContinued:
				suspended = false
			}
			if suspended && update.Record.Entry != nil { // a message may be recorded after the waits
				err = s.decideAll(ctx, view, update.Record.Seq)
			}
		}
		if err != nil {
			return journal.RunFinished{}, err
		}
	}
}

type update struct {
	psych.Event
	err error
}

// watch delivers the events of the last Run until stop is called.
func (s *Session) watch(ctx context.Context) (_ <-chan update, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	updates := make(chan update)
	done := make(chan struct{})
	events := s.Runtime.Events(ctx, s.LastRun, 0)
	go func() {
		defer close(done)
		for event, err := range events {
			select {
			case updates <- update{event, err}:
			case <-ctx.Done():
				return
			}
		}
	}()
	return updates, func() { cancel(); <-done }
}

// interject handles a line that was typed while the agent works. A rejected message does not affect the Run.
func (s *Session) interject(ctx context.Context, line terminal.Line) error {
	if isEnd(line.Err) {
		s.leave()
		return nil
	}
	if line.Err == nil {
		s.report(s.handle(ctx, line.Text))
	}
	return line.Err
}

func (s *Session) report(err error) {
	if err != nil {
		s.Screen.note("error: " + err.Error())
	}
}

// decideAll prompts the user for a decision on each wait, and then resumes the Run. It does nothing if the Run has
// records after seq.
func (s *Session) decideAll(ctx context.Context, view *view, seq int64) error {
	state, err := s.Runs.Summarize(ctx, s.LastRun)
	if err != nil || state.Seq > seq || !state.Resting {
		return err
	}
	view.pause()
	decider := &Decider{
		Recorder:     s.Runs.Recorder(s.By),
		RunID:        s.LastRun,
		Seq:          state.Seq,
		Screen:       s.Screen,
		CanAuthorize: s.CanAuthorize,
		LogIn:        s.logIn,
	}
	decider.Recorder.Caller = state.Started.Scope // whatever name they give, the person in the chat is the Run's user
	ask := func(ctx context.Context, label string) (string, error) { return s.ask(ctx, label, state.Seq) }
	connecting := connectPrompt{read: ask}
	for _, wait := range state.Waits() {
		decider.Ask = ask
		if wait.Deniable {
			decider.Ask = connecting.ask
		}
		view.print(view.transcript.Lines(journal.Record{Entry: wait}))
		err := decider.Decide(ctx, wait)
		if errors.Is(err, errNotWaiting) {
			break
		}
		if err != nil && !errors.Is(err, errWroteMessage) {
			return err
		}
	}
	if connecting.message != "" {
		s.report(s.send(ctx, connecting.message, steer))
	}
	// Busy means that a serving process on the same store has claimed the Run.
	if _, err := s.Runtime.Resume(ctx, s.LastRun); failure.KindOf(err) != failure.KindBusy {
		return err
	}
	return nil
}

// ask reads a decision. Commands still work, and a line that the user had started earlier remains a message. seen is the
// Run's last record when its waits were read.
func (s *Session) ask(ctx context.Context, label string, seen int64) (string, error) {
	question := &terminal.Question{Label: label, Fresh: true}
	for {
		s.Prompt.Next(question)
		if !s.Prompt.Showing(question) {
			s.Screen.note("finish your message with Enter, and then decide")
		}
		line := s.read(ctx, question)
		wasLeaving := s.leaving
		steeredBefore := s.steered
		if line.Err != nil {
			return "", s.undecided(line.Err)
		}
		if line.Question != question {
			s.report(s.handle(ctx, line.Text))
		} else if isCommand, err := s.command(ctx, line.Text); isCommand {
			s.report(err)
		} else {
			return line.Text, nil
		}
		if s.leaving && !wasLeaving {
			return "", s.undecided(io.EOF)
		}
		state, err := s.Runs.Summarize(ctx, s.LastRun)
		if err != nil || state.Cancelled != nil || state.Finished != nil {
			return "", cmp.Or(err, errNotWaiting)
		}
		hasSteered := s.steered > steeredBefore
		if hasSteered && (!state.Resting || state.ReadTo() > seen) {
			return "", errNotWaiting
		}
	}
}

// undecided returns the error for a prompt that has failed with err.
func (s *Session) undecided(err error) error {
	if !isEnd(err) {
		return err
	}
	s.Screen.note("no decision was made, so the run is cancelled")
	if !s.Prompt.Interactive() {
		return errors.New("the input ended while a call was waiting")
	}
	return err
}
