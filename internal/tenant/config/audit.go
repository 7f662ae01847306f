package config

import "github.com/psych-systems/psych-go/internal/base/strictyaml"

// StandardOutput is the value of [Audit.File] that selects standard output.
const StandardOutput = "-"

// Audit configures the audit feed.
type Audit struct {
	// File is the path of the file to append to, or "-" for standard output. SIGHUP reopens it.
	File string `yaml:"file"`
}

func (a Audit) validate(found *strictyaml.Problems) {
	if a.File == "" {
		found.Add("$.audit", `audit.file is missing; give a path, or "-" for standard output`)
	}
}
