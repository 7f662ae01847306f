package supervise_test

import (
	"log/slog"
	"maps"
	"testing"

	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/psych-systems/psych-go/internal/core/supervise"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

func TestNewSystem_LogsOnlyPeerAddressAttribute(t *testing.T) {
	core, logged := observer.New(zap.DebugLevel)
	library := supervise.NewSystem(zap.New(core)).Logger()
	library.With(slog.String("token", "abc")).Error("EndpointWriter lost connection",
		slog.String("address", "10.0.0.1:7701"), slog.Any("message", "a secret"), slog.Any("error", "a secret"))
	library.Warn("a word", slog.Any("address", struct{ Secret string }{"a secret"}))
	library.Info("what it is about to do")
	entries := logged.All()
	if len(entries) != 2 {
		t.Fatalf("logged %v", entries)
	}
	for i, want := range []struct {
		message string
		fields  map[string]any
	}{
		{"Proto.Actor: EndpointWriter lost connection", map[string]any{"address": "10.0.0.1:7701"}},
		{"Proto.Actor: a word", map[string]any{}},
	} {
		got := entries[i]
		if got.Message != want.message || got.Level != zap.WarnLevel || !maps.Equal(got.ContextMap(), want.fields) {
			t.Errorf("logged %q at level %v with %v", got.Message, got.Level, got.ContextMap())
		}
	}
}

// synctest fails the test if a goroutine is still blocked at its end.
func TestShutdown_LeavesNoGoroutineAfterMessageToStoppedActor(t *testing.T) {
	testenv.Bubble(t, func(*testing.T) {
		system := supervise.NewSystem(zap.NewNop())
		system.Root.Send(system.NewLocalPID("stopped"), "hello")
		supervise.Shutdown(system)
	})
}
