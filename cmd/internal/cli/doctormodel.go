package cli

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/access/admin"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/llm/modelrouter"
	"github.com/psych-systems/psych-go/internal/tenant/registry"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

const (
	doctorTool  = "get_tracking_code"
	doctorInput = "Call the tool " + doctorTool + " for order 1043, then reply with the tracking code."
)

// doctorModel checks an endpoint with an ordinary Run in memory. The tool returns a random
// code, so the model can repeat it only if the second request delivered the result.
func (p *program) doctorModel(ctx context.Context, selected spec.Model) error {
	scope, err := messages.ParseScope(p.scope)
	if err != nil {
		return err
	}
	d, err := p.deployment()
	if err != nil {
		return err
	}
	if err := d.KeepEndpoint(modelrouter.Canonical(selected.Endpoint)); err != nil {
		return err
	}
	window := selected.ContextTokens
	selected.ContextTokens = 0 // the server is checked, not the runtime's estimate
	version, err := spec.New(spec.Spec{
		Name:   "doctor",
		Model:  selected,
		Tools:  []string{doctorTool},
		Limits: spec.Limits{MaxTurns: 4, Deadline: time.Hour},
	})
	if err != nil {
		return err
	}
	code := rand.Text()[:8]
	options, err := p.doctorOptions(d, code)
	if err != nil {
		return err
	}
	release, err := d.UseStored(ctx, &options, true)
	if err != nil {
		return err
	}
	defer release()
	rt, err := options.NewRuntime()
	if err != nil {
		return err
	}
	defer func() {
		closing, cancel := context.WithTimeout(context.Background(), deployment.CloseTimeout)
		defer cancel()
		_ = rt.Close(closing)
	}()
	if err := relaxStoredPolicy(ctx, rt, scope.Tenant); err != nil {
		return err
	}
	run, err := rt.Start(ctx, scope, version, doctorInput)
	if err != nil {
		return err
	}
	result, err := run.Wait(ctx)
	if ctx.Err() != nil {
		return &workError{ctx.Err()}
	}
	steps := diagnoseRun(slices.Collect(run.Records()), result.Text, code, err)
	// Without token counts, a long prompt can show only whether the server rejects it.
	if steps[len(steps)-1].OK && (window > 0 || inputTokens(result.Usage) > 0) {
		step, err := checkWindow(ctx, rt, scope, selected, window)
		if err != nil {
			return err
		}
		steps = append(steps, step)
	}
	return p.reportDiagnosis(diagnosis{Network: describeNetwork(d), Model: steps}, "failed")
}

// relaxStoredPolicy removes the Spec restrictions, budget and webhooks from a tenant's stored policy, for this
// runtime only. doctorOptions does the same for the policies in the configuration file.
func relaxStoredPolicy(ctx context.Context, rt *psych.Runtime, tenant string) error {
	stored, err := rt.Admin().Tenant(ctx, tenant)
	if errors.Is(err, admin.ErrNotFound) {
		stored, _ = rt.Admin().Tenant(ctx, admin.Platform) // without it, the policy stays as it is
	}
	if stored.Source != admin.SourceStore {
		return nil
	}
	settings, err := registry.DecodeTenant(stored.Policy)
	if err != nil {
		return err
	}
	settings.Specs = nil
	settings.Budget = model.Budget{}
	settings.Webhooks = nil
	return rt.SetTenants(map[string]psych.Tenant{stored.Name: psych.Tenant(settings)})
}

// doctorOptions returns options that apply the tenants' model policy and keys, but not
// their restrictions on Specs, the approval rules or the Go policy.
func (p *program) doctorOptions(d *deployment.Deployment, code string) (options deployment.Options, err error) {
	options = d.Options()
	if options.Model, options.Models, err = d.Models(); err != nil {
		return options, err
	}
	if options.Logger, err = p.logger(); err != nil {
		return options, err
	}
	for name, tenant := range options.Tenants {
		tenant.Specs = nil
		tenant.Budget = model.Budget{}
		tenant.Webhooks = nil
		options.Tenants[name] = tenant
	}
	type arguments struct {
		Order int `json:"order" jsonschema:"the order number"`
	}
	options.Approvals = approval.Rules{}
	options.Policy = nil
	options.Tools = []psych.HostTool{psych.NewTool(doctorTool, "Returns the tracking code of an order.",
		func(context.Context, messages.Scope, arguments) (string, error) { return code, nil }).ReadOnly()}
	return options, nil
}

// diagnoseRun returns the steps of a finished model check, up to the first that failed.
func diagnoseRun(records []journal.Record, reply, code string, runErr error) []diagnosisStep {
	var responses []journal.ModelCallFinished
	call := diagnosisStep{"tool call", false, "the model did not call the tool; check that the model and its server support tool calling"}
	for _, record := range records {
		switch entry := record.Entry.(type) {
		case journal.ModelCallFinished:
			responses = append(responses, entry)
		case journal.ToolCallFinished:
			if entry.Result == code {
				call.OK = true
				call.Text = "the model called " + doctorTool
			} else if !call.OK {
				call.Text = "the model made an invalid call: " + entry.Result
			}
		}
	}
	if len(responses) == 0 {
		return []diagnosisStep{{"request", false, fmt.Sprint(runErr)}}
	}
	steps := []diagnosisStep{{"request", true, fmt.Sprintf("the endpoint responded in %d ms", responses[0].DurationMS)}, call}
	switch {
	case !call.OK:
		return steps
	case runErr != nil:
		return append(steps, diagnosisStep{"tool result", false, runErr.Error()})
	case !strings.Contains(reply, code):
		return append(steps, diagnosisStep{"tool result", false, fmt.Sprintf("the model did not repeat the tool's result %s; it replied %.200q", code, reply)})
	default:
		return append(steps, diagnosisStep{"tool result", true, "the model repeated the tool's result"})
	}
}
