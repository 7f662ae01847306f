package psych

import (
	"context"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/mcp/stdio"
	"github.com/psych-systems/psych-go/secret"
)

// checkMounts fails if a launcher's read-only mount would show the SQLite store or a secret's file to every tenant's sandbox.
func (r *Runtime) checkMounts(secrets secret.Resolver) error {
	if len(r.options.Launchers) == 0 {
		return nil
	}
	var private []string
	if file, ok := secrets.(*secret.File); ok {
		private = file.Paths()
	}
	store, err := r.features.Internal.Path(context.Background())
	if err != nil {
		return err
	}
	if store != "" {
		private = append(private, store)
	}
	launchers := stdio.Normalize(r.options.Launchers, ".")
	for _, name := range private {
		if err := stdio.CheckHidden(name, launchers); err != nil {
			return failure.New(failure.KindSpecInvalid, "Options.Launchers: "+err.Error(), err)
		}
	}
	return nil
}
