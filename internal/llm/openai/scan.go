package openai

import (
	"bytes"
	"strconv"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// scanChunk is the fast path for the usual chat chunk, which has nothing but a delta. It returns false for any other input,
// such as a chunk with usage, a finish reason or an error, and the caller then uses encoding/json.
//
// It skips members that it does not know. So a field that is added to [chunk] needs a case here, or it would be lost.
func scanChunk(data []byte) (d delta, ok bool) {
	s := rawjson.NewScanner(data)
	for name := range s.NonNullMembers() {
		switch string(name) {
		case "choices":
			for i := range s.Elements() {
				s.Require(i == 0)
				d.scanChoice(s)
			}
		case "object":
			s.Require(string(s.Text()) != "error")
		case "citations":
			var sources presence
			sources.note(s.Raw())
			d.Citations = d.Citations || annotations(sources)
		case "error", "usage", "x_groq":
			s.Require(false)
		default:
			s.Skip()
		}
	}
	return d, s.Done()
}

func (d *delta) scanChoice(s *rawjson.Scanner) {
	for name := range s.NonNullMembers() {
		switch string(name) {
		case "delta":
			d.scan(s)
		case "finish_reason", "native_finish_reason":
			s.Require(len(s.Text()) == 0)
		case "message", "error", "usage":
			s.Require(false)
		default:
			s.Skip()
		}
	}
}

func (d *delta) scan(s *rawjson.Scanner) {
	for name := range s.NonNullMembers() {
		switch string(name) {
		case "content":
			d.Content.text = string(s.Text())
		case "refusal":
			d.Refusal = lenientString(s.Text())
		case "tool_calls":
			for range s.Elements() {
				d.ToolCalls = append(d.ToolCalls, scanCall(s))
			}
		case fieldReasoningContent:
			d.ReasoningContent = new(lenientString(s.Text()))
		case fieldReasoning:
			d.Reasoning = lenientString(s.Text())
		case fieldDetails:
			d.Details = bytes.Clone(s.Raw())
		case fieldBlocks:
			d.Blocks = bytes.Clone(s.Raw())
		case fieldItems:
			d.Items = bytes.Clone(s.Raw())
		case fieldExtra:
			d.Extra = bytes.Clone(s.Raw())
		case "annotations":
			d.Citations.note(s.Raw())
		case "images":
			d.Images.note(s.Raw())
		case "audio":
			d.Audio.note(s.Raw())
		default:
			s.Skip()
		}
	}
}

func scanCall(s *rawjson.Scanner) (c callDelta) {
	for name := range s.NonNullMembers() {
		switch string(name) {
		case "index":
			c.Index = lenientString(s.Digits())
		case "id":
			c.ID = lenientString(s.Text())
		case "function":
			c.scanFunction(s)
		case fieldExtra:
			c.Extra = bytes.Clone(s.Raw())
		default:
			s.Skip()
		}
	}
	return c
}

func (c *callDelta) scanFunction(s *rawjson.Scanner) {
	for name := range s.NonNullMembers() {
		switch string(name) {
		case "name":
			c.Function.Name = lenientString(s.Text())
		case "arguments":
			c.Function.Arguments = lenientString(s.Text())
		default:
			s.Skip()
		}
	}
}

// responseDelta is an event of the Responses API whose type ends in ".delta".
type responseDelta struct {
	kind, text string
	index      int64
}

// scanResponseDelta is the fast path for a delta event. It returns false for any other input, which the caller then decodes
// in full.
func scanResponseDelta(data []byte) (d responseDelta, ok bool) {
	s := rawjson.NewScanner(data)
	for name := range s.Members() {
		switch string(name) {
		case "type":
			d.kind = string(s.Text())
			s.Require(isDelta(d.kind))
		case "output_index":
			index, err := strconv.ParseInt(string(s.Digits()), 10, 32)
			s.Require(err == nil)
			d.index = index
		case "delta":
			d.text = string(s.Text())
		default:
			s.Skip()
		}
	}
	return d, s.Done() && d.kind != ""
}
