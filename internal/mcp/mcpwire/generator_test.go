package mcpwire_test

import (
	"math/rand/v2"
	"strconv"
	"strings"
)

// generator produces almost valid scenarios from a seed: valid JSON with the protocol's field names, and
// occasional mutations.
type generator struct{ *rand.Rand }

func generateScenario(number uint64) *scenario {
	a := generator{rand.New(rand.NewPCG(number, 0))}
	s := &scenario{
		version: a.pick(modern, legacy, "2025-06-18", "2025-03-26", oldest),
		tool:    a.pick("search", "search", "größe", "a b", "a/b", "=?base64?YQ==?=", " a", "\n"),
		schema:  a.schema(3), arguments: a.arguments(3), traceParent: a.pick("", "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01", "ü\""),
		status: 200, media: "application/json", answer: a.message(), cuts: a.IntN(4),
	}
	switch {
	case a.oneIn(12):
		s.status = 200 + a.IntN(400)
	case a.oneIn(12):
		s.media = a.pick("", "text/plain", "application/json; charset=utf-8", "APPLICATION/JSON", "text/html", "application/json;;", "text/event-stream; x=y")
	case a.oneIn(2) && s.version != oldest:
		s.media, s.answer = "text/event-stream", a.events(s.answer)
	}
	return s
}

func (a generator) pick(of ...string) string { return of[a.IntN(len(of))] }

// oneIn returns true with probability 1/times.
func (a generator) oneIn(times int) bool { return a.IntN(times) == 0 }

// text returns a JSON string.
func (a generator) text() string {
	return `"` + a.pick("", "a", "ok", "größe", `\u0000`, `\n`, "<&>\u2028", `\u003c`, `\ud83d\ude00`, `\ud800`, "\xff", `\"}`, `\\`, `data: x\n\n`, "YQ==",
		"text/plain", "http://peer.example/a", strings.Repeat("long ", 30)) + `"`
}

func (a generator) number() string {
	if a.oneIn(50) {
		return "1e400" // overflows a float64
	}
	return a.pick("0", "-0", "1", "7", "1.0", "1.5", "1e3", "1E-2", "0.1", "9007199254740993", "12345678901234567890")
}

func (a generator) value(depth int) string {
	switch a.IntN(6 + min(depth, 2)) {
	case 0:
		return a.number()
	case 1:
		return a.pick("true", "false", "null")
	case 7:
		return a.list(a.IntN(3), func() string { return a.value(depth - 1) })
	case 6:
		var members []string
		for range a.IntN(4) {
			members = append(members, a.text(), a.value(depth-1))
		}
		return a.object(members...)
	default:
		return a.text()
	}
}

func (a generator) space() string { return a.pick("", "", "", "", "", " ", "\t", "\r\n") }

func (a generator) list(n int, element func() string) string {
	var elements []string
	for range n {
		elements = append(elements, a.space()+element()+a.space())
	}
	return "[" + strings.Join(elements, ",") + "]"
}

// object returns a JSON object of name-value pairs in random order. Occasionally a name is duplicated, escaped
// or omitted, or a value is replaced.
func (a generator) object(members ...string) string {
	var pairs []string
	for i := 0; i+1 < len(members); i += 2 {
		name, value := members[i], members[i+1]
		if name[0] != '"' {
			name = `"` + name + `"`
		}
		if a.oneIn(40) && len(name) > 2 && name[1] < 0x80 && name[1] != '\\' {
			name = `"\u00` + strconv.FormatInt(int64(name[1]), 16) + name[2:]
		}
		if a.oneIn(60) {
			name = strings.ToUpper(name)
		}
		if a.oneIn(60) {
			value = a.value(1)
		}
		if !a.oneIn(60) {
			pairs = append(pairs, a.space()+name+a.space()+":"+a.space()+value)
		}
		if a.oneIn(60) {
			pairs = append(pairs, name+":"+a.value(1))
		}
	}
	if a.oneIn(20) {
		pairs = append(pairs, a.text()+":"+a.value(2))
	}
	a.Shuffle(len(pairs), func(i, j int) { pairs[i], pairs[j] = pairs[j], pairs[i] })
	return "{" + strings.Join(pairs, ",") + a.space() + "}"
}

// schema returns an input schema with the arguments a, b, c and d.
func (a generator) schema(depth int) string {
	var properties []string
	for _, name := range []string{"a", "b", "c", "d"} {
		keywords := []string{"type", a.pick(`"string"`, `"string"`, `"integer"`, `"boolean"`, `"object"`)}
		if a.oneIn(3) {
			keywords = append(keywords, "x-mcp-header", a.pick(`"A"`, `"b"`, `"Region"`, `"x-y"`, `"`+name+`"`))
		}
		if depth > 0 && a.oneIn(4) {
			keywords = []string{"type", `"object"`, "properties", a.schema(depth - 2)}
		}
		properties = append(properties, name, a.object(keywords...))
	}
	if depth != 3 {
		return a.object(properties...)
	}
	return a.object("type", `"object"`, "properties", a.object(properties...))
}

func (a generator) arguments(depth int) string {
	var members []string
	for _, name := range []string{"a", "b", "c", "d"} {
		value := a.value(1)
		if depth > 0 && a.oneIn(3) {
			value = a.arguments(depth - 1)
		}
		members = append(members, name, value)
	}
	return a.object(members...)
}

func (a generator) block() string {
	resource := a.object("uri", a.text(), "mimeType", a.text(), a.pick("text", "blob"), a.pick(`"YQ=="`, a.text()))
	switch a.IntN(12) {
	case 0:
		return a.object("type", a.pick(`"image"`, `"audio"`), "data", `"YWJj"`, "mimeType", a.text())
	case 1:
		return a.object("type", `"resource_link"`, "uri", a.text(), "name", a.text(), "mimeType", a.text(), "size", "5")
	case 2:
		return a.object("type", `"resource"`, "resource", resource)
	case 3:
		return a.pick("null", a.text(), a.value(1), a.object("type", a.text(), "text", a.text()))
	default:
		return a.object("type", `"text"`, "text", a.text())
	}
}

func (a generator) result() string {
	members := []string{"content", a.list(a.IntN(4), a.block)}
	if a.oneIn(3) {
		members = append(members, "structuredContent", a.value(3))
	}
	if a.oneIn(3) {
		members = append(members, "isError", a.pick("true", "false"))
	}
	if a.oneIn(3) {
		members = append(members, "resultType", a.pick(`"complete"`, `"complete"`, `"complete"`, `"input_required"`, `"x"`))
	}
	if a.oneIn(10) {
		members = append(members, "_meta", a.value(2))
	}
	if a.oneIn(30) {
		members = append(members, "inputRequests", a.object("a", a.object("method", `"elicitation/create"`, "params", "{}")))
	}
	if a.oneIn(30) {
		members = append(members, "requestState", a.text())
	}
	return a.object(members...)
}

// message returns a reply to the call, which may be invalid.
func (a generator) message() string {
	id := "$ID"
	if a.oneIn(20) {
		id = a.pick(`"$ID"`, "$ID.0", "$ID.5", "$IDe0", "null", "-$ID", `"x"`)
	}
	members := []string{"jsonrpc", `"2.0"`, "id", id}
	if a.oneIn(6) {
		code := a.pick("-32600", "-32601", "-32602", "-32603", "-32001", "-32003", "-32020", "-32021", "-32022", "-32042", "7", "0", a.number())
		fault := []string{"code", code, "message", a.text()}
		if a.oneIn(2) {
			fault = append(fault, "data", a.value(2))
		}
		return a.object(append(members, "error", a.object(fault...))...)
	}
	text := a.object(append(members, "result", a.result())...)
	if a.oneIn(30) {
		text = a.pick("\uFEFF"+text, "["+text+"]", text+"x", text[:a.IntN(len(text))])
	}
	return text
}

// events returns an event stream that carries message.
func (a generator) events(message string) string {
	end := a.pick("\n", "\n", "\n", "\r\n", "\r")
	var lines []string
	for range a.IntN(3) {
		lines = append(lines, a.pick(": hi", "", "id: 7", "retry: 5", "event: message", "event: ping", "ping", "data", "id",
			"data: {}"+end, `data: {"jsonrpc":"2.0","method":"notifications/progress","params":{}}`+end, "id: 7"+end))
	}
	for line := range strings.SplitSeq(strings.ReplaceAll(message, "\r", ""), "\n") {
		lines = append(lines, a.pick("data: ", "data: ", "data:")+line)
	}
	if !a.oneIn(20) {
		lines = append(lines, "", "")
	}
	return strings.Join(lines, end)
}
