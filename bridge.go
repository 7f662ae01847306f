package psych

import (
	"github.com/psych-systems/psych-go/internal/api/bridge"
	"github.com/psych-systems/psych-go/internal/engine"
)

func init() {
	bridge.Engine = func(runtime any) *engine.Engine { return runtime.(*Runtime).engine }
	bridge.Runtime = func(built *engine.Engine) any { return &Runtime{engine: built} }
	bridge.RuntimeOfFile = func(built *engine.Engine, file bridge.File) any { return &Runtime{engine: built, file: &file} }
	bridge.Config = func(options any) engine.Config { return options.(Options).config() }
}
