package terminal

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/truncate"
	"github.com/psych-systems/psych-go/internal/base/visible"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/internal/core/runmeta"
	"github.com/psych-systems/psych-go/internal/core/stale"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/internal/core/waitkind"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// screenRows is how many rows even a small terminal shows above a prompt.
const screenRows = 20

// suspension formats a wait. The arguments are complete, because an approver decides on them. Their JSON is never
// wrapped, and their multi-line texts follow it.
func (s *Transcript) suspension(wait journal.Suspended) []string {
	head := fmt.Sprintf("for %s of the server %s", wait.Reason, wait.Server)
	if wait.CallID != "" && (wait.Name != "" || wait.Origin.Agent == "") { // a sub-agent may wait without a call of its own
		head = fmt.Sprintf("for %s of %s (%scall %s%s)", wait.Reason, wait.Name, s.classPrefix(wait), wait.CallID, ofProgram(wait))
		s.arguments[wait.CallID] = string(wait.Arguments)
	}
	if wait.Deniable {
		return s.labelled(s.paint.warning, "waits", visible.Line(fmt.Sprintf("for the user to connect %s (call %s)", path.Join(wait.Origin.Agent, wait.Server), wait.CallID)))
	}
	if wait.Reason == journal.ReasonAuthorization {
		return s.login(wait)
	}
	if wait.ForClient() {
		head = fmt.Sprintf("for the client's result of %s (call %s)", wait.Name, wait.CallID)
	}
	if wait.Origin.Agent != "" {
		head += " by the agent " + wait.Origin.Agent
	}
	words := strings.Fields(visible.Line(head))
	asks := waitkind.Of(wait).Kind == waitkind.Question // the question follows
	arguments, texts := splitTexts(wait.Arguments)
	if asks {
		texts = nil
	} else if arguments != "" && arguments != "{}" {
		words = append(words, arguments)
	}
	addClause := func(text string) {
		words[len(words)-1] += ","
		words = append(words, strings.Fields(escaped(text))...)
	}
	if wait.Because != "" {
		addClause("because of " + wait.Because + ruleSuffix(wait.Rule))
	}
	if len(wait.Approvers) > 0 {
		addClause("to be approved by a member of " + strings.Join(wait.Approvers, " or "))
	}
	if s.Whole && !wait.ExpiresAt.IsZero() {
		addClause("until " + wait.ExpiresAt.Local().Format(time.DateTime))
	}
	call := s.withLabel(s.paint.warning, "waits", s.indentedWords(words))
	lines := slices.Concat(call, s.textBlocks(texts))
	if len(texts) > 0 && len(lines) > screenRows {
		lines = append(lines, call...) // the texts may have scrolled the tool and its other arguments out of view
	}
	for _, file := range wait.SentFiles {
		sent := []string{visible.Line(file.Path), fmt.Sprintf("(%d bytes)", file.Size)}
		lines = append(lines, s.withLabel(s.paint.dim, "sends", s.indentedWords(sent))...)
	}
	if len(wait.Metadata) > 0 {
		sent := []string{visible.Arguments(runmeta.JSON(wait.Metadata)), "(metadata, set by the caller)"}
		lines = append(lines, s.withLabel(s.paint.dim, "sends", s.indentedWords(sent))...)
	}
	for _, label := range wait.Labels {
		lines = append(lines, s.conversationLabel(label)...)
	}
	return slices.Concat(lines, s.seriesOffer(wait.Series), s.inputRequests(wait))
}

// login formats a wait for the user's login. Its reason follows only if there is more to know, as when a token has expired.
func (s *Transcript) login(wait journal.Suspended) []string {
	text := "for the user to log in to the server " + path.Join(wait.Origin.Agent, wait.Server)
	if wait.Name != "" {
		text += fmt.Sprintf(" (call %s of %s)", wait.CallID, wait.Name)
	}
	if s.Whole && !wait.ExpiresAt.IsZero() {
		text += ", until " + wait.ExpiresAt.Local().Format(time.DateTime)
	}
	lines := s.labelled(s.paint.warning, "waits", visible.Line(text))
	if reason := LoginReason(wait); reason != "" {
		lines = append(lines, s.indented(escaped(reason))...)
	}
	return lines
}

// LoginReason returns why a Run waits for a login, or "" if the user has simply not logged in yet.
func LoginReason(wait journal.Suspended) string {
	if wait.Because == oauthgrant.LoginRequired(wait.Server) {
		return ""
	}
	return wait.Because
}

// NextStep returns a line that advises the user how to continue a suspended Run.
func (s *Transcript) NextStep(advice string) string {
	return s.label(s.paint.dim, "next") + visible.Line(advice)
}

// classPrefix returns the class of a waiting call, as in "write, ". A program or a sub-agent is classed as read-only
// because each of its own calls is checked, but those calls may write. So it returns "" for them.
func (s *Transcript) classPrefix(wait journal.Suspended) string {
	if wait.Reason == journal.ReasonApproval && wait.Server == "" && wait.Class == string(narrow.ReadOnly) {
		kinds := gate.KindsOf(&s.spec, wait.Origin.Agent)
		kind := kinds.Of("", wait.Name)
		// A transcript that starts in the middle of a Run lacks the Spec, so any name may be a sub-agent's.
		if kinds == nil || kind == toolkind.RunCode || kind == toolkind.SubAgent {
			return ""
		}
	}
	return wait.Class + ", "
}

func ofProgram(wait journal.Suspended) string {
	if wait.ParentCallID == "" {
		return ""
	}
	return " of a program"
}

// ruleSuffix names a check whose messages do not identify it.
func ruleSuffix(rule string) string {
	if rule == gate.ByAccess || rule == gate.ByArguments || rule == gate.ByPolicy {
		return " (rule " + rule + ")"
	}
	return ""
}

// decision formats a user's decision, with both versions of edited arguments.
func (s *Transcript) decision(entry journal.Resumed) []string {
	label := "denied"
	colour := s.paint.bad
	switch {
	case entry.Rule == stale.ByMessage:
		return nil // no user has decided, and the call's outcome gives the reason
	case entry.Approved && entry.Reason == journal.ReasonInput:
		label = "answered"
		colour = s.paint.Good
	case entry.Covered:
		return nil // the call's start shows whether the series has covered it
	case entry.Approved:
		label = "approved"
		colour = s.paint.Good
	case entry.Reason == journal.ReasonInput, entry.Reason == journal.ReasonAuthorization:
		label = "declined"
	}
	text := fmt.Sprintf("call %s, by %s", entry.CallID, entry.Who())
	var edit []string
	if len(entry.Arguments) > 0 {
		text += ", with edited arguments"
		edit = []string{
			s.label(s.paint.dim, "before") + visible.Arguments([]byte(s.arguments[entry.CallID])),
			s.label(s.paint.warning, "after") + visible.Arguments(entry.Arguments),
		}
		s.arguments[entry.CallID] = string(entry.Arguments)
	}
	if entry.Series != nil {
		text += ", and " + describeSeries(*entry.Series)
	}
	if entry.Why != "" {
		text += ": " + entry.Why
	}
	return append(s.labelled(colour, label, text), edit...)
}

// newLabels formats those of the labels that the transcript has not announced yet.
func (s *Transcript) newLabels(labels []journal.Label) (lines []string) {
	for _, label := range labels {
		if !slices.Contains(s.announced, label.Name) {
			s.announced = append(s.announced, label.Name)
			lines = append(lines, s.conversationLabel(label)...)
		}
	}
	return lines
}

func (s *Transcript) conversationLabel(label journal.Label) []string {
	return s.labelled(s.paint.dim, "label", gate.DescribeLabel(label, s.runID))
}

// failure formats why a call failed or was stopped.
func (s *Transcript) failure(entry journal.ToolCallFinished) []string {
	return s.indented(truncate.Fit(escaped(entry.Error.Message), maxReason) + ruleSuffix(entry.Rule))
}
