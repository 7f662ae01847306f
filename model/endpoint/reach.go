package endpoint

import (
	"context"
	"net/http"
)

// Reach sends a request without a key to the base URL. Any response counts as success. It
// fails like [Endpoint.Ask].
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
