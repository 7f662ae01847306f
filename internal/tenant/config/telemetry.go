package config

import (
	"net/url"

	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// Telemetry configures tracing.
type Telemetry struct {
	// OTLP is the URL of an optional OTLP/HTTP collector.
	OTLP string `yaml:"otlp"`
	// UseProxy sends the traces through egress.proxy. By default the collector is reached directly.
	UseProxy bool `yaml:"use_proxy"`
	// Sample is the share of all Runs that is traced, more than 0 and at most 1. The default is 1.
	Sample float64 `yaml:"sample"`
	// Content adds prompts, responses, tool arguments and results to some tenants' traces.
	Content *TraceContent `yaml:"content"`
	// Identify adds the tenant and a keyed hash of the Run's Scope to each span. It requires secrets.identity_key.
	Identify bool `yaml:"identify"`
}

// TraceContent selects the tenants whose traces include their data.
type TraceContent struct {
	// Tenants lists tenants by name. The entry "*" selects all.
	Tenants []string `yaml:"tenants"`
}

func (t Telemetry) validate(found *strictyaml.Problems) {
	if t.OTLP != "" && !isCollectorURL(t.OTLP) {
		found.Add("$.telemetry.otlp", "telemetry.otlp must be a collector's URL, such as http://127.0.0.1:4318")
	}
	if !(t.Sample > 0 && t.Sample <= 1) {
		found.Add("$.telemetry.sample", "telemetry.sample must be more than 0 and at most 1")
	}
}

// isCollectorURL reports whether written is an HTTP or HTTPS URL with a host, and without credentials or a query.
func isCollectorURL(written string) bool {
	parsed, err := url.Parse(written)
	if err != nil {
		return false
	}
	isHTTP := parsed.Scheme == "http" || parsed.Scheme == "https"
	return isHTTP && parsed.Host != "" && parsed.User == nil && parsed.RawQuery == ""
}
