package bench_test

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
)

// modelAt returns the base URL of a chat completions endpoint that requests parallel calls of echo in every
// turn but the last.
func modelAt(origin string, turns, calls int) string {
	return fmt.Sprintf("%s/model/%d/%d", origin, turns, calls)
}

// modelRequest holds the fields of a request that the model reads.
type modelRequest struct {
	Messages []struct{ Role string }
	Tools    []struct{ Function struct{ Name string } }
	Stream   bool
	Options  struct {
		Usage bool `json:"include_usage"`
	} `json:"stream_options"`
}

// echo returns the client's name for the tool. Some clients prefix it with the server's name.
func (r modelRequest) echo() string {
	for _, tool := range r.Tools {
		if strings.HasSuffix(tool.Function.Name, "echo") {
			return tool.Function.Name
		}
	}
	return ""
}

// pastTurns returns the number of earlier model responses.
func (r modelRequest) pastTurns() int {
	turns := 0
	for _, message := range r.Messages {
		if message.Role == "assistant" {
			turns++
		}
	}
	return turns
}

const usage = `{"prompt_tokens":100,"completion_tokens":10,"total_tokens":110}`

// generate responds to a model request, streaming if the request specifies it.
func generate(w http.ResponseWriter, r *http.Request) {
	var turns, calls int
	var request modelRequest
	if _, err := fmt.Sscanf(r.URL.Path, "/model/%d/%d/chat/completions", &turns, &calls); err != nil {
		http.NotFound(w, r)
		return
	}
	if err := json.NewDecoder(r.Body).Decode(&request); err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	message, reason := `"role":"assistant","content":"done"`, "stop"
	if turn := request.pastTurns(); turn < turns-1 {
		asked := make([]string, calls)
		for i := range asked {
			asked[i] = fmt.Sprintf(`{"index":%d,"id":"call_%d_%d","type":"function","function":{"name":%q,"arguments":"{\"text\":\"hello\"}"}}`,
				i, turn, i, request.echo())
		}
		message, reason = `"role":"assistant","content":null,"tool_calls":[`+strings.Join(asked, ",")+`]`, "tool_calls"
	}
	const begin = `{"id":"answer","created":1,"model":"none","object":"chat.completion`
	if !request.Stream {
		w.Header().Set("Content-Type", "application/json")
		_, _ = fmt.Fprintf(w, begin+`","choices":[{"index":0,"message":{%s},"finish_reason":%q}],"usage":%s}`, message, reason, usage)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = fmt.Fprintf(w, "data: "+begin+`.chunk","choices":[{"index":0,"delta":{%s},"finish_reason":null}]}`+"\n\n"+
		"data: "+begin+`.chunk","choices":[{"index":0,"delta":{},"finish_reason":%q}]}`+"\n\n", message, reason)
	if request.Options.Usage {
		_, _ = io.WriteString(w, "data: "+begin+`.chunk","choices":[],"usage":`+usage+"}\n\n")
	}
	_, _ = io.WriteString(w, "data: [DONE]\n\n")
}
