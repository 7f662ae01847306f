package targets

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/messages"
)

// grantCheck compares a connection's grant with the token store, where another process may have changed it. Its methods
// return the errors of [oauthgrant.Keeper.Confirm].
type grantCheck struct {
	keeper *oauthgrant.Keeper
	// confirmed is shared by all sessions of keeper; see [keyDialer.confirmed].
	confirmed *atomic.Pointer[time.Time]
}

// confirmInterval is how long reads may keep using a grant that another process has replaced or deleted.
const confirmInterval = 2 * time.Second

// confirmRead checks the grant against the token store, unless that was done within confirmInterval.
func (c grantCheck) confirmRead(ctx context.Context) error {
	if last := c.confirmed.Load(); last != nil && time.Since(*last) < confirmInterval {
		return nil
	}
	return c.confirm(ctx)
}

// confirm checks the grant against the token store.
func (c grantCheck) confirm(ctx context.Context) error {
	start := time.Now()
	if err := c.keeper.Confirm(ctx); err != nil {
		return err
	}
	c.confirmed.Store(&start)
	return nil
}

// confirmCall checks that a call may be sent. It returns the version of the current token, and whether the call would be sent
// without one.
//
// A write, and any call without a token, always waits for the token store. If the user's grant has ended, the server would
// execute a write as an anonymous user, so confirmCall demands a token instead.
func (c grantCheck) confirmCall(ctx context.Context, call *messages.CallTool) (version uint64, anonymous bool, err error) {
	_, version, err = c.keeper.Value(ctx)
	if errors.Is(err, messages.ErrStaleKey) {
		return 0, false, err
	}
	anonymous = version == 0 && err == nil
	switch {
	case call.GetCancelTask():
		err = nil // a disconnection deletes the grant first, and then cancels its tasks
	case isWrite(call), anonymous:
		err = c.confirm(ctx)
	default:
		err = c.confirmRead(ctx)
	}
	if err != nil {
		return 0, false, err
	}
	if isWrite(call) && version == 0 && c.keeper.HasLoggedIn() {
		return 0, false, &messages.TokenSpentError{}
	}
	return version, anonymous, nil
}

// recheck implements mcpwire.Options.Recheck.
func (c grantCheck) recheck(ctx context.Context, call *messages.CallTool) error {
	if call == nil {
		return c.confirmRead(ctx)
	}
	_, _, err := c.confirmCall(ctx, call)
	return err
}

func isWrite(call *messages.CallTool) bool { return !call.GetReadOnly() && call.GetTask() == nil }

// grantCheck returns the check of a target's OAuth grant. The target must have one.
func (k *keyDialer) grantCheck(target *messages.Target) grantCheck {
	return grantCheck{keeper: k.keeperFor(target.GetGrant(), target.GetServer()), confirmed: &k.confirmed}
}

// recheck returns the value of mcpwire.Options.Recheck for a target. Without OAuth it is nil, because a secret is resolved for
// each request.
func (k *keyDialer) recheck(target *messages.Target) func(context.Context, *messages.CallTool) error {
	if target.GetGrant() == nil {
		return nil
	}
	return k.grantCheck(target).recheck
}
