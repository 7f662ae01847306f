package policy

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/psych-systems/psych-go/messages"
)

const defaultMaxProcesses = 32

// setLaunchers compiles the stdio settings. A nil Launchers list permits nothing, unlike the tenant's other
// lists.
func (r *rules) setLaunchers(tenant Tenant) (err error) {
	r.maxProcesses = tenant.MaxProcesses
	if r.maxProcesses < 0 {
		return errors.New("MaxProcesses must not be negative")
	}
	if r.launchers, err = nameSet(append([]string{}, tenant.Launchers...)); err != nil {
		return fmt.Errorf("launchers: %w", err)
	}
	return nil
}

// checkLauncher denies the use of a launcher that the tenant was not granted. A host server is addressed like a launcher
// but needs no grant, because only an operator may publish a Spec that names one.
func (r *rules) checkLauncher(use Use) error {
	if use.isHostServer {
		return nil
	}
	if name, ok := messages.LauncherOf(use.URL); ok && !r.launchers.Permits(name) {
		return deniedBySetting(nil, fmt.Sprintf("tenant %q may not use the launcher %q", use.Tenant, name), ": the tenant's launchers setting does not list it")
	}
	return nil
}

// MaxProcesses returns how many stdio servers a tenant may run on one node.
func (p *Policy) MaxProcesses(tenant string) int {
	return cmp.Or(p.rulesOf(tenant).maxProcesses, defaultMaxProcesses)
}
