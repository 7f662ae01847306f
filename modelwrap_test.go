package psych_test

import (
	"context"
	"net/http"
	"slices"
	"strings"
	"testing"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/nettest"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/mcptest"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const cardNumber = "4111111111111111"

// sentBodies returns the requests that an endpoint of each API receives through a wrapper. The user's text, the instructions and
// a tool's result contain cardNumber.
func sentBodies(t *testing.T, wrap func(psych.Model) psych.Model, attachments ...model.Part) (bodies []string) {
	for _, api := range []func(*mcptest.Model) psych.Model{
		func(m *mcptest.Model) psych.Model { return psych.OpenAI(m.URL(), nil) },
		func(m *mcptest.Model) psych.Model { return psych.Endpoint{BaseURL: m.URL()}.OpenAIResponses() },
		func(m *mcptest.Model) psych.Model { return psych.Anthropic(m.AnthropicURL(), nil) },
	} {
		endpoint := mcptest.NewModel(t)
		endpoint.Play(mcptest.Ask(mcptest.ModelCall{ID: "c1", Name: "lookup", Arguments: "{}"}), mcptest.Say("Done."))
		lookup := psych.NewTool("lookup", "Looks up.", func(context.Context, psych.Scope, struct{}) (string, error) {
			return "found " + cardNumber, nil
		})
		runtime := harness.Start(t, psych.Options{Model: wrap(api(endpoint)), Tools: []psych.HostTool{lookup.ReadOnly()}})
		version := harness.Agent(t, func(s *spec.Spec) {
			s.Instructions = "Our card is " + cardNumber
			s.Tools = []string{"lookup"}
		})
		run, err := runtime.Start(t.Context(), harness.Acme, version, "Refund "+cardNumber, psych.Attach(attachments...))
		testfail.On(t, err)
		result, err := run.Wait(t.Context())
		if err != nil || result.Text != "Done." {
			t.Fatalf("got %+v, %v", result, err)
		}
		bodies = append(bodies, string(endpoint.Requests()[1].Body))
	}
	return bodies
}

func wantMasked(t *testing.T, bodies []string, wanted ...string) {
	t.Helper()
	for _, body := range bodies {
		lacks := func(text string) bool { return !strings.Contains(body, text) }
		if strings.Contains(body, cardNumber) || slices.ContainsFunc(wanted, lacks) {
			t.Errorf("the endpoint got %s, want no card number and %q", body, wanted)
		}
	}
}

func csvFile(name, text string) model.Part {
	return model.Part{Type: model.PartFile, Name: name, MediaType: "text/csv", Data: []byte(text)}
}

func TestMapText_MasksEveryText(t *testing.T) {
	utf16 := "\xff\xfe" + strings.Join(strings.Split("bob,"+cardNumber, ""), "\x00") + "\x00"
	bodies := sentBodies(t, withoutCards, csvFile(cardNumber+".csv", "ann,"+cardNumber), csvFile("wide.csv", utf16))
	wantMasked(t, bodies, "Our card is [card]", "Refund [card]", "found [card]", "[card].csv", "ann,[card]", "bob,[card]")
}

// changing returns a wrapper that applies change to the messages in place.
func changing(change func(*model.Message)) func(psych.Model) psych.Model {
	return func(endpoint psych.Model) psych.Model {
		return endpoint.Wrap(func(ctx context.Context, request model.Request, onText func(string), next model.Port) (model.Response, error) {
			request.System = ""
			for i := range request.Messages {
				change(&request.Messages[i])
			}
			return next.Generate(ctx, request, onText)
		})
	}
}

func TestWrap_ChangeOfTextAppliesToAMessageWithAnAttachment(t *testing.T) {
	maskText := changing(func(message *model.Message) { message.Text = strings.ReplaceAll(message.Text, cardNumber, "[card]") })
	wantMasked(t, sentBodies(t, maskText, csvFile("orders.csv", "ann,7")), "Refund [card]", "found [card]", "ann,7")
}

func TestWrap_ChangeOfPartsDoesNotReachTheHistory(t *testing.T) {
	mark := changing(func(message *model.Message) {
		message.Text = strings.ReplaceAll(message.Text, cardNumber, "[card]")
		if len(message.Parts) > 0 {
			message.Parts[0].Text = "<" + strings.ReplaceAll(message.Parts[0].Text, cardNumber, "[card]")
			message.Parts[0].Text = strings.Replace(message.Parts[0].Text, "<<", "twice", 1)
		}
	})
	bodies := sentBodies(t, mark, csvFile("orders.csv", "ann,7"))
	wantMasked(t, bodies, "Refund [card]")
	if all := strings.Join(bodies, "\n"); strings.Contains(all, "twice") {
		t.Errorf("the second request has the change of the first: %s", all)
	}
}

func TestWrap_KeepsTheReadinessCheck(t *testing.T) {
	server := nettest.NewServer(t, http.NotFoundHandler())
	runtime := harness.Start(t, psych.Options{Model: withoutCards(psych.OpenAI(server.URL, nil))})
	isDown := func(check psych.Check) bool { return check.What == "model" && check.Why != "" }
	if checks := runtime.Checks(t.Context()); slices.ContainsFunc(checks, isDown) {
		t.Errorf("before the outage, the checks are %+v", checks)
	}
	server.Close()
	runtime = harness.Start(t, psych.Options{Model: withoutCards(psych.OpenAI(server.URL, nil))}) // a client may cache the result
	if checks := runtime.Checks(t.Context()); !slices.ContainsFunc(checks, isDown) {
		t.Errorf("during the outage, the checks are %+v", checks)
	}
}

func TestWrap_GuideShowsTheTestedExample(t *testing.T) {
	examples := harness.Fenced(harness.ReadSection(t, "docs/guides/models.md", "Mask what a model reads"), "go")
	if len(examples) != 1 || !strings.Contains(harness.ReadFile(t, "example_wrap_test.go"), examples[0]) {
		t.Errorf("the guide has the examples %q", examples)
	}
}
