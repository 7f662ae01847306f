package cloud

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"mime"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/aws/smithy-go/eventstream"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/llm/endpoint"
)

// maxFrameBytes limits one frame of an event stream.
const maxFrameBytes = 16 << 20

// bedrockModelID matches the ID or ARN of a model or an inference profile.
var bedrockModelID = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._:/-]*$`)

// bedrockRuntime matches the hosts of Bedrock's runtime service, including FIPS and VPC endpoints.
var bedrockRuntime = regexp.MustCompile(`(?i)(^|\.)bedrock-runtime(-fips)?\.[a-z0-9-]+\.((vpce\.)?amazonaws\.(com|com\.cn|eu)|api\.aws)$`)

// UseInvokeModel makes the platform send Messages requests to Bedrock's InvokeModelWithResponseStream under base.
func (p *Platform) UseInvokeModel(base *url.URL) {
	p.AdaptRequest = func(request *http.Request) error { return invoke(request, base) }
	p.AdaptResponse = translateStream
}

// AttachKey adapts a Messages endpoint that has an API key instead of an identity. A base URL such as
// https://bedrock-runtime.us-east-1.amazonaws.com has no /v1/messages, so its requests go to InvokeModel, with the
// key as a bearer token. Other endpoints are left as they are.
func AttachKey(options *endpoint.Options) {
	base, err := url.Parse(options.BaseURL)
	if err != nil || !bedrockRuntime.MatchString(base.Hostname()) || strings.Trim(base.Path, "/") != "" {
		return
	}
	adapter := &transport{next: options.Client.Transport}
	adapter.platform.UseInvokeModel(base)
	options.Client = &http.Client{Transport: adapter}
}

// invoke converts a Messages request to InvokeModelWithResponseStream, which has the model in its path, and the
// API version and beta features in its body.
func invoke(request *http.Request, base *url.URL) error {
	body, err := EditBody(request, "model", "stream", "anthropic_version", "anthropic_beta")
	if err != nil {
		return err
	}
	id, err := body.ModelID("Bedrock", bedrockModelID)
	if err != nil {
		return err
	}
	added := map[string]any{"anthropic_version": "bedrock-2023-05-31"}
	var betas []string
	if given := body.Removed["anthropic_beta"]; given != nil && json.Unmarshal(given, &betas) != nil {
		added["anthropic_beta"] = given // Bedrock reports what is wrong with it
	} else {
		betas = append(betas, strings.Fields(strings.ReplaceAll(strings.Join(request.Header.Values("Anthropic-Beta"), " "), ",", " "))...)
		slices.Sort(betas)
		if len(betas) > 0 {
			added["anthropic_beta"] = slices.Compact(betas)
		}
	}
	request.Header.Del("Anthropic-Beta")
	request.Header.Set("Accept", "application/json")
	if err := body.Apply(added); err != nil {
		return err
	}
	return Reroute(request, base, "/model/"+url.QueryEscape(id)+"/invoke-with-response-stream")
}

// translateStream converts AWS's binary event stream to the server-sent events of the Messages API.
func translateStream(response *http.Response) {
	media, _, _ := mime.ParseMediaType(response.Header.Get("Content-Type"))
	if response.StatusCode/100 == 2 && media == "application/vnd.amazon.eventstream" {
		response.Header.Set("Content-Type", "text/event-stream")
		response.Body = &streamBody{ReadCloser: response.Body, decoder: eventstream.NewDecoder()}
		response.ContentLength = -1
	}
}

// streamBody reads frames and yields server-sent events.
type streamBody struct {
	io.ReadCloser
	decoder *eventstream.Decoder
	pending bytes.Buffer
}

func (b *streamBody) Read(p []byte) (int, error) {
	for b.pending.Len() == 0 {
		frame, err := b.decoder.Decode(io.LimitReader(b.ReadCloser, maxFrameBytes), nil)
		if err != nil {
			return 0, err
		}
		event, err := eventOf(frame)
		if err != nil {
			return 0, fmt.Errorf("invalid Bedrock event: %w", err)
		}
		if len(event) > 0 {
			// A line break in JSON is only white space, but it would end the event's data.
			event = bytes.ReplaceAll(bytes.ReplaceAll(event, []byte("\n"), []byte(" ")), []byte("\r"), []byte(" "))
			fmt.Fprintf(&b.pending, "data: %s\n\n", event)
		}
	}
	return b.pending.Read(p)
}

// eventOf returns the Messages event in a frame, or nothing for a frame of an unknown type.
func eventOf(frame eventstream.Message) ([]byte, error) {
	header := func(name string) string {
		if value := frame.Headers.Get(name); value != nil {
			return value.String()
		}
		return ""
	}
	var payload struct {
		Bytes   []byte `json:"bytes"`
		Message string `json:"message"`
	}
	switch header(":message-type") {
	case "event":
		if header(":event-type") == "chunk" {
			err := json.Unmarshal(frame.Payload, &payload)
			return payload.Bytes, err
		}
	case "exception":
		_ = json.Unmarshal(frame.Payload, &payload) // the exception's type is enough
		return errorEvent(header(":exception-type"), payload.Message)
	case "error":
		return errorEvent(header(":error-code"), header(":error-message"))
	}
	return nil, nil
}

func errorEvent(kind, message string) ([]byte, error) {
	return json.Marshal(map[string]any{"type": "error", "error": map[string]string{"type": kind, "message": message}})
}

// ModelID returns the removed member "model", for use in a URL's path. A Spec chooses the ID, so it must match
// the vendor's pattern: otherwise a tenant could direct the operator's credential to another route.
func (b *Body) ModelID(vendor string, pattern *regexp.Regexp) (string, error) {
	var id string
	if json.Unmarshal(b.Removed["model"], &id) != nil || !pattern.MatchString(id) || strings.Contains(id, "..") {
		return "", failure.New(failure.KindEgressDenied, fmt.Sprintf("the request was not sent, because %.80q is not a valid %s model ID", id, vendor), nil)
	}
	return id, nil
}

// Reroute sends a Messages request to a route under base. The route is an escaped path. A tenant's own key
// becomes a bearer token, because these routes ignore X-Api-Key.
func Reroute(request *http.Request, base *url.URL, route string) (err error) {
	if key := request.Header.Get("X-Api-Key"); key != "" {
		request.Header.Del("X-Api-Key")
		request.Header.Set("Authorization", "Bearer "+key)
	}
	request.URL.RawPath = strings.TrimSuffix(base.EscapedPath(), "/") + route
	request.URL.Path, err = url.PathUnescape(request.URL.RawPath)
	return err
}
