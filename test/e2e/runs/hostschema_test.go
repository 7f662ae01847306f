package runs_test

import (
	"context"
	"encoding/json"
	"errors"
	"log/slog"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/spec"
)

type (
	// severity validates itself, and has the spellings with which other libraries give an enum.
	severity string
	audit    struct {
		By string    `json:"by"`
		At time.Time `json:"at"`
	}
	scalars struct {
		Title    string  `json:"title" jsonschema:"one line"`
		Count    uint8   `json:"count,omitempty"`
		Share    float64 `json:"share,omitzero"`
		Done     *bool
		Internal string `json:"-"`
	}
	collections struct {
		Tags   []string               `json:"tags"`
		Counts map[string]int32       `json:"counts"`
		Pair   [2]float32             `json:"pair"`
		Extra  any                    `json:"extra"`
		Lines  []struct{ SKU string } `json:"lines"`
	}
	standard struct {
		Due    *time.Time    `json:"due"`
		Took   time.Duration `json:"took"`
		Level  slog.Level    `json:"level"`
		Amount json.Number   `json:"amount"`
	}
	embedding struct {
		audit
		Severity severity `json:"severity" enum:"low,high"`
	}
)

func (severity) Enum() []any { return []any{"low", "high"} }

func (s *severity) UnmarshalJSON(data []byte) error {
	if string(data) != `"low"` && string(data) != `"high"` {
		return errors.New("unknown severity")
	}
	return json.Unmarshal(data, (*string)(s))
}

// A schema is part of a Version, so a change of these hashes needs an upgrade step.
func TestOutputSchema_KeepsItsVersions(t *testing.T) {
	t.Parallel()
	for want, derive := range map[string]func() (spec.JSON, error){
		"081affbc72e31fdf5be4736f8e070ea4697ea51b1bf647419f38b616fd9359a2": psych.OutputSchema[scalars],
		"e56e985084665c90a549feda676b487750d4ead69172e33d6c5cbdbf89f966ac": psych.OutputSchema[collections],
		"e9750c6ec6b36b2f51415b49e8deef6f918848765db745e19f6348ff5ee1d8ce": psych.OutputSchema[standard],
		"a3c23bf82a934bbadb15367dcb7c4d1e5162dc7267ae01a777b05856b60795bd": psych.OutputSchema[embedding],
		"f1d6c79107ac69101d1f217b1a4ebd24a15128b91d51e08d91f2c661d85f3c0e": psych.OutputSchema[[]audit],
		"dfc2a6cf39d045938ee719927d6163c96ed6b7d29fd631bd9d5cd412162b4fcc": psych.OutputSchema[map[string]*audit],
		"daf83d9f719c904af974f096de7c33e11a89c206362b79df030258f28cf63f60": psych.OutputSchema[*audit],
		"7190f25f6e1b0faedd392cda6927579a202acb503f250dce540d2c507d4dac31": psych.OutputSchema[string],
	} {
		schema, err := derive()
		testfail.On(t, err)
		if got := harness.Agent(t, func(s *spec.Spec) { s.OutputSchema = schema }).Hash(); got != want {
			t.Errorf("%s has the Version %s, want %s", schema, got, want)
		}
	}
}

type incidentState string

func (incidentState) SchemaEnum() []incidentState { return []incidentState{"open", "closed"} }

type incident struct {
	Host    netip.Addr      `json:"host"`
	Serial  int64           `json:"serial,string"`
	Dump    []byte          `json:"dump"`
	Details json.RawMessage `json:"details"`
	State   incidentState   `json:"state"`
	Team    string          `json:"team" jsonschema:"enum=ops|dev; who handles it"`
	Cause   *incident       `json:"cause,omitempty"`
}

func TestGoType_IsReadInItsJSONFormAsInputAndOutput(t *testing.T) {
	t.Parallel()
	cause := incident{Details: json.RawMessage(`1`), State: "closed", Team: "dev"}
	want := incident{
		Host:    netip.MustParseAddr("192.0.2.1"),
		Serial:  1<<60 + 1,
		Dump:    []byte{0, 255},
		Details: json.RawMessage(`{"a":[1]}`),
		State:   "open",
		Team:    "ops",
		Cause:   &cause,
	}
	encoded, err := json.Marshal(want)
	testfail.On(t, err)
	valid := string(encoded)
	file := psych.NewTool("file", "Files an incident.", func(_ context.Context, _ psych.Scope, in incident) (bool, error) {
		return reflect.DeepEqual(in, want), nil
	}).ReadOnly()
	port := harness.Play(harness.Ask(
		harness.Call("valid", "file", valid),
		harness.Call("state", "file", strings.Replace(valid, `"closed"`, `"lost"`, 1)),
		harness.Call("team", "file", strings.Replace(valid, `"ops"`, `"sales"`, 1)),
	), harness.Say(valid))
	schema, err := psych.OutputSchema[incident]()
	testfail.On(t, err)
	agent := harness.Agent(t, func(s *spec.Spec) {
		s.Tools = []string{"file"}
		s.OutputSchema = schema
	})
	run, err := harness.Start(t, psych.Options{Model: psych.UseModel(port), Tools: []psych.HostTool{file}}).Start(t.Context(), harness.Acme, agent, "go")
	testfail.On(t, err)
	calls := harness.Follow(t, run).Finished
	if calls["valid"].Result != "true" || calls["state"].Outcome != journal.OutcomeRefused || calls["team"].Outcome != journal.OutcomeRefused {
		t.Errorf("the calls ended %+v", calls)
	}
	result, err := run.Wait(t.Context())
	testfail.On(t, err)
	if got, err := psych.Output[incident](result); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("the output is %+v (%v)", got, err)
	}
}

func TestHostTool_WithSchema(t *testing.T) {
	t.Parallel()
	const schema = `{"type":"object","properties":{"amount":{"type":"integer","maximum":100}}}`
	// No schema can be derived for an input of the type any.
	echo := psych.NewTool("echo", "Echoes.", func(_ context.Context, _ psych.Scope, in any) (any, error) { return in, nil }).ReadOnly()
	for _, given := range []any{schema, []byte(schema), json.RawMessage(schema), spec.JSON(schema)} {
		config := bridge.Config(psych.Options{Tools: []psych.HostTool{echo.WithSchema(given)}})
		if got := config.Tools[0].Definition.InputSchema; string(got) != schema {
			t.Errorf("a %T gave the schema %s", given, got)
		}
	}
	port := harness.Play(harness.Ask(harness.Call("a", "echo", `{"amount":100}`), harness.Call("b", "echo", `{"amount":101}`)), harness.Say("done"))
	runtime := harness.Start(t, psych.Options{Model: psych.UseModel(port), Tools: []psych.HostTool{echo.WithSchema(schema)}})
	calls := harness.RunAgent(t, runtime, harness.Agent(t, func(s *spec.Spec) { s.Tools = []string{"echo"} })).Finished
	if calls["a"].Result != `{"amount":100}` || calls["b"].Outcome != journal.OutcomeRefused {
		t.Errorf("the calls ended %+v", calls)
	}
	for _, invalid := range []any{nil, "", "{", "true", `{"type":"string"}`, `{"type":"object","$ref":"#/$defs/none"}`, `{"type":"object","required":1}`} {
		_, err := psych.New(psych.Options{Tools: []psych.HostTool{echo.WithSchema(invalid)}})
		if failure.KindOf(err) != failure.KindSpecInvalid || !strings.Contains(err.Error(), `"echo" has an invalid schema`) {
			t.Errorf("%q gave %v", invalid, err)
		}
	}
}
