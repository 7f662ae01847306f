package cloud

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"regexp"
	"strings"

	"github.com/psych-systems/psych-go/failure"
)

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
