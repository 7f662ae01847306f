package mcptest

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"regexp"
	"slices"
)

// signer issues and verifies one endpoint's reasoning state. A state consists of a marker,
// a nonce, a hexadecimal payload and a checksum that depends on the signer.
type signer string

var statePattern = regexp.MustCompile(`(StAt[A-Z2-7]{12}([0-9a-f]*))([0-9a-f]{16})`)

// digest returns 16 hexadecimal digits.
func digest(text string) string {
	sum := sha256.Sum256([]byte(text))
	return hex.EncodeToString(sum[:8])
}

func (s signer) seal(payload string) string {
	signed := "StAt" + rand.Text()[:12] + payload
	return signed + digest(string(s)+signed)
}

func (s signer) open(state string) (payload string, ok bool) {
	match := statePattern.FindStringSubmatch(state)
	if match == nil || state != match[1]+digest(string(s)+match[1]) {
		return "", false
	}
	return match[2], true
}

func (s signer) issued(state string) bool {
	_, ok := s.open(state)
	return ok
}

// count returns how many distinct states in a body are the signer's, and how many are not.
func (s signer) count(body []byte) (own, foreign int) {
	states := statePattern.FindAllString(string(body), -1)
	slices.Sort(states)
	for _, state := range slices.Compact(states) {
		if s.issued(state) {
			own++
		} else {
			foreign++
		}
	}
	return own, foreign
}

// thought is the readable reasoning that accompanies signed state.
const thought = "Is 1 < 2 & \"naïve\"?\nLet me check. "

// reasoningMembers returns the members of a chat message or delta that carry state.
func (a ModelAnswer) reasoningMembers(state string) object {
	switch field := a.provider.reasoningField; field {
	case "":
		return nil
	case "reasoning_details":
		detail := object{"type": "reasoning.encrypted", "data": state, "format": "google-gemini-v1", "index": 0}
		if len(a.calls) > 0 {
			detail["id"] = a.calls[0].ID
		}
		return object{"reasoning": nil, field: []object{detail}}
	default:
		return object{field: state}
	}
}

// reasoningDeltas streams plain reasoning in chunks, and encrypted reasoning in one.
func (a ModelAnswer) reasoningDeltas() (deltas []object) {
	switch a.provider.reasoningField {
	case "":
	case "reasoning_details":
		deltas = append(deltas, a.reasoningMembers(a.state))
	default:
		for _, half := range splitInHalf(a.state) {
			deltas = append(deltas, a.reasoningMembers(half))
		}
	}
	return deltas
}

// signCall adds Gemini's signature, which only the first of parallel calls has.
func (a ModelAnswer) signCall(index int, call object) object {
	if a.provider.name == Gemini && index == 0 {
		call["extra_content"] = object{"google": object{"thought_signature": a.state}}
	}
	return call
}
