package report

import (
	"cmp"
	"net/url"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/journal"
)

// Probe is the result of connecting to a server.
type Probe struct {
	OK bool `json:"ok"`
	// Server is the server's host, with its port where the URL names one.
	Server          string         `json:"server"`
	URL             string         `json:"url"`
	ProtocolVersion string         `json:"protocol_version"`
	ToolCount       int            `json:"tool_count"`
	Tools           []Tool         `json:"tools"`
	Grant           *Grant         `json:"grant"`
	Error           *journal.Error `json:"error"`
	// Warnings is as in [engine.Probed].
	Warnings []string `json:"warnings,omitempty"`
}

// Tool is a tool that a server lists.
type Tool struct {
	Name        string `json:"name"`
	Description string `json:"description"`
	Class       string `json:"class"`
}

// ProbeOf converts the result of [engine.Engine.Probe].
func ProbeOf(target engine.ProbeTarget, found *engine.Probed, err error) Probe {
	found = cmp.Or(found, &engine.Probed{})
	tools := found.Snapshot.GetTools()
	host, shown := displayURL(target.URL)
	probe := Probe{
		OK:              err == nil,
		Server:          host,
		URL:             shown,
		ProtocolVersion: found.Snapshot.GetProtocolVersion(),
		ToolCount:       len(tools),
		Tools:           make([]Tool, len(tools)),
		Grant:           grantOf(found.Grant),
		Warnings:        found.Warnings,
	}
	for i, tool := range tools {
		probe.Tools[i] = Tool{tool.GetName(), tool.GetDescription(), tool.GetClass()}
	}
	if err != nil {
		probe.Error = &journal.Error{Kind: failure.KindOf(err), Message: err.Error()}
	}
	return probe
}

// displayURL returns a URL's host, and the URL without its query, which may hold secrets.
func displayURL(raw string) (host, shown string) {
	parsed, err := url.Parse(raw)
	if err != nil || parsed.Scheme == "stdio" {
		return raw, raw
	}
	parsed.RawQuery = ""
	return parsed.Host, parsed.String()
}
