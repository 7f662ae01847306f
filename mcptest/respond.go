package mcptest

import (
	"fmt"
	"net/http"
	"time"

	"github.com/psych-systems/psych-go/internal/base/backoff"
)

// In the bodies below, $ID expands to the request's ID, and $REPLY runs the tool and expands to the ordinary
// JSON-RPC reply on one line. On an HTTPSSE server these behaviours respond to the POST itself, unless they
// write events.

// Status responds with an HTTP status and a body; an empty contentType sends none.
func Status(status int, contentType, body string) Behaviour {
	return Do(fmt.Sprintf("status %d", status), func(x *Exchange) {
		w := x.Writer()
		w.Header()["Content-Type"] = nil // disable content sniffing
		if contentType != "" {
			w.Header().Set("Content-Type", contentType)
		}
		text := x.fill(body)
		w.WriteHeader(status)
		writeFlushed(w, text)
	})
}

// Body responds 200 with a body of that content type; "" sends none.
func Body(contentType, body string) Behaviour {
	return Status(http.StatusOK, contentType, body).Named(fmt.Sprintf("a body of type %q", contentType))
}

// JSON responds 200 with a JSON body.
func JSON(body string) Behaviour { return Body("application/json", body).Named("a JSON body") }

// Accepted responds 202 with nothing, as if the request were a notification.
func Accepted() Behaviour { return Status(http.StatusAccepted, "", "").Named("202 without a body") }

// Unauthorized responds 401 with a WWW-Authenticate header; "" sends none.
func Unauthorized(challenge string) Behaviour {
	return Header("WWW-Authenticate", challenge).Then(Status(http.StatusUnauthorized, "", "")).Named("401")
}

// Forbidden responds 403 with a WWW-Authenticate header; "" sends none.
func Forbidden(challenge string) Behaviour {
	return Header("WWW-Authenticate", challenge).Then(Status(http.StatusForbidden, "", "")).Named("403")
}

// TooMany responds 429 with a Retry-After header; "" omits it.
func TooMany(retryAfter string) Behaviour {
	return Header("Retry-After", retryAfter).Then(Status(http.StatusTooManyRequests, "", "")).Named("429")
}

// Redirect responds with a redirecting status (301, 302, 303, 307, 308) to a URL.
func Redirect(status int, url string) Behaviour {
	return Header("Location", url).Then(Status(status, "", "")).Named(fmt.Sprintf("redirect %d", status))
}

// Header sets a header of the response that follows; an empty value sets none. It sends no
// response.
func Header(name, value string) Behaviour {
	return Do("header "+name, func(x *Exchange) {
		if value != "" {
			x.writer.Header().Set(name, value)
		}
	})
}

// Delay waits before it continues. It sends no response.
func Delay(d time.Duration) Behaviour {
	return Do(fmt.Sprintf("after %v", d), func(x *Exchange) { _ = backoff.Sleep(x.Context(), d) })
}

// Until waits until a channel is closed, or the client disconnects. It sends no response.
func Until(released <-chan struct{}) Behaviour {
	return Do("when released", func(x *Exchange) {
		select {
		case <-released:
		case <-x.Context().Done():
		}
	})
}

// Tell sends on a channel when a request reaches this step. It sends no response.
func Tell(reached chan<- struct{}) Behaviour {
	return Do("telling", func(x *Exchange) {
		select {
		case reached <- struct{}{}:
		case <-x.Context().Done():
		}
	})
}

// Execute runs the tool but withholds its reply. Later steps may drop or delay the reply,
// as in Execute().Then(Tell(made), Until(released)).
func Execute() Behaviour {
	return Do("executed", func(x *Exchange) { x.Reply() })
}

// Ordinary responds as an ordinary server.
func Ordinary() Behaviour { return Do("ordinary", (*Exchange).Ordinary) }
