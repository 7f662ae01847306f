// Package accessbridge gives the command the settings of package access that are not part of the public API.
//
// Package access sets the function here when it is initialized. This package cannot import access, so the function takes
// the authenticator as any, and panics for another type.
package accessbridge

import "go.uber.org/zap"

// SetOIDCLogger makes an *access.OIDC warn when a token lists operator or approver, but its options do not name that role.
// The warning gives the line to add to a configuration file. Call it before the first Authenticate.
var SetOIDCLogger func(oidc any, logger *zap.Logger)
