package openaichat

import (
	"testing"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/httpapi/internal/chat"
	"github.com/psych-systems/psych-go/journal"
)

func TestProblem_HasTheReportBeforeADeadline(t *testing.T) {
	end := chat.End{Error: &journal.Error{Kind: failure.KindDeadlineExceeded, Message: "late"}, Answers: "Half is done."}
	if got := Problem(end).Message; got != "late\n\nHalf is done." {
		t.Errorf("the message is %q", got)
	}
}
