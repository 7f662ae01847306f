package a2abridge_test

import (
	"net/url"
	"testing"

	"github.com/psych-systems/psych-go/internal/mcp/a2abridge"
)

func TestParseCard_SelectsInterface(t *testing.T) {
	const (
		current     = `{"url":"https://a.example/new","protocolBinding":"JSONRPC","protocolVersion":"1.0"}`
		legacy      = `{"url":"https://a.example/old","protocolBinding":"JSONRPC","protocolVersion":"0.3"}`
		unversioned = `{"url":"https://a.example/any","protocolBinding":"JSONRPC"}`
	)
	for card, want := range map[string]string{
		`{"supportedInterfaces":[` + legacy + `,` + unversioned + `,` + current + `]}`: "1.0 /new",
		`{"supportedInterfaces":[` + legacy + `,` + unversioned + `]}`:                 "1.0 /any",
		`{"supportedInterfaces":[` + legacy + `]}`:                                     "0.3 /old",
		`{"url":"https://b.example/","supportedInterfaces":[` + current + `]}`:         "1.0 /new",
		`{"url":"https://a.example/old"}`:                                              "0.3 /old",
		`{"url":"a.example:1","protocolVersion":"0.3.0","preferredTransport":"GRPC",
			"additionalInterfaces":[{"url":"https://a.example/rest","transport":"HTTP+JSON"}]}`: "0.3 /rest",
		`{"url":"https://a.example/rest","preferredTransport":"HTTP+JSON",
			"additionalInterfaces":[{"url":"https://a.example/rpc","transport":"JSONRPC"}]}`: "0.3 /rpc",
	} {
		got, err := a2abridge.ParseCard([]byte(card), &url.URL{Scheme: "https", Host: "a.example"})
		if err != nil || got.Endpoints[0].Version()+" "+got.Endpoints[0].URL.Path != want {
			t.Errorf("%s: got %+v, %v, want %s", card, got.Endpoints, err, want)
		}
		for _, endpoint := range got.Endpoints {
			if endpoint.URL.Host != "a.example" {
				t.Errorf("%s: has the endpoint %s", card, endpoint.URL)
			}
		}
	}
}
