package idempotency

import (
	"bytes"
	"crypto/sha256"
	"encoding/json"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/base/stable"
)

// storable lists the members of a response whose values a receipt may hold. The runtime generates all of them: they are
// IDs, states, times and counts. Any other member may have text that a user wants deleted, such as a comment, and a
// receipt outlives that deletion.
var storable = strings.Fields(`
	id run_id last_run_id resumed etag version
	status source
	at created_at updated_at started_at changed_at expires_at next
	closed tools size failures run_count tokens cost`)

// member is a member of a response in [Receipt.Outline]. It has either its value or a sealed digest of that.
type member struct {
	Name   string          `json:"name"`
	Value  json.RawMessage `json:"value,omitempty"`
	Digest []byte          `json:"digest,omitempty"`
}

// withoutContent returns the receipt to store. Unless all members of the body are storable, it has an outline instead.
func (k Key) withoutContent(receipt Receipt) Receipt {
	if receipt.Body == nil {
		return receipt
	}
	var outline []member
	hasContent := false
	err := rawjson.EachMember(receipt.Body, func(name, value []byte) {
		switch name := string(name); {
		case slices.Contains(storable, name):
			outline = append(outline, member{Name: name, Value: value})
		case name == "warnings":
			// Warnings quote the resource but are no part of it, so they can be neither stored nor read again.
			hasContent = true
		default:
			outline = append(outline, member{Name: name, Digest: k.Sealer.SealDigest(k.digestOf(value))})
			hasContent = true
		}
	})
	switch {
	case err != nil:
		return Receipt{Location: receipt.Location, Withheld: NotStored}
	case hasContent:
		receipt.Body = nil
		receipt.Outline = outline
	}
	return receipt
}

// digestOf includes the key, which is not stored, so that a short value is harder to guess.
func (k Key) digestOf(value []byte) []byte {
	sum := sha256.Sum256(stable.Format("%q %s", k.Value, rawjson.Canonical(value)))
	return sum[:16]
}

// Stored returns the text of a storable member of the outlined response, or "".
func (r *Receipt) Stored(name string) string {
	for _, field := range r.Outline {
		if field.Name == name {
			return rawjson.Text(field.Value)
		}
	}
	return ""
}

// Restore returns the body that a receipt outlines. It takes each omitted value from current, the resource as it is now.
// If the value has changed since, it looks in request, the body of the repeat, which is that of the first request.
//
// A value may be in neither, as when a schedule has started another Run. The request has succeeded all the same, and
// clients treat any other status as its failure, so the body then has the current value.
func (k Key) Restore(receipt *Receipt, current, request []byte) json.RawMessage {
	body := []byte{'{'}
	for _, field := range receipt.Outline {
		value := []byte(field.Value)
		if field.Digest != nil {
			digest := k.Sealer.OpenDigest(field.Digest)
			candidates := [][]byte{rawjson.Member(current, field.Name), rawjson.Member(request, field.Name), request}
			i := slices.IndexFunc(candidates, func(candidate []byte) bool { return bytes.Equal(k.digestOf(candidate), digest) })
			value = candidates[max(i, 0)]
		}
		if value != nil {
			body = rawjson.AppendMember(body, field.Name, value)
		}
	}
	return append(body, '}')
}
