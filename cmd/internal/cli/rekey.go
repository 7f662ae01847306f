package cli

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/cmd/internal/deployment"
	"github.com/psych-systems/psych-go/internal/base/units"
)

func (p *program) rekeyCommand() *cobra.Command {
	return p.configurable(&cobra.Command{
		Use:   "rekey",
		Short: "Encrypt stored secrets and OAuth grants with the current token key",
		Long: `Encrypt stored secrets and OAuth grants with secrets.token_key, so that the keys in
secrets.former_token_keys can be removed.

Other processes may keep serving, once all of them have the new token_key. The command can
be interrupted and repeated, and never migrates the store. It exits with status 1 if a value
still needs another key. See docs/guides/authorization.md.`,
		Example: "  runtime rekey --config runtime.yaml",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, options, err := p.load()
			if err != nil {
				return err
			}
			rewritten, counts, err := d.Rekey(cmd.Context(), options.Logger)
			if err != nil {
				return err
			}
			fmt.Fprintf(p.out, "encrypted %s with the current key\n", units.Plural(rewritten, "value"))
			if counts.Former > 0 {
				return &workError{errors.New("a process is still writing with a former key; give every process the new token_key, and repeat this command")}
			}
			if counts.Missing > 0 {
				return &workError{errors.New(deployment.KeyWarnings(counts)[0])}
			}
			fmt.Fprintln(p.out, "nothing needs a former key; keep it only for older backups")
			return nil
		},
	})
}

// warnAboutKeys counts in the background, because a large token store would delay the start. stop ends the count.
func (p *program) warnAboutKeys(ctx context.Context, d *deployment.Deployment) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var counting sync.WaitGroup
	counting.Go(func() {
		if counts, err := d.CountKeys(ctx); err == nil { // an unusable store or key is reported where it is used
			p.warn(deployment.KeyWarnings(counts))
		}
	})
	return func() { cancel(); counting.Wait() }
}
