package deployment

import (
	"net/url"
	"slices"
	"strings"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/telemetry"
)

// Telemetry returns the configured metrics and tracing.
func (d *Deployment) Telemetry(logger *zap.Logger) (*telemetry.Telemetry, error) {
	transport, err := d.serviceTransport(d.Config.Telemetry.UseProxy)
	if err != nil {
		return nil, err
	}
	options := telemetry.Options{OTLP: d.Config.Telemetry.OTLP, Transport: transport, Sample: d.Config.Telemetry.Sample, Logger: logger}
	if d.Config.Model != nil {
		options.Provider = providerName(*d.Config.Model)
	}
	if d.Config.Telemetry.Identify {
		options.UserKey = new(d.identityKey)
	}
	observer, err := telemetry.New(options)
	if err != nil {
		return nil, err
	}
	for name, endpoint := range d.Config.Models {
		observer.SetProvider(name, providerName(endpoint))
	}
	d.observer = observer
	d.traceContent(d.Config, zap.NewNop())
	return observer, nil
}

// traceContent applies telemetry.content.tenants, and logs the tenants that it adds.
func (d *Deployment) traceContent(configured config.Config, logger *zap.Logger) {
	var tenants []string
	if content := configured.Telemetry.Content; content != nil {
		tenants = content.Tenants
	}
	for _, tenant := range tenants {
		if !selectsTenant(d.traced, tenant) {
			logger.Warn("reload widens access", zap.String("change", "traces include the content of tenant "+tenant))
		}
	}
	d.traced = tenants
	d.observer.SetContent(func(tenant string) bool { return selectsTenant(tenants, tenant) })
}

func selectsTenant(tenants []string, tenant string) bool {
	return slices.Contains(tenants, tenant) || slices.Contains(tenants, "*")
}

// providerDomains maps the domains of compatible APIs to their OpenTelemetry provider names.
var providerDomains = map[string]string{
	"openai.azure.com":                  "azure.ai.openai",
	"generativelanguage.googleapis.com": "gcp.gemini",
	"deepseek.com":                      "deepseek",
	"groq.com":                          "groq",
	"mistral.ai":                        "mistral_ai",
	"perplexity.ai":                     "perplexity",
	"x.ai":                              "x_ai",
}

// providerName returns an endpoint's gen_ai.provider.name. It derives the name from the endpoint's domain if
// the domain is known, and otherwise from the endpoint's API.
func providerName(endpoint config.Model) string {
	if address, err := url.Parse(endpoint.BaseURL); err == nil {
		for domain, name := range providerDomains {
			if strings.HasSuffix("."+address.Hostname(), "."+domain) {
				return name
			}
		}
	}
	return strings.TrimSuffix(endpoint.API, "-responses")
}
