package mcpwire_test

import (
	"strings"
	"testing"
)

// For any call and any response, a Session and go-sdk's client send the same requests and read the same
// result, except for the differences in difference_test.go. The next call succeeds.
func FuzzCall(f *testing.F) {
	versions := []string{modern, legacy, "2025-06-18", "2025-03-26", oldest}
	add := func(status uint16, media string, answers ...string) {
		for i, answer := range answers {
			for version := range versions {
				f.Add(uint8(version), "search", `{"q":"größe","n":1.0}`, `{"type":"object"}`, "", status, media, answer, uint8(i%3))
			}
		}
	}
	const text = `{"type":"text","text":"a\n\u00e9 \u0000"}`
	reply := func(result string) string { return `{"jsonrpc":"2.0","id":$ID,"result":` + result + `}` }
	fault := func(fault string) string { return `{"jsonrpc":"2.0","id":$ID,"error":` + fault + `}` }
	good := reply(`{"content":[` + text + `]}`)
	add(0, "application/json", good, " \r\n"+good+"\n", strings.ReplaceAll(good, "$ID", `"$ID"`), strings.ReplaceAll(good, "$ID", "$ID.0"),
		`{"result":{"content":[]},"x":{"id":9,"result":[1]},"id":$ID,"jsonrpc":"2.0"}`, `{"id":null,"jsonrpc":"2.0","id":$ID,"result":{"isError":true},"result":{"content":[`+text+`]}}`,
		`{"jsonrpc":"2.0","\u0069d":$ID,"re\u0073ult":{"\u0063ontent":[`+text+`]}}`, "\uFEFF"+good, "["+good+"]", good+"x", good[:60],
		reply(`{"content":[`+text+`,{"type":"image","data":"YWJj","mimeType":"image/png"},{"type":"audio","data":"YWJjZA==","mimeType":"audio/wav"}]}`),
		reply(`{"content":[{"type":"resource_link","uri":"file:///a","name":"a"},{"type":"resource","resource":{"uri":"a","text":"b"}},{"type":"resource","resource":{"uri":"a","blob":"YQ==","mimeType":"text/plain"}}]}`),
		reply(`{"content":[],"structuredContent":{"a":[1.50,{"b":null}],"\"":"\\"}}`), reply(`{"structuredContent":[ 1 , 2 ],"content":[`+text+`],"isError":true}`),
		reply(`{"content":[{"type":"poem","text":"x"},null,5]}`), reply(`{"content":null,"isError":true}`), reply("null"),
		reply(`{"resultType":"input_required","requestState":"x"}`), reply(`{"resultType":"complete","content":[{"type":"text","text":"`+strings.Repeat("long ", 2000)+`"}]}`),
		fault(`{"code":-32602,"message":"no such \"tool\"","data":{"a":[1,2]}}`), fault(`{"code":7,"message":""}`), fault(`{"message":"no code"}`))
	add(2, "application/json", good, "")
	for _, status := range []uint16{200, 201, 203, 204, 210, 300, 303} {
		add(status, "application/json", fault(`{"code":-32600,"message":"not so","data":"x"}`), "{}")
	}
	add(2, "text/event-stream", "data: "+good+"\n\n")
	add(0, "", good)
	add(0, "text/html", "<p>")
	add(0, "text/event-stream", "data: "+good+"\n\n", ": hi\r\nid: 1\r\nretry: 5\r\ndata:"+good+"\r\n\r\n", "event: message\ndata: "+strings.Replace(good, ",", ",\ndata: ", 2)+"\n\ndata: "+good+"\n\n",
		`data: {"jsonrpc":"2.0","method":"notifications/progress","params":{}}`+"\n\ndata: "+good+"\n\n", "data: "+fault(`{"code":1,"message":"x"}`)+"\n\n",
		"id: 1\ndata:\n\n", "data: "+good, "event: other\ndata: "+good+"\n\n", "ping\n\ndata: "+good+"\r\r", "")

	const mirrored = `{"type":"object","properties":{"q":{"type":"string","x-mcp-header":"Q"},"in":{"type":"object","properties":{"n":{"type":"integer","x-mcp-header":"N"}}}}}`
	for _, call := range [][2]string{
		{"größe", `{"q":"größe","in":{"n":1e3}}`}, {"a b", `{"q":" a","in":{"n":1.5}}`}, {"=?base64?YQ==?=", `{"q":"=?base64?YQ==?=","in":{}}`}, {"x", `{"q":null,"q":""}`}, {"a\n", `{ }`},
	} {
		for version := range versions {
			f.Add(uint8(version), call[0], call[1], mirrored, "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", uint16(0), "application/json", good, uint8(0))
		}
	}
	f.Fuzz(func(t *testing.T, version uint8, tool, arguments, schema, traceParent string, status uint16, media, answer string, cuts uint8) {
		s := scenario{
			version: versions[int(version)%len(versions)], tool: tool, arguments: arguments, schema: schema, traceParent: traceParent,
			status: 200 + int(status)%400, media: media, answer: answer, cuts: int(cuts) % 8,
		}
		if s.valid() {
			s.run(t)
		}
	})
}

// FuzzScenario checks the same for almost valid scenarios, which byte mutation rarely finds. A seed's meaning
// changes with the generator, so add a failing scenario to the corpus of [FuzzCall].
func FuzzScenario(f *testing.F) {
	for number := range uint64(100) {
		f.Add(number)
	}
	f.Fuzz(func(t *testing.T, number uint64) {
		if s := generateScenario(number); s.valid() {
			s.run(t)
		}
	})
}
