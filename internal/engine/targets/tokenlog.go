package targets

import (
	"errors"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/mcp/oauth"
	"github.com/psych-systems/psych-go/messages"
	"github.com/psych-systems/psych-go/spec"
)

// warnOfTokenFailure logs a token request that has failed despite its retries, if the operator may have to act.
func (k *keyDialer) warnOfTokenFailure(config *messages.Grant, server string, err error) {
	isShutdown := failure.KindOf(err) == failure.KindCancelled
	if isShutdown || needsOnlyLogin(config, err) {
		return
	}
	url := k.key.URL()
	k.Warnings.LogForTenant(k.key.Scope().Tenant, url, "token requests are failing",
		zap.String("url", secretname.Address(url)),
		zap.String("server", server),
		zap.String("error", secretname.Mask(err.Error(), url)))
}

// needsOnlyLogin reports whether a token request failed because a user's grant has ended, which is a normal event. A login
// does not help if the issuer rejects a preregistered client, whereas it registers a forgotten dynamic client again.
func needsOnlyLogin(config *messages.Grant, err error) bool {
	hasUser := config.GetType() == spec.GrantAuthorizationCode || config.GetType() == spec.GrantTokenExchange
	if !hasUser || failure.KindOf(err) != failure.KindAuthorizationRequired {
		return false
	}
	_, clientRejected := errors.AsType[*oauth.ClientForgotten](err)
	return !clientRejected || config.GetClientId() == ""
}
