package a2aserver

import (
	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"

	"github.com/psych-systems/psych-go/spec"
)

const (
	textType = "text/plain"
	jsonType = "application/json"
)

// PublicCard returns the card for callers without a token. It depends only on its arguments, so it does not reveal
// which Specs exist.
func PublicCard(name, url string) *a2a.AgentCard {
	description := "Gives a task to the agent " + name + " and returns its response."
	return &a2a.AgentCard{
		Name:        name,
		Description: description,
		Version:     "1",
		SupportedInterfaces: []*a2a.AgentInterface{
			a2a.NewAgentInterface(url, a2a.TransportProtocolJSONRPC),
			{URL: url, ProtocolBinding: a2a.TransportProtocolJSONRPC, ProtocolVersion: a2av0.Version},
		},
		Capabilities:       a2a.AgentCapabilities{Streaming: true, ExtendedAgentCard: true},
		DefaultInputModes:  []string{textType, jsonType, "image/png", "image/jpeg", "image/gif", "image/webp", "application/pdf"},
		DefaultOutputModes: []string{textType, jsonType},
		Skills:             []a2a.AgentSkill{{ID: name, Name: name, Description: description, Tags: []string{name}}},

		SecuritySchemes:      a2a.NamedSecuritySchemes{"bearer": a2a.HTTPAuthSecurityScheme{Scheme: "Bearer"}},
		SecurityRequirements: a2a.SecurityRequirementsOptions{{"bearer": {}}},
	}
}

// Card returns the card for callers that may use a Spec. It adds the description, the Version and the type of the
// result, but never the Spec's instructions.
func Card(version spec.Version, url string) *a2a.AgentCard {
	card := PublicCard(version.Name(), url)
	card.Version = version.Hash()
	card.DefaultOutputModes = []string{outputType(version)}
	if description := version.Description(); description != "" {
		card.Description = description
		card.Skills[0].Description = description
	}
	return card
}

func outputType(version spec.Version) string {
	if version.Spec().OutputSchema != "" {
		return jsonType
	}
	return textType
}
