// Package oauthgrant obtains, stores and refreshes OAuth grants. A token is stored before it is used, and is used only
// under the pool key that it was obtained for. A pool key ([messages.PoolKey]) identifies a connection by tenant,
// principal, server and credential.
//
// A [Keeper] manages the grant of one pool key. The actor in actors/tokenrefresh decides
// when to call it. [Registrations] stores dynamically registered clients, and [Consents]
// tracks each grant's latest consent. Programs that embed the runtime need only
// [grant.AuthorizationRedirect].
//
// # Ownership
//
// Processes coordinate through the token store. A Keeper becomes a grant's owner by incrementing the epoch in
// the ownership record with compare-and-swap. Before a token request it writes a claim: the exclusive right to
// replace the grant's current version. It stores the result only if that claim is unchanged. Other Keepers
// wait for the next version.
//
//	request outcome               claim
//	token stored                  settled by the new version
//	not sent                      released
//	error response                released; invalid_grant deletes the grant
//	no response, 408, 502, 504    kept for 5 s, in which only the same owner may retry
//	owner died                    expires after the request timeout plus 5 s
//
// In the last two cases the refresh token may have been used, and an issuer that detects reuse would revoke the grant.
// If the owner has recorded its failure, another owner sends the token again, but only once the access token has
// expired. If the owner died, no other owner does, and the user must then authorize again. Grants that need no user
// release their claim after any failure.
//
// # Ended grants
//
// Once a connection has had a grant, it never sends a request without a token. After a revocation, for example, a call
// needs a new consent even if the server would accept it anonymously. A new connection that finds no stored grant starts
// without a token, but sends no write if the user has ever logged in.
//
// The record consent/… shows that, because it outlives its grant. A disconnection gives it a new ID, which changes the pool
// key in every process. ended/grant holds the ended grant's issuer and scopes until the next login. Both count towards the
// tenant's quota of token records, and an erasure deletes them. A process of release 0.5.0 reads the new ID as a consent
// without a grant, and ignores ended/grant. It still sends anonymous writes, and a disconnection there deletes the consent.
//
// The next consent has no challenge from the server, because no request was sent. It requests the previous grant's scopes,
// from the authorization server that the well-known resource metadata names, or else from the previous one. If the grant
// ended because the server named a new issuer, the consent goes to that issuer.
//
// A process caches a logged-in user's consent ID for two seconds, and discards it when a connection reports a stale pool
// key. The connection does not rely on that cache. Before a write or an anonymous call, and at most every two seconds before
// other requests, [Keeper.Confirm] compares its grant with the store. It does so again before a request is resent, as in a new
// session, but not between the rounds of a call that the server has started.
//
// # Stored records
//
//	grant/…    tokens, refresh settings and the DPoP key; by pool key and issuer
//	owner/…    the owner and its claim; by pool key
//	client/…   a registered client; by tenant, issuer and registration request
//	consent/…  the ID of the latest consent; by Scope, server and configuration. It outlives the grant
//	ended/…    the issuer and scopes of a user's grant that has ended; by Scope and server
//
// # Failed and unfinished logins
//
// If the server rejects a token and then its replacement, without accepting it once, the user is asked to log in. A
// login on request first tries a refresh, even of an unexpired token, and keeps the old grant until the user has logged
// in. For a grant without a user, invalid_scope or an error from an endpoint that has moved repeats discovery, so that
// only the tools that need a withdrawn scope fail.
//
// If the Spec names no client and none can be registered, no user can log in, so no Run waits. A process cannot detect
// that without a redirect, with both endpoints configured, for connect_server, or if the issuer forbids the
// registration that it offers. Runs then wait, and each login fails with the reason.
//
// While a login page from the API is open, other requests report immediately that they need the login. On a terminal,
// and with a program's own redirect, they wait for it.
package oauthgrant
