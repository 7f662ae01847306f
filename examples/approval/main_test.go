//testenv:gate This package costs more to link than to run.

package main

import (
	"io"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal/sqlite"
)

const prompt = `Approve refund "{}"? [y/N] `

func start(t *testing.T) (runID string) {
	t.Chdir(t.TempDir())
	var out strings.Builder
	err := step(t.Context(), nil, &out, "")
	runID, suspended := strings.CutPrefix(out.String(), "refund needs approval; run this again with ")
	if err != nil || !suspended {
		t.Fatalf("printed %q: %v", out.String(), err)
	}
	return strings.TrimSpace(runID)
}

func TestApproval(t *testing.T) {
	var out strings.Builder
	err := step(t.Context(), strings.NewReader("y\n"), &out, start(t))
	if err != nil || out.String() != prompt+"refunding\nYour request has been decided.\n" {
		t.Errorf("printed %q: %v", out.String(), err)
	}
}

// lateYes calls the function while the prompt is open, and then answers "y".
type lateYes func()

func (meanwhile lateYes) Read(p []byte) (int, error) {
	meanwhile()
	return copy(p, "y\n"), io.EOF
}

func TestApproval_StopsForANewMessage(t *testing.T) {
	runID := start(t)
	store, err := sqlite.Open(t.Context(), "approval.db")
	testfail.On(t, err)
	defer store.Close()
	runtime, err := psych.New(psych.Options{Store: store})
	testfail.On(t, err)
	defer runtime.Close(t.Context())
	version, err := psych.ParseSpec("support.yaml", []byte("{name: support, model: scripted}"))
	testfail.On(t, err)
	withdraw := func() {
		_, err := runtime.As(psych.Scope{Tenant: "acme", Principal: "ann"}).Send(t.Context(), runID, version, "Do not refund.")
		testfail.On(t, err)
	}

	var out strings.Builder
	if err := step(t.Context(), lateYes(withdraw), &out, runID); err == nil {
		t.Fatalf("the call was approved: %q", out.String())
	}
	out.Reset()
	err = step(t.Context(), strings.NewReader("n\n"), &out, runID)
	if err != nil || out.String() != "Message since the call: \"Do not refund.\"\n"+prompt+"Your request has been decided.\n" {
		t.Errorf("printed %q: %v", out.String(), err)
	}
}
