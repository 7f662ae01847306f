// Package bridge converts between the types of package psych and those of the engine, for the other packages of this module.
//
// A program gives httpapi, gateway, telemetry and psychtest only public values, whose contents are unexported. An
// exported accessor would make the engine part of the public API. So package psych sets the functions here when it is
// initialized. This package cannot import psych, so they take and return its types as any, and panic for another type.
package bridge

import (
	"github.com/psych-systems/psych-go/internal/engine"
	"github.com/psych-systems/psych-go/spec"
)

var (
	// Engine returns the engine of a *psych.Runtime.
	Engine func(runtime any) *engine.Engine
	// Runtime returns a *psych.Runtime for an engine.
	Runtime func(*engine.Engine) any
	// RuntimeOfFile is like Runtime, but the result rejects changes to its settings, and knows the file's Specs.
	RuntimeOfFile func(*engine.Engine, File) any
	// Config converts a psych.Options.
	Config func(options any) engine.Config
)

// File is the configuration file of a runtime.
type File struct {
	Path string
	// Specs returns the Specs that the file currently publishes, by name.
	Specs func() map[string]spec.Version
}
