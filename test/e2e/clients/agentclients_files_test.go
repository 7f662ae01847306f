package clients_test

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/modelcontextprotocol/go-sdk/mcp"
	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

// writeFiles makes the Spec other produce a small page, and two files of which only the first fits into a response.
var writeFiles = harness.Script([]string{
	harness.WriteFile("/files/a #1.html", "<p>"), harness.WriteFile("/files/b.txt", "b"), harness.WriteFile("/files/out/c.txt", "c"), "grow",
})

// growFiles returns the calls that stand for "grow" in a script.
func growFiles(script string) string {
	large := strings.Repeat("x", 600<<10)
	return strings.Replace(script, `"grow"`, fmt.Sprintf("%q,%q", harness.EditFile("/files/b.txt", "b", large), harness.EditFile("/files/out/c.txt", "c", large)), 1)
}

// events posts a body, and returns the events of the response as an array.
func (f *protocolFixture) events(path string, body any) gjson.Result {
	encoded, _ := json.Marshal(body)
	got, err := httpClient(f.t, "ann").Post(f.nodes[1].url+path, "application/json", strings.NewReader(string(encoded)))
	check(f.t, err)
	defer got.Body.Close()
	content, err := io.ReadAll(got.Body)
	check(f.t, err)
	var events []string
	for line := range strings.Lines(string(content)) {
		if data := strings.TrimPrefix(line, "data: "); strings.HasPrefix(data, "{") {
			events = append(events, data)
		}
	}
	return gjson.Parse("[" + strings.Join(events, ",") + "]")
}

func (f *protocolFixture) wantDownload(what, url string, size int) {
	f.t.Helper()
	got, err := httpClient(f.t, "ann").Get(url)
	check(f.t, err)
	defer got.Body.Close()
	if content, _ := io.ReadAll(got.Body); got.StatusCode != http.StatusOK || len(content) != size {
		f.t.Errorf("%s: %s has the status %d and %d bytes, want %d bytes", what, url, got.StatusCode, len(content), size)
	}
}

func TestFiles_ReachEveryProtocol(t *testing.T) {
	testenv.Gate(t, "takes seconds")
	testenv.Bulky(t)
	f := newProtocolFixture(t)
	const large = 600 << 10
	page := base64.StdEncoding.EncodeToString([]byte("<p>"))
	rpc := func(method string, params object) gjson.Result {
		return f.events("/a2a/other", object{"jsonrpc": "2.0", "id": 1, "method": method, "params": params})
	}
	// A repeated request finds its Run, so each protocol needs only one.
	message := object{"message": object{"messageId": "m", "role": "ROLE_USER", "parts": []object{{"text": writeFiles}}}}
	streamed := rpc("SendStreamingMessage", message).Get("#(result.artifactUpdate.artifact.name)#.result.artifactUpdate.artifact")
	task := rpc("SendMessage", message).Get("0.result.task")
	equal(t, "the streamed artifacts equal the task's", streamed.Raw == task.Get("artifacts.#(name)#").Raw, true)
	equal(t, "A2A", task.Get(`artifacts.1.[artifactId,parts.0.filename,parts.0.mediaType,parts.0.raw]`).Raw, `["/files/a #1.html","a #1.html","text/html","`+page+`"]`)
	f.wantDownload("A2A", task.Get("artifacts.3.parts.0.url").Str, large)
	legacy := rpc("tasks/get", object{"id": task.Get("id").Str}).Get("0.result.artifacts")
	equal(t, "A2A 0.3", legacy.Get("1.parts.0.[kind,file.name,file.bytes]").Raw, `["file","a #1.html","`+page+`"]`)
	f.wantDownload("A2A 0.3", legacy.Get("3.parts.0.file.uri").Str, large)
	f.wantDownload("ListTasks", rpc("ListTasks", object{"includeArtifacts": true}).Get("0.result.tasks.0.artifacts.1.parts.0.url").Str, 3)

	parts := f.events("/v1/specs/other/ai-sdk", object{"id": "t", "messages": []object{{"id": "m", "role": "user", "parts": []object{{"type": "text", "text": writeFiles}}}}}).
		Get(`#(type=="file")#`)
	equal(t, "AI SDK", parts.Get("0.[url,mediaType,providerMetadata.psych.path]").Raw, `["data:application/octet-stream;base64,`+page+`","text/html","/files/a #1.html"]`)
	f.wantDownload("AI SDK", parts.Get("2.url").Str, large)
	equal(t, "the fields that ai 7.0.0 accepts", parts.Get("0|@keys").Raw, `["mediaType","providerMetadata","type","url"]`)
	loaded, err := httpClient(t, "ann").Get(f.nodes[1].url + "/v1/specs/other/ai-sdk/t/messages")
	check(t, err)
	defer loaded.Body.Close()
	if messages, _ := io.ReadAll(loaded.Body); !strings.Contains(string(messages), `"filename":"a #1.html"`) {
		t.Errorf("the loaded messages lack the file's name: %.300s", messages)
	}

	user := []object{{"id": "m", "role": "user", "content": writeFiles}}
	custom := f.events("/v1/specs/other/ag-ui", object{"threadId": "u", "runId": "r", "messages": user}).Get(`#(name=="psych.file")#.value`)
	equal(t, "AG-UI", custom.Get("[0.data,1.size,2.data]").Raw, fmt.Sprintf(`[%q,%d]`, page, large))
	f.wantDownload("AG-UI", custom.Get("0.url").Str, 3)

	listed := f.events("/v1/chat/completions", object{"model": "other", "messages": []object{{"role": "user", "content": writeFiles}}}).Get("0.psych.files")
	equal(t, "OpenAI", listed.Get("[#,0.path,0.data]").Raw, `[3,"/files/a #1.html"]`)
	f.wantDownload("OpenAI", listed.Get("1.url").Str, large)

	result := f.mcp("ann", "other", protocolNewest, nil).call(arguments{"input": writeFiles}, false)
	equal(t, "MCP", result.Content[2].(*mcp.EmbeddedResource).Resource.Text, "<p>")
	f.wantDownload("MCP", result.Content[3].(*mcp.ResourceLink).URI, large)
	result = f.mcp("ann", "other", "2025-03-26", nil).call(arguments{"input": "", "run_id": result.Meta["psych/run"]}, false)
	contains(t, result.Content[3].(*mcp.TextContent).Text, "b.txt (text/plain, 614400 bytes): http://")
}
