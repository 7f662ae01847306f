package anthropic

import "github.com/psych-systems/psych-go/internal/base/rawjson"

// scanDelta is the fast path for a content_block_delta event. It returns false for any other input, including a delta with
// an unknown member, and the caller then uses encoding/json.
func scanDelta(data []byte) (index string, d delta, ok bool) {
	s := rawjson.NewScanner(data)
	for name := range s.Members() {
		switch string(name) {
		case "type":
			ok = string(s.Text()) == "content_block_delta"
			s.Require(ok)
		case "index":
			index = string(s.Digits())
		case "delta":
			d.scan(s)
		default:
			s.Require(false)
		}
	}
	return index, d, ok && s.Done()
}

func (d *delta) scan(s *rawjson.Scanner) {
	for name := range s.Members() {
		switch value := string(s.Text()); string(name) {
		case "type":
			d.Type = value
		case "text":
			d.Text = value
		case "partial_json":
			d.PartialJSON = value
		case "thinking":
			d.Thinking = value
		case "signature":
			d.Signature = value
		default:
			s.Require(false)
		}
	}
}
