// Package console serves a web console in which people chat with agents, build them and approve their calls.
//
// The console is static HTML, CSS and ES modules, with embedded libraries and no build
// step. It is an ordinary client of package httpapi and has only the permissions of the
// user's token. The token is kept in sessionStorage and sent as a header. There are no
// cookies, so other sites cannot forge requests. The user pastes the token, or with [PagesWithSSO]
// signs in at an OpenID Connect provider.
//
// Content from servers, models and tools is shown as text or as sanitized Markdown. Invisible
// and bidirectional control characters are shown as code points. The Content Security
// Policy allows only the console's own scripts, and no remote images.
package console
