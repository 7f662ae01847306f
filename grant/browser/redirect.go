package browser

import (
	"cmp"
	"context"
	"errors"
	"net/url"
	"slices"
	"time"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/grant"
	"github.com/psych-systems/psych-go/internal/base/backoff"
	"github.com/psych-systems/psych-go/internal/base/modeltext"
	"github.com/psych-systems/psych-go/internal/mcp/oauthgrant"
	"github.com/psych-systems/psych-go/tokenstore"
)

// storeTimeout limits the write of a flow's result, which may happen after its deadline.
const storeTimeout = 5 * time.Second

// Redirect is a [grant.AuthorizationRedirect] for web applications.
type Redirect struct {
	// Store is the token store that all processes share.
	Store tokenstore.Store
	// Back is the callback URL. Its handler must pass the query to [Redirect.Return].
	Back string
}

var _ grant.AuthorizationRedirect = (*Redirect)(nil)

// Begin implements [grant.AuthorizationRedirect]. It returns failure.AuthorizationRequired
// if the user has no open flow or the Spec's redirect URIs exclude the flow's callback URL.
func (r *Redirect) Begin(ctx context.Context, about grant.Authorization) (grant.Redirection, error) {
	f := &flow{redirect: r, key: keyOf(about.Scope, about.URL)}
	err := r.update(ctx, f.key, "", func(found *record) error {
		f.redirectURI = cmp.Or(found.RedirectURI, r.Back)
		if len(about.RedirectURIs) > 0 && !slices.Contains(about.RedirectURIs, f.redirectURI) {
			what := oauthgrant.LoginRequired(about.Server)
			return modeltext.Failure(failure.KindAuthorizationRequired, what, ", but its redirect_uris do not include "+f.redirectURI, oauthgrant.ErrNotStarted)
		}
		if found.Proof == "" || found.Taken {
			return errFlowGone
		}
		f.proof = found.Proof
		found.Taken = true
		return nil
	})
	if errors.Is(err, errFlowGone) {
		return nil, failure.New(failure.KindAuthorizationRequired, oauthgrant.LoginRequired(about.Server), oauthgrant.ErrNotStarted)
	}
	return f, err
}

// flow is the grant owner's handle on one flow of a [Redirect].
type flow struct {
	redirect    *Redirect
	key         tokenstore.Key
	proof       string
	redirectURI string
}

// RedirectURI implements [grant.Redirection].
func (f *flow) RedirectURI() string { return f.redirectURI }

// Visit implements [grant.Redirection].
func (f *flow) Visit(ctx context.Context, authorizationURL string) error {
	return f.redirect.update(ctx, f.key, f.proof, func(found *record) error {
		found.Page = authorizationURL
		return nil
	})
}

// Callback implements [grant.Redirection].
func (f *flow) Callback(ctx context.Context) (url.Values, error) {
	found, err := f.await(ctx, func(stored record) bool { return stored.Back != nil || stored.Detached })
	if err == nil && found.Back == nil {
		oauthgrant.Detach(ctx)
		found, err = f.await(ctx, func(stored record) bool { return stored.Back != nil })
	}
	if errors.Is(err, errFlowGone) {
		return nil, context.DeadlineExceeded // the user restarted or abandoned the flow
	}
	return found.Back, err
}

// await is like [Redirect.await], but outlasts an outage of the token store, because the user is still logging in.
func (f *flow) await(ctx context.Context, wanted func(record) bool) (record, error) {
	for {
		found, err := f.redirect.await(ctx, f.key, f.proof, wanted)
		if !errors.Is(err, tokenstore.ErrAway) {
			return found, err
		}
		if err := backoff.Sleep(ctx, pollInterval); err != nil {
			return record{}, err
		}
	}
}

// Finish implements [grant.Redirection].
func (f *flow) Finish(outcome error) {
	ctx, cancel := context.WithTimeout(context.Background(), storeTimeout)
	defer cancel()
	// The error can be ignored: no caller waits for a deleted flow, and a flow whose result cannot be written
	// expires.
	_ = f.redirect.update(ctx, f.key, f.proof, func(found *record) error {
		found.Ended = true
		found.Page = ""
		found.Back = nil
		if outcome != nil {
			found.Kind = failure.KindOf(outcome)
			found.Why = outcome.Error()
		}
		return nil
	})
}
