package a2abridge

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/hostname"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
)

const (
	cardPath = "/.well-known/agent-card.json"

	bindingJSONRPC = "JSONRPC"
	bindingREST    = "HTTP+JSON"
)

// CardURL returns the URL of a peer's agent card. A URL that ends in ".json" is that of the card itself.
func CardURL(peer *url.URL) *url.URL {
	if strings.HasSuffix(peer.Path, ".json") {
		return peer
	}
	return below(peer, cardPath)
}

// OriginCardURL returns the well-known location of the agent card on a peer's host.
func OriginCardURL(peer *url.URL) *url.URL {
	return &url.URL{Scheme: peer.Scheme, Host: peer.Host, Path: cardPath}
}

// below appends an escaped path to a URL. Unlike [url.URL.JoinPath], it does not resolve "..".
func below(base *url.URL, escaped string) *url.URL {
	joined := *base
	joined.RawPath = strings.TrimSuffix(base.EscapedPath(), "/") + escaped
	joined.Path, _ = url.PathUnescape(joined.RawPath) // both parts are validly escaped
	return &joined
}

// Card is an agent card.
type Card struct {
	// Endpoints lists the interfaces that this client supports, in the agent's order of preference. It is not empty.
	Endpoints []Endpoint
	// Tools is the result of tools/list.
	Tools []byte
}

// ParseCard reads the agent card of the peer at the given URL. Every interface that this client could use must have
// the peer's origin, because requests to it carry the peer's credential. The card's other URLs are never contacted.
// An error is a phrase such as "has ...".
func ParseCard(raw []byte, peer *url.URL) (card Card, err error) {
	if !rawjson.IsObject(raw) {
		return Card{}, errors.New("is not a JSON object")
	}
	each(member(raw, "supportedInterfaces"), func(one []byte) {
		binding, version := text(one, "protocolBinding"), text(one, "protocolVersion")
		if err != nil || binding != bindingJSONRPC && binding != bindingREST || version != Version && !strings.HasPrefix(version, Version+".") {
			return
		}
		switch at, invalid := url.Parse(text(one, "url")); {
		case invalid != nil || at.Host == "" || at.User != nil:
			err = errors.New("has an interface whose URL is not absolute or contains a user name")
		case !hostname.SameOrigin(at, peer):
			err = fmt.Errorf("names an interface at %s, which is not the peer's origin; correct the card or the peer's url", hostname.Origin(at))
		case len(card.Endpoints) < maxEndpoints:
			card.Endpoints = append(card.Endpoints, Endpoint{URL: at, REST: binding == bindingREST, tenant: text(one, "tenant")})
		}
	})
	if err != nil {
		return Card{}, err
	}
	if len(card.Endpoints) == 0 {
		return Card{}, fmt.Errorf("lists no %s or %s interface for A2A %s under supportedInterfaces", bindingJSONRPC, bindingREST, Version)
	}
	// The tool has no annotations, so its class is write and a call is never repeated.
	card.Tools = encode(object{"tools": []object{{"name": toolcall.PeerTool, "description": describe(raw), "inputSchema": json.RawMessage(toolcall.AgentSchema)}}})
	return card, nil
}

// maxEndpoints limits the interfaces that are kept from one card.
const maxEndpoints = 16

// EndpointAt returns the card's interface that has the given URL.
func (c Card) EndpointAt(at *url.URL) (Endpoint, bool) {
	for _, endpoint := range c.Endpoints {
		if strings.TrimSuffix(endpoint.URL.Path, "/") == strings.TrimSuffix(at.Path, "/") && endpoint.URL.RawQuery == at.RawQuery {
			return endpoint, true
		}
	}
	return Endpoint{}, false
}

// describe returns the tool's description: what the card says about the agent and its skills.
func describe(card []byte) string {
	var b strings.Builder
	b.WriteString("Delegate a task to a remote agent and wait for its result.")
	line := func(prefix string, of []byte) {
		name, description := text(of, "name"), text(of, "description")
		if name != "" && description != "" {
			b.WriteString(prefix + name + ": " + description)
		} else if either := cmp.Or(name, description); either != "" {
			b.WriteString(prefix + either)
		}
	}
	line("\n", card)
	each(member(card, "skills"), func(skill []byte) { line("\n- ", skill) })
	return b.String()
}

func encode(value object) []byte {
	encoded, _ := json.Marshal(value) // strings, numbers and validated JSON
	return encoded
}
