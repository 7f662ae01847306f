package cli

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/spf13/cobra"

	"github.com/psych-systems/psych-go/access"
	"github.com/psych-systems/psych-go/internal/base/userid"
	"github.com/psych-systems/psych-go/messages"
)

func (p *program) tokenCommand() *cobra.Command {
	var scope, into string
	var roles []string
	cmd := &cobra.Command{
		Use:   "token --scope TENANT/PRINCIPAL",
		Short: "Create an access token for the HTTP API",
		Long: `Create an access token for the HTTP API.

The token is printed once, to standard output, and is not stored. Its entry holds only
a hash, and belongs in the file that http.tokens names; --into appends it there.`,
		Example: `  runtime token --scope acme/ann --into tokens.yaml
  runtime token --scope acme/ann --role approver --into tokens.yaml`,
		Args: cobra.NoArgs,
		RunE: func(*cobra.Command, []string) error {
			held, err := messages.ParseScope(scope)
			if err != nil {
				return err
			}
			if held.Principal == "" {
				return usageError("--scope must name a principal, as in acme/ann, because decisions record their author", nil)
			}
			if err := userid.Check(held.Principal); err != nil {
				return usageError(err.Error(), nil)
			}
			for _, role := range roles {
				if !access.Role(role).Known() {
					return usageError(fmt.Sprintf("unknown role %q; the roles are operator, approver, self_approver, admin, delegate, metrics and approver:GROUP, with a lowercase group", role), nil)
				}
			}
			token, digest := access.New()
			entry := fmt.Sprintf("- {sha256: %s, tenant: %q, principal: %q, roles: [%s]}\n", digest, held.Tenant, held.Principal, strings.Join(roles, ", "))
			if into == "" {
				fmt.Fprint(p.err, entry)
			} else if err := appendToken(into, entry); err != nil {
				return &workError{fmt.Errorf("the entry cannot be added: %w", err)}
			}
			_, err = fmt.Fprintln(p.out, token.Reveal())
			return err
		},
	}
	cmd.Flags().StringVar(&scope, "scope", "", "the token's owner, as `TENANT/PRINCIPAL`")
	cmd.Flags().StringSliceVar(&roles, "role", nil, "additional roles: operator, approver, approver:GROUP, self_approver, admin, delegate or metrics")
	known := []string{"operator", "approver", "self_approver", "admin", "delegate", "metrics"}
	_ = cmd.RegisterFlagCompletionFunc("role", cobra.FixedCompletions(known, cobra.ShellCompDirectiveNoFileComp))
	cmd.Flags().StringVar(&into, "into", "", "append the entry to this tokens `FILE` instead of printing it to standard error")
	_ = cmd.MarkFlagRequired("scope")
	return cmd
}

// appendToken appends an entry to a tokens file, creating it if necessary. It uses a single write, because a
// serving process reads the file on each request. It leaves the file unchanged if the result would be invalid.
func appendToken(path, entry string) error {
	before, err := os.ReadFile(path)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	if bytes.ContainsRune(before, 0) {
		return fmt.Errorf("%s is not UTF-8; save it as UTF-8, or add the entry in an editor", path)
	}
	if len(before) > 0 && !bytes.HasSuffix(before, []byte("\n")) {
		entry = "\n" + entry
	}
	if err := access.CheckTokens(path, append(before, entry...)); err != nil {
		return err
	}
	file, err := os.OpenFile(path, os.O_APPEND|os.O_CREATE|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = file.WriteString(entry)
	return errors.Join(err, file.Close())
}
