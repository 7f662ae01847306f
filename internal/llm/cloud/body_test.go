package cloud

import (
	"bytes"
	"encoding/json"
	"io"
	"net/http"
	"reflect"
	"testing"
)

func FuzzEditBody_MatchesJSONDecoder(f *testing.F) {
	for _, seed := range []string{`{}`, `{"model":"m"}`, `{"a":"},\"\\","model" : "m" ,"b":[{"model":1},2]}`, `{"\u006dodel":"m", "a":{}}`} {
		f.Add([]byte(seed))
	}
	f.Fuzz(func(t *testing.T, original []byte) {
		var want, got map[string]json.RawMessage
		if json.Unmarshal(original, &want) != nil || original[0] != '{' || len(original) >= maxMemberBytes {
			return
		}
		request := &http.Request{GetBody: func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(original)), nil }}
		body, err := EditBody(request, "model", "version")
		if err != nil || body.Apply(map[string]any{"version": 1}) != nil || !bytes.Equal(body.Removed["model"], want["model"]) {
			t.Fatalf("removed %q: %v", body.Removed, err)
		}
		delete(want, "model")
		want["version"] = json.RawMessage("1")
		reader, _ := request.GetBody()
		edited, _ := io.ReadAll(reader)
		if json.Unmarshal(edited, &got) != nil || !reflect.DeepEqual(got, want) || int64(len(edited)) != request.ContentLength {
			t.Errorf("edited body of length %d: %s", request.ContentLength, edited)
		}
	})
}
