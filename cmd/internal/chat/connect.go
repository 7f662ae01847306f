package chat

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strings"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/internal/api/agentrun"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/storedspec"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

// LogIn shows the user a server's login page, and returns once they have logged in.
type LogIn func(ctx context.Context, scope psych.Scope, server spec.Server) error

// connectAnswers maps each answer to "Connect notion?" to whether the user accepts.
var connectAnswers = map[string]bool{"y": true, "yes": true, "": false, "n": false, "no": false}

// connect asks whether to connect an on-demand server, until the user has logged in or declined.
func (d *Decider) connect(ctx context.Context, wait journal.Suspended) error {
	if !d.CanAuthorize {
		return d.record(ctx, wait, agentrun.Decision{Action: waitkind.Deny, Why: "a login needs a terminal"})
	}
	for {
		line, err := d.ask(ctx, "Connect "+visible.Line(wait.Server)+forAgent(wait)+"? [y/N] ")
		if err != nil {
			return err
		}
		accepts, isAnswer := connectAnswers[strings.ToLower(line)]
		if !isAnswer {
			d.Screen.note("type y to log in, or n to continue without the server")
			continue
		}
		if !accepts {
			return d.record(ctx, wait, agentrun.Decision{Action: waitkind.Deny})
		}
		err = d.logIn(ctx, wait)
		if err == nil || ctx.Err() != nil || errors.Is(err, terminal.ErrInterrupted) {
			return err
		}
		d.Screen.note(visible.Line(err.Error()))
	}
}

// logIn logs the Run's user in to the server of a wait. A resumed Run has no Spec file, so the settings come from its journal.
func (d *Decider) logIn(ctx context.Context, wait journal.Suspended) error {
	run, err := runstore.Summarize(ctx, d.Recorder.Store, d.RunID)
	if err != nil {
		return err
	}
	version, err := storedspec.OfRun(ctx, "the Spec of run "+d.RunID, run.Started)
	if err != nil {
		return err
	}
	if wait.Origin.Agent != "" {
		for agent := range strings.SplitSeq(wait.Origin.Agent, "/") {
			version, _ = version.Agent(agent) // the zero Version has no servers
		}
	}
	for _, server := range version.Spec().MCPServers {
		if server.Name == wait.Server {
			return d.LogIn(ctx, run.Started.Scope, server)
		}
	}
	return fmt.Errorf("the Spec of run %s has no server %q", d.RunID, wait.Server)
}

// logIn calls s.LogIn, and lets Ctrl-C stop the wait for the browser.
func (s *Session) logIn(ctx context.Context, scope psych.Scope, server spec.Server) error {
	ctx, stop := signal.NotifyContext(ctx, os.Interrupt)
	err := s.LogIn(ctx, scope, server)
	stop()
	select {
	case <-s.interrupts:
		return terminal.ErrInterrupted
	default:
		return err
	}
}

// errWroteMessage ends the prompt for a request to connect a server without a decision.
var errWroteMessage = errors.New("the user has written a message instead")

// connectPrompt reads the answers to the requests of one suspended Run to connect servers. The user may write their next
// message instead. That request and the remaining ones then fail with errWroteMessage.
type connectPrompt struct {
	read func(ctx context.Context, label string) (string, error)
	// message is that message, or "". The caller sends it.
	message string
}

func (p *connectPrompt) ask(ctx context.Context, label string) (string, error) {
	if p.message != "" {
		return "", errWroteMessage
	}
	line, err := p.read(ctx, label)
	if err != nil {
		return "", err
	}
	line = strings.TrimSpace(line)
	// A line such as "yes please" or the mistyped command "/exti" is not meant as a message, so the prompt is repeated.
	firstWord, _, _ := strings.Cut(strings.ToLower(line), " ")
	startsWithYes := connectAnswers[strings.TrimRight(firstWord, ",.!")]
	_, isAnswer := connectAnswers[strings.ToLower(line)]
	if isAnswer || startsWithYes || commandWord.MatchString(line) {
		return line, nil
	}
	p.message = line
	return "", errWroteMessage
}
