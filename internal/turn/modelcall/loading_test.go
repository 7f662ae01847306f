package modelcall

import (
	"context"
	"slices"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

type partsPort struct{ received []string }

func (p *partsPort) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	for _, message := range request.Messages {
		p.received = append(p.received, string(message.Parts[0].Type)+":"+string(message.Parts[0].Data))
	}
	return model.Response{}, nil
}

func TestLoading_ReplacesTheOldestMediaBeyondTheLimit(t *testing.T) {
	var held []model.Message
	for _, digest := range []string{"a", "b", "c"} {
		held = append(held, model.Message{Parts: []model.Part{{Type: model.PartImage, Digest: digest, StoredBytes: maxMediaBytes / 2}}})
	}
	port := &partsPort{}
	loading := Loading{Port: port, Load: func(_ context.Context, digest string) ([]byte, error) { return []byte(digest), nil }}
	if _, err := loading.Generate(t.Context(), model.Request{Messages: slices.Clone(held)}, nil); err != nil {
		t.Fatal(err)
	}
	if want := []string{"text:", "image:b", "image:c"}; !slices.Equal(port.received, want) {
		t.Errorf("the port received %q, want %q", port.received, want)
	}
	if part := held[2].Parts[0]; part.Data != nil || held[0].Parts[0].Type != model.PartImage {
		t.Error("the Run's history was changed")
	}
}
