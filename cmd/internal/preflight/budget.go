package preflight

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/egress"
	"github.com/psych-systems/psych-go/internal/tenant/policy"
	"github.com/psych-systems/psych-go/internal/tenant/webhook"
	"github.com/psych-systems/psych-go/internal/turn/budget"
	"github.com/psych-systems/psych-go/spec"
)

// checkPrices reports the models that a cost limit forbids because they have no price.
func (j *findings) checkPrices(definition spec.Spec, options deployment.Options, tenants []string) {
	for _, candidate := range definition.Model.Candidates() {
		endpoint := cmp.Or(candidate.Endpoint, policy.DefaultModel)
		if _, priced := budget.FindPrice(options.Prices[endpoint], candidate.Model); priced {
			continue
		}
		if definition.Limits.MaxCost > 0 {
			j.conflict("limits.max_cost needs a price for model %q; add it to the prices of model endpoint %q", candidate.Model, endpoint)
			continue
		}
		for _, name := range tenants {
			if policy.LimitsCost(definition.Limits, options.Tenants[name].Budget) {
				j.note("the tenant %s has a cost budget and cannot use model %q, which has no price", name, candidate.Model)
			}
		}
	}
}

// warnAboutWebhooks reports blocked URLs and unusable signing secrets.
func (c *checker) warnAboutWebhooks(d *deployment.Deployment) {
	options := d.Options()
	// A program's own resolver may need the network, which a check does not use.
	canReadSecrets := options.MCP.Secrets != nil && d.Host.Secrets == nil && !d.LacksSecretsFile
	for _, name := range slices.Sorted(maps.Keys(options.Tenants)) {
		tenant := options.Tenants[name]
		for _, key := range slices.Sorted(maps.Keys(tenant.Webhooks)) {
			out, err := egress.New(egress.Options{
				Policy:   options.Egress,
				Tenants:  map[string]egress.Policy{name: {DenyHosts: tenant.DenyHosts}},
				FromFile: true,
			})
			if err == nil {
				err = out.Judge(name, tenant.Webhooks[key].URL)
				out.Close()
			}
			if err == nil && name != policy.Unlisted && canReadSecrets {
				_, err = webhook.Signers(context.Background(), options.MCP.Secrets, name, tenant.Webhooks[key])
			}
			if err != nil {
				c.warn("tenants.%s.webhooks.%s: %v", name, key, err)
			}
		}
	}
}
