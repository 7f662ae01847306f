package a2abridge

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"net/url"
	"slices"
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
	// Endpoints lists the interfaces that this client supports: those of A2A 1.0 first, and otherwise in the agent's
	// order of preference. It is not empty.
	Endpoints []Endpoint
	// Tools is the result of tools/list.
	Tools []byte
}

// ErrOtherOrigin is wrapped by the error for a card whose interface does not have the peer's origin.
var ErrOtherOrigin = errors.New("which is not the peer's origin")

// ParseCard reads the agent card of the peer at the given URL. Every interface that this client could prefer must have
// the peer's origin, because requests to it carry the peer's credential. The card's other URLs are never contacted.
// An error is a phrase such as "has ...".
func ParseCard(raw []byte, peer *url.URL) (card Card, err error) {
	if !rawjson.IsObject(raw) {
		return Card{}, errors.New("is not a JSON object")
	}
	for _, version := range []string{Version, "", LegacyVersion} { // an interface without a version is tried as 1.0
		preferred := len(card.Endpoints) == 0
		eachInterface(raw, func(offered agentInterface) {
			if err != nil || !offered.speaks(version) {
				return
			}
			switch at, invalid := offered.locate(peer); {
			case invalid != nil && preferred:
				err = invalid
			case invalid == nil && len(card.Endpoints) < maxEndpoints:
				card.Endpoints = append(card.Endpoints, Endpoint{
					URL:    at,
					REST:   offered.binding == bindingREST,
					Legacy: version == LegacyVersion,
					tenant: offered.tenant,
				})
			}
		})
	}
	if err != nil {
		return Card{}, err
	}
	if len(card.Endpoints) == 0 {
		return Card{}, fmt.Errorf("lists no %s or %s interface for A2A %s or %s", bindingJSONRPC, bindingREST, Version, LegacyVersion)
	}
	// In HTTP+JSON of A2A 0.3, peers disagree on the encoding of a file; see innerBase64. In JSON-RPC they do not.
	isAmbiguous := func(e Endpoint) bool { return e.Legacy && e.REST }
	card.Endpoints = slices.Concat(slices.DeleteFunc(slices.Clone(card.Endpoints), isAmbiguous),
		slices.DeleteFunc(card.Endpoints, func(e Endpoint) bool { return !isAmbiguous(e) }))
	// The tool has no annotations, so its class is write and a call is never repeated. Pins cover this
	// definition, so it must not change; a Run's offer adds the argument context.
	card.Tools = encode(object{"tools": []object{{
		"name":        toolcall.PeerTool,
		"description": describe(raw),
		"inputSchema": json.RawMessage(toolcall.AgentSchema),
	}}})
	return card, nil
}

// agentInterface is an interface as a card lists it.
type agentInterface struct{ url, binding, version, tenant string }

// eachInterface visits a card's interfaces: those under supportedInterfaces, and then those in the fields of A2A 0.3.
func eachInterface(card []byte, visit func(agentInterface)) {
	each(rawjson.Member(card, "supportedInterfaces"), func(declared []byte) {
		visit(agentInterface{rawjson.Text(declared, "url"), rawjson.Text(declared, "protocolBinding"), rawjson.Text(declared, "protocolVersion"), rawjson.Text(declared, "tenant")})
	})
	version := cmp.Or(rawjson.Text(card, "protocolVersion"), LegacyVersion)
	if at := rawjson.Text(card, "url"); at != "" && strings.HasPrefix(version+".", LegacyVersion+".") {
		visit(agentInterface{url: at, binding: cmp.Or(rawjson.Text(card, "preferredTransport"), bindingJSONRPC), version: version})
		each(rawjson.Member(card, "additionalInterfaces"), func(declared []byte) {
			visit(agentInterface{url: rawjson.Text(declared, "url"), binding: rawjson.Text(declared, "transport"), version: version})
		})
	}
}

// speaks reports whether the interface has a supported binding and the given version. "0.3.0" counts as "0.3".
func (i agentInterface) speaks(version string) bool {
	return (i.binding == bindingJSONRPC || i.binding == bindingREST) && strings.HasPrefix(i.version+".", version+".")
}

// locate returns the interface's URL, if it has the peer's origin.
func (i agentInterface) locate(peer *url.URL) (*url.URL, error) {
	switch at, err := url.Parse(i.url); {
	case err != nil || at.Host == "" || at.User != nil:
		return nil, errors.New("has an interface whose URL is not absolute or contains a user name")
	case !hostname.SameOrigin(at, peer):
		return nil, fmt.Errorf("names an interface at %s, %w", hostname.Origin(at), ErrOtherOrigin)
	default:
		return at, nil
	}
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
		name := rawjson.Text(of, "name")
		description := rawjson.Text(of, "description")
		if name != "" && description != "" {
			b.WriteString(prefix + name + ": " + description)
		} else if either := cmp.Or(name, description); either != "" {
			b.WriteString(prefix + either)
		}
	}
	line("\n", card)
	each(rawjson.Member(card, "skills"), func(skill []byte) { line("\n- ", skill) })
	return b.String()
}

func encode(value object) []byte {
	encoded, _ := json.Marshal(value) // strings, numbers and validated JSON
	return encoded
}
