package psych_test

import (
	"context"
	"fmt"
	"regexp"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/model"
)

// withoutCards masks card numbers in everything that a model reads as text.
func withoutCards(endpoint psych.Model) psych.Model {
	card := regexp.MustCompile(`\b(\d[ -]?){12,18}\d\b`)
	mask := func(text string) string { return card.ReplaceAllString(text, "[card]") }
	return endpoint.Wrap(func(ctx context.Context, request model.Request, onText func(string), next model.Port) (model.Response, error) {
		return next.Generate(ctx, psych.MapText(request, mask), onText)
	})
}

// printingPort prints the text and the file of the first message.
type printingPort struct{}

func (printingPort) Generate(_ context.Context, request model.Request, _ func(string)) (model.Response, error) {
	parts := request.Messages[0].Parts
	fmt.Printf("%s\n%s\n", parts[0].Text, parts[1].Data)
	return model.Response{Text: "Done."}, nil
}

func ExampleModel_Wrap() {
	port, _ := withoutCards(psych.UseModel(printingPort{}))(nil, nil)
	message := model.Message{Role: model.RoleUser, Parts: []model.Part{
		{Type: model.PartText, Text: "Refund 4111 1111 1111 1111."},
		{Type: model.PartFile, Name: "cards.csv", MediaType: "text/csv", Data: []byte("ann,5555555555554444")},
	}}
	_, _ = port.Generate(context.Background(), model.Request{Messages: []model.Message{message}}, nil)
	// Output:
	// Refund [card].
	// ann,[card]
}
