package mcpserver

import (
	"strings"
	"unicode"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// maxClientName limits a client's name, in runes.
const maxClientName = 80

// Client is what a client declared about itself. It is encoded in session IDs.
type Client struct {
	// Name is the printable part of its name and version. It may be empty.
	Name string `json:"c,omitempty"`
	// Forms and URLs are the elicitation modes that it supports.
	Forms bool `json:"f,omitempty"`
	URLs  bool `json:"u,omitempty"`
}

// ParseClient reads the clientInfo and capabilities objects, which may be nil.
func ParseClient(info, capabilities []byte) Client {
	name, _ := rawjson.String(rawjson.Member(info, "name"))
	version, _ := rawjson.String(rawjson.Member(info, "version"))
	kept := 0
	client := Client{Name: strings.TrimSpace(strings.Map(func(r rune) rune {
		if !unicode.IsPrint(r) || kept == maxClientName {
			return -1
		}
		kept++
		return r
	}, name+" "+version))}
	if modes := rawjson.Member(capabilities, "elicitation"); rawjson.FirstByte(modes) == '{' {
		client.URLs = rawjson.IsSet(rawjson.Member(modes, "url"))
		client.Forms = rawjson.IsSet(rawjson.Member(modes, "form")) || !client.URLs
	}
	return client
}
