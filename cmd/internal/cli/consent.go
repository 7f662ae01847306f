package cli

import (
	"fmt"
	"time"

	"github.com/spf13/cobra"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/cmd/internal/terminal"
	"github.com/psych-systems/psych-go/grant/loopback"
)

const defaultConsentTimeout = 5 * time.Minute

func (p *program) consentFlag(cmd *cobra.Command) {
	cmd.Flags().DurationVar(&p.consentTimeout, "consent-timeout", defaultConsentTimeout, "on a terminal, how long to wait for you to authorize a server")
	_ = cmd.RegisterFlagCompletionFunc("consent-timeout", cobra.NoFileCompletions)
}

// redirect returns an OAuth redirect handler that prints the authorization URL to standard error and receives
// the callback on loopback.
func (p *program) redirect() psych.AuthorizationRedirect {
	return &loopback.Redirect{
		Patience: p.consentTimeout,
		Show: func(about psych.Authorization, authorizationURL string) error {
			_, err := fmt.Fprintf(p.err, "%s requests your authorization for %s. Open this URL in a browser on this machine within %s:\n\n  %s\n\n",
				terminal.Printable(about.Issuer), terminal.Printable(about.URL), p.consentTimeout, terminal.Printable(authorizationURL))
			return err
		},
		Told: func(about psych.Authorization, outcome error) {
			if outcome == nil {
				p.note("%s is authorized", about.URL)
			}
		},
	}
}
