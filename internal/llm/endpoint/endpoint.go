package endpoint

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"
	"golang.org/x/net/http/httpguts"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/secret"
)

const (
	defaultIdle      = 60 * time.Second
	defaultPause     = 6 * time.Minute // Claude can be silent for 330 s; a Run's default deadline is longer
	defaultFirstByte = 10 * time.Minute
	defaultAttempts  = 6
)

// Options configures an endpoint's address, credentials, timeouts and retries.
type Options struct {
	// BaseURL is the absolute http or https URL to which the API's path is appended, such as
	// https://api.openai.com/v1. Its query is sent with every request and never appears in an
	// error.
	BaseURL string
	// Client sends the requests. It is required, so that the caller controls egress. Redirects
	// are never followed.
	Client *http.Client
	// Key returns the endpoint's key before each HTTP request. If it is nil or returns a zero
	// Text, no key is sent.
	Key func(context.Context) (secret.Text, error)
	// CredentialHeader is the header that carries the key. "" selects the API's usual header. In Authorization, the key
	// is sent as a bearer token. In any other header, it is sent without a prefix.
	CredentialHeader string
	// Headers are added to every request.
	Headers map[string]string
	// Images specifies whether the endpoint's models accept images and files:
	//
	//   - If it is nil, they are sent, and replaced by placeholders if a model rejects them.
	//   - If it is false, placeholders are always sent.
	//   - If it is true, a rejection is taken to concern only those images, so later requests still include others.
	Images *bool
	// InlineReasoning specifies whether a Run removes reasoning in tags such as <think> from the start of a response's
	// text. If it is nil, the Run does. Set it to false if the server returns reasoning separately.
	InlineReasoning *bool
	// UserKey, unless it is zero, makes each request identify its Scope to the provider, by a hash with this key. Use one
	// random key on all nodes. A value in a request's ExtraBody takes precedence.
	UserKey secret.Text
	// CacheMarkers specifies whether requests have cache_control markers, without which Claude does not cache a prompt.
	// If it is nil, requests to the Messages API always have markers. Requests to other APIs then have markers only if
	// the model ID names Claude.
	// The value false also omits the cache breakpoints of GPT-5.6 and later.
	CacheMarkers *bool
	// CacheTTL is the cache lifetime that the markers request: 5 minutes or 1 hour. 0 means 5 minutes.
	CacheTTL time.Duration
	// FirstByte is the timeout for the first byte of the response body. 0 means Idle if
	// that is set, and otherwise 10 minutes.
	FirstByte time.Duration
	// Idle is the timeout between bytes of the response, after the first. 0 means 60 s, or 5 minutes for the Responses
	// API. With 0, the timeout also rises to 6 minutes while the model may be reasoning or writing a tool call, because
	// some APIs send nothing meanwhile.
	Idle time.Duration
	// Attempts is the maximum number of attempts. 0 means 6. The delays between six attempts total at most about 15 s,
	// unless the endpoint requests longer ones.
	Attempts int
	// Backoff is the maximum delay before the second attempt. It doubles for each later one, up
	// to 8 s; 0 means 500 ms.
	Backoff time.Duration
	// Queue specifies whether the requests of Runs wait in a shared queue once the provider keeps responding with 429. If
	// it is nil, they do. If it is false, each request backs off separately.
	Queue *bool
	// Logger logs retries. It may be nil.
	Logger *zap.Logger
}

// Endpoint sends requests to one URL of a model API. It is safe for concurrent use.
type Endpoint struct {
	options Options
	dialect Dialect
	// header is sent with every request.
	header http.Header
	// private lists the header and query values to redact from errors.
	private []string
	// url is the request URL. host identifies the endpoint in error messages.
	url, host string
	client    http.Client
	// firstByte is the timeout for the first byte of a response body, and idle the timeout between later bytes. pause
	// is the longer timeout that replaces idle while the model may be working silently; see [Answer].
	firstByte, idle, pause time.Duration
}

// Dialect holds the HTTP details of an API.
type Dialect struct {
	// Path is appended to the base URL, as in /chat/completions.
	Path string
	// Header is added to every request.
	Header map[string]string
	// Credential is the name of the header that carries the API key, and Scheme is the text before the key, such as
	// "Bearer ".
	Credential, Scheme string
	// Idle is the default of [Options.Idle]; 0 means 60 s.
	Idle time.Duration
}

// Answer decodes one response incrementally. It may have two optional methods. If it has ContentBytes() int, the
// response fails once that method returns more than 32 MiB. If it has MayPause() bool, the default idle timeout is 6
// minutes while that method returns true.
type Answer interface {
	// Take decodes one event, or a complete JSON response, and passes its text to onText. It reports whether
	// the event is the last.
	Take(data []byte, onText func(piece string)) (over bool, failed *Fault)
	// Finished reports whether the endpoint has marked the response as finished.
	Finished() bool
}

// New returns an endpoint. It opens no connection, and fails with [failure.SpecInvalid] if
// the options are invalid.
func New(options Options, dialect Dialect) (*Endpoint, error) {
	base, err := url.Parse(options.BaseURL)
	switch {
	case err != nil:
		// The parser's error quotes the URL, which may contain a password.
		return nil, invalid("the model's base URL cannot be parsed")
	case base.Scheme != "http" && base.Scheme != "https", base.Host == "":
		return nil, invalid("the model's base URL is not an absolute http or https URL")
	case base.User != nil:
		return nil, invalid("the model's base URL must not contain a user name or password")
	case strings.Contains(options.BaseURL, "#"):
		return nil, invalid("the model's base URL must not have a fragment")
	case base.ForceQuery, strings.Contains(base.RawQuery, " "):
		return nil, invalid("the query of the model's base URL must not be empty or contain spaces")
	case options.FirstByte < 0:
		return nil, invalid("the model's first-byte timeout must not be negative")
	case options.CacheTTL != 0 && options.CacheTTL != 5*time.Minute && options.CacheTTL != time.Hour:
		return nil, invalid("the model's cache lifetime must be 5m or 1h")
	case options.Client == nil:
		return nil, invalid("the model needs an HTTP client")
	case options.Idle < 0:
		return nil, invalid("the model's idle timeout must not be negative")
	case options.Attempts < 0:
		return nil, invalid("the model's number of attempts must not be negative")
	case options.Backoff < 0:
		return nil, invalid("the model's retry backoff must not be negative")
	}
	address, query, _ := strings.Cut(options.BaseURL, "?")
	e := &Endpoint{
		options:   options,
		dialect:   dialect,
		url:       strings.TrimSuffix(address, "/") + dialect.Path,
		host:      base.Host,
		client:    *options.Client,
		private:   privateValues(query, options.Headers),
		firstByte: cmp.Or(options.FirstByte, options.Idle, defaultFirstByte),
		idle:      cmp.Or(options.Idle, dialect.Idle, defaultIdle),
		pause:     cmp.Or(options.Idle, defaultPause),
	}
	if query != "" {
		e.url += "?" + query
	}
	if err := e.setHeaders(); err != nil {
		return nil, err
	}
	e.options.Attempts = cmp.Or(e.options.Attempts, defaultAttempts)
	e.options.Backoff = cmp.Or(e.options.Backoff, defaultBackoff)
	e.options.Logger = cmp.Or(e.options.Logger, zap.NewNop())
	// A redirect would carry the key and the conversation to another address.
	e.client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	return e, nil
}

func invalid(message string) error { return failure.New(failure.KindSpecInvalid, message, nil) }

// Ask is like [Endpoint.Send], but never retries after delivering text. It calls begin for
// each attempt; after success, the last Answer holds the response.
func (e *Endpoint) Ask(ctx context.Context, body []byte, begin func() Answer, onText func(piece string)) error {
	return e.Send(ctx, &Call{Body: body, Begin: begin, OnText: onText})
}

// setHeaders validates the configured headers and combines them with the dialect's.
func (e *Endpoint) setHeaders() error {
	e.header = http.Header{"Accept": {"text/event-stream, application/json"}, "Content-Type": {"application/json"}}
	for name, value := range e.dialect.Header {
		e.header.Set(name, value)
	}
	for name, value := range e.options.Headers {
		if err := checkHeader(name, value); err != nil {
			return err
		}
		e.header.Set(name, value)
	}
	name := http.CanonicalHeaderKey(e.options.CredentialHeader)
	if name == "" {
		return nil
	}
	e.dialect.Credential = name
	e.dialect.Scheme = ""
	if name == "Authorization" {
		e.dialect.Scheme = "Bearer "
	}
	return checkHeader(name, "")
}

func checkHeader(name, value string) error {
	if !httpguts.ValidHeaderFieldName(name) {
		// Leave the name out of the error. By mistake it may be a whole header line, such as "Name: secret".
		return invalid("a header name of the model endpoint is not a valid HTTP header name")
	}
	if !httpguts.ValidHeaderFieldValue(value) {
		return invalid(fmt.Sprintf("the model header %q contains a control character", name))
	}
	switch http.CanonicalHeaderKey(name) {
	case "Host", "Content-Length", "Content-Type", "Transfer-Encoding", "Connection":
		return invalid(fmt.Sprintf("the model header %q cannot be set: the client controls it", name))
	}
	return nil
}

// Reach checks that the endpoint can be reached, by sending a HEAD request without a key to the base URL. A response
// with any status counts as success. Reach does not retry. Its errors are like those of [Endpoint.Send].
func (e *Endpoint) Reach(ctx context.Context) error {
	request, err := http.NewRequestWithContext(ctx, http.MethodHead, e.options.BaseURL, http.NoBody)
	if err != nil {
		return invalid("the model's base URL cannot be parsed")
	}
	response, err := e.client.Do(request)
	if err != nil {
		if ctx.Err() != nil {
			return contextError(ctx)
		}
		return e.requestFault(ctx, err).Failure(e.host, "")
	}
	return response.Body.Close()
}
