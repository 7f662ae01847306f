package chat

import (
	"errors"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/internal/core/runlog"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/internal/runs/runstore"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/memory"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
)

func TestAttachments_RejectsAMessageWhoseFilesWereOmitted(t *testing.T) {
	if _, err := new(alignment).attachments(t.Context(), Message{original: &original{}}); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v", err)
	}
}

func TestFindAttachment_IgnoresTheFilesOfTools(t *testing.T) {
	file := func(name string) []model.Part {
		return []model.Part{{Type: model.PartFile, Name: name, Data: []byte(name), Digest: content.Digest("acme", []byte(name))}}
	}
	store := memory.New(0)
	testfail.On(t, store.Append(t.Context(), testRun, 0, runstore.Numbered(testRun, 0, time.Now(),
		journal.RunStarted{Scope: messages.Scope{Tenant: "acme", Principal: "ann"}, Attachments: file("first")},
		journal.MessageReceived{Attachments: file("later")},
		journal.ToolCallFinished{CallID: "c", Parts: file("result")},
	)))
	var s Service
	s.Engine = &engine.Engine{Store: store, Features: storeext.Resolve(store)}
	found := ""
	for record, err := range s.Runs().Records(t.Context(), testRun, 0, journal.DetailAbridged) {
		testfail.On(t, err)
		part, err := s.findAttachment(t.Context(), testRun, runlog.Parts(record)[0].Digest)
		testfail.On(t, err)
		found += part.Name + ";"
	}
	if found != "first;later;;" {
		t.Errorf("found %s", found)
	}
}
