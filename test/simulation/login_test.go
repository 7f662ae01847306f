package simulation

import (
	"context"
	"net/url"
	"strings"
	"time"

	psych "github.com/psych-systems/psych-go"
)

// redirect is how one process reaches the users' browsers.
type redirect struct{ *process }

// Begin implements [psych.AuthorizationRedirect].
func (r redirect) Begin(_ context.Context, about psych.Authorization) (psych.Redirection, error) {
	return &login{process: r.process, user: r.userOf(about.Scope), server: r.serverAt(about.URL)}, nil
}

// login is one visit of the issuer's authorization page. The user always consents.
type login struct {
	*process
	user   *user
	server *server
	state  string
	scopes []string
}

// RedirectURI implements [psych.Redirection].
func (*login) RedirectURI() string { return "http://127.0.0.1:7777/callback" }

// Visit implements [psych.Redirection].
func (l *login) Visit(_ context.Context, page string) error {
	parsed, err := url.Parse(page)
	if err != nil {
		return err
	}
	l.state = parsed.Query().Get("state")
	l.scopes = strings.Fields(parsed.Query().Get("scope"))
	l.count("logins")
	l.log("%s: %s must log in at %s for %q", l.process, l.user, l.server, l.scopes)
	l.locked(l.checkIsNeeded)
	return nil
}

// Callback implements [psych.Redirection].
func (l *login) Callback(ctx context.Context) (url.Values, error) {
	delay := 200*time.Millisecond + l.upTo(time.Second)
	if l.sometimes(absentUser, 3) {
		delay = l.upTo(40 * time.Second)
	}
	select {
	case <-time.After(delay):
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	code := l.unique("code")
	l.locked(func() { l.issuer.codes[code] = &grant{owner: l.user, server: l.server, scopes: l.scopes} })
	return url.Values{"code": {code}, "state": {l.state}}, nil
}

// Finish implements [psych.Redirection].
func (*login) Finish(error) {}
