package config

import (
	"fmt"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
)

// CORS configures cross-origin requests to the HTTP API.
type CORS struct {
	// Origins lists the allowed origins, such as https://app.example.com. "*" allows all.
	Origins []string `yaml:"origins"`
}

func (c *CORS) validate(found *strictyaml.Problems) {
	if c == nil {
		return
	}
	for i, allowed := range c.Origins {
		if allowed != "*" && hostname.NormalizeOrigin(allowed) == "" {
			found.Add(fmt.Sprintf("$.http.cors.origins[%d]", i),
				`each entry of http.cors.origins must be "*" or one ASCII origin without a path or wildcard, such as https://app.example.com`)
		}
	}
}
