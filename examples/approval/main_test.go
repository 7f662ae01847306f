package main

import (
	"strings"
	"testing"
)

func TestApproval(t *testing.T) {
	t.Chdir(t.TempDir())
	var first, second strings.Builder
	err := step(t.Context(), &first, "", "")
	ids, suspended := strings.CutPrefix(first.String(), "refund needs approval; run this again with ")
	if err != nil || !suspended {
		t.Fatalf("printed %q: %v", first.String(), err)
	}
	runID, callID, named := strings.Cut(strings.TrimSpace(ids), " ")
	if err := step(t.Context(), &second, runID, callID); !named || err != nil || second.String() != "refunding\nYour order is refunded.\n" {
		t.Errorf("printed %q: %v", second.String(), err)
	}
}
