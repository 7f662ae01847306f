package models_test

import (
	"bytes"
	"encoding/base64"
	"image"
	"image/png"
	"math/rand/v2"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/core/inventory"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/llm/imagescale"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/journal/postgres"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
)

func noisyPNG(t *testing.T, width int) []byte {
	pixels := image.NewGray(image.Rect(0, 0, width, 2))
	_, _ = rand.NewChaCha8([32]byte{}).Read(pixels.Pix)
	var data bytes.Buffer
	testfail.On(t, png.Encode(&data, pixels))
	return data.Bytes()
}

func TestImage_IsNotScaledAgainAfterARestart(t *testing.T) {
	t.Parallel()
	t.Run("SQLite", func(t *testing.T) { checkScaledOnce(t, harness.NewStore(t)) })
	t.Run("PostgreSQL", func(t *testing.T) {
		store, err := postgres.Open(t.Context(), postgrestest.Start(t).Database())
		testfail.On(t, err)
		t.Cleanup(func() { testfail.Note(t, store.Close()) })
		checkScaledOnce(t, store)
	})
}

func TestImage_IsScaledButNotStoredIfTheQuotaIsFull(t *testing.T) {
	t.Parallel()
	store := harness.NewStore(t)
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Seen.") })
	runtime := harness.Start(t, psych.Options{
		Store:  store,
		Model:  psych.OpenAI(mock.URL(), nil),
		Quotas: map[string]journal.Quotas{"*": {ScaledImageBytes: new(int64)}},
	})
	wide := noisyPNG(t, 9000)
	attach := psych.Attach(model.Part{Type: model.PartImage, MediaType: "image/png", Data: wide})
	run, err := runtime.Start(t.Context(), harness.Acme, harness.Agent(t, nil), "Look.", attach)
	testfail.On(t, err)
	result, err := run.Wait(t.Context())
	testfail.On(t, err)

	body := string(mock.Requests()[0].Body)
	if len(result.Warnings) > 0 || !strings.Contains(body, "data:image/") || strings.Contains(body, base64.StdEncoding.EncodeToString(wide)) {
		t.Errorf("the model did not get a scaled image; the warnings are %q", result.Warnings)
	}
	listed, err := storeext.Resolve(store).Notes.NotesWithPrefix(t.Context(), harness.Acme, inventory.ScaledImage.Name(""))
	if err != nil || len(listed) > 0 {
		t.Errorf("the store has %d copies: %v", len(listed), err)
	}
}

func checkScaledOnce(t *testing.T, store journal.Store) {
	ctx := t.Context()
	mock := mcptest.NewModel(t)
	mock.AnswerWith(func(mcptest.ModelRequest) mcptest.ModelAnswer { return mcptest.Say("Seen.") })
	// sends starts a Run in a new runtime, which has nothing cached, and reports whether its model gets an image.
	sends := func(scope psych.Scope, option psych.StartOption, data []byte) (id string, sent bool) {
		runtime := harness.Start(t, psych.Options{Store: store, Model: psych.OpenAI(mock.URL(), nil)})
		run, err := runtime.Start(ctx, scope, harness.Agent(t, nil), "Look.", option)
		testfail.On(t, err)
		_, err = run.Wait(ctx)
		testfail.On(t, err)
		requests := mock.Requests()
		return run.ID(), strings.Contains(string(requests[len(requests)-1].Body), base64.StdEncoding.EncodeToString(data))
	}
	const edge = 8000
	wide := noisyPNG(t, edge+1000)
	attach := psych.Attach(model.Part{Type: model.PartImage, MediaType: "image/png", Data: wide})
	original, err := imagescale.Open(wide)
	testfail.On(t, err)
	scaled, _, err := original.Scale(edge)
	testfail.On(t, err)
	first, sent := sends(harness.Acme, attach, scaled)
	if !sent {
		t.Fatal("the model did not get the scaled image")
	}

	notes := storeext.Resolve(store).Notes
	listed, err := notes.NotesWithPrefix(ctx, harness.Acme, inventory.ScaledImage.Name(""))
	if err != nil || len(listed) != 1 || len(listed[0].Value) > 0 {
		t.Fatalf("the listing has %d notes, want one without its value: %v", len(listed), err)
	}
	sealed, err := notes.Note(ctx, harness.Acme, listed[0].Name)
	if err != nil || len(sealed) < len(scaled) || bytes.Contains(sealed, scaled) {
		t.Errorf("the copy is not stored encrypted: %v", err)
	}

	// Replace the copy with another image, which the model can get only if the original is not scaled again.
	marker := noisyPNG(t, 10)
	testfail.On(t, notes.DeleteNote(ctx, harness.Acme, listed[0].Name))
	imagescale.FindCopy(notes, harness.Acme, original, edge).Store(ctx, marker)
	if _, sent := sends(harness.Acme, psych.Following(first), marker); !sent {
		t.Error("the follow-up did not use the stored copy")
	}
	colleague := psych.Scope{Tenant: harness.Acme.Tenant, Principal: "colleague"}
	if _, sent := sends(colleague, attach, scaled); !sent {
		t.Error("another user did not get their own copy")
	}
}
