package simulation

import (
	"encoding/json"
	"fmt"
	"strconv"
	"time"
)

// The tools that callers use. Each returns the ID of its call.
const (
	toolRead  = "read"
	toolWrite = "write"
	// toolSet is a write that trusted annotations declare idempotent, so a connection may repeat it.
	toolSet = "set"
	// toolAdmin is a write that needs an additional scope.
	toolAdmin = "admin"
	// toolEnable is a write that changes the list.
	toolEnable = "enable"
	// toolTransfer is a write that starts in its first round, and finishes in a later one.
	toolTransfer = "transfer"
	// toolRetired has just been removed from the list.
	toolRetired = "retired"
)

// notificationDelay is how long after the result of a call go-sdk sends list_changed.
const notificationDelay = 10 * time.Millisecond

// callArguments lets the server check a call against its caller.
type callArguments struct {
	ID   string `json:"id"`
	User string `json:"user"`
	// Session is the name of the caller's private session, or "".
	Session string `json:"session"`
}

// listLabel describes a tool list. The list starts with a tool whose description is the label as JSON.
type listLabel struct {
	Version int
	// Owner is the user whose request has fetched the list, and Credential is that of the request's [listener].
	Owner, Credential string
}

// toolbox holds a server's tools. Its caller holds the lock.
type toolbox interface {
	listTools(x *exchange) object
	callTool(x *exchange) object
	// hasStarted reports whether a request continues a call that has taken effect.
	hasStarted(x *exchange) bool
}

// handle executes a JSON-RPC request, and returns its response once that is due.
func (s *server) handle(x *exchange) object {
	var result object
	var version int
	s.locked(func() {
		result = s.execute(x)
		version = s.version
	})
	if x.message.Method == "tools/call" && s.callTime > 0 {
		time.Sleep(s.upTo(s.callTime))
	}
	s.pause(slowServer) // a list may be outdated when it arrives
	if s.sometimes(hangingServer, 12) {
		time.Sleep(s.upTo(45 * time.Second))
	}
	if x.message.Params.Name == toolEnable {
		time.AfterFunc(notificationDelay, func() { s.locked(func() { s.announce(version) }) })
	}
	if failed, ok := result[rpcError]; ok {
		return object{"jsonrpc": "2.0", "id": x.message.ID, "error": failed}
	}
	return object{"jsonrpc": "2.0", "id": x.message.ID, "result": result}
}

// The callers of the remaining methods hold the lock.

func (s *server) execute(x *exchange) object {
	capabilities := object{"tools": object{"listChanged": true}}
	switch x.message.Method {
	case "server/discover":
		return object{"resultType": "complete", "capabilities": capabilities, "supportedVersions": []string{s.revision}}
	case "initialize":
		if s.revision != revisionSSE {
			id := s.unique("session")
			s.sessions[id] = &session{owner: x.owner}
			x.out.Header().Set("Mcp-Session-Id", id)
		}
		return object{"capabilities": capabilities, "protocolVersion": s.revision, "serverInfo": object{"name": s.name, "version": "1"}}
	case "tools/list":
		return s.tools.listTools(x)
	case "tools/call":
		return s.tools.callTool(x)
	default:
		return object{"resultType": "complete"}
	}
}

func (s *server) listTools(x *exchange) object {
	label, _ := json.Marshal(listLabel{Version: s.version, Owner: x.owner.String(), Credential: x.listener().credential})
	tool := object{"name": fmt.Sprint("v", s.version), "description": string(label), "inputSchema": object{"type": "object"}}
	switch {
	case time.Now().Before(s.warmAt):
		return object{"resultType": "complete", "tools": []object{}}
	case s.has[pagedLists]:
		return s.page(x, tool)
	default:
		return object{"resultType": "complete", "tools": []object{tool}}
	}
}

func (*server) hasStarted(x *exchange) bool { return x.message.Params.RequestState != "" }

// callTool executes one round of a call. The requestState of a transfer is the number of rounds that remain.
func (s *server) callTool(x *exchange) object {
	params := x.message.Params
	call := s.requests[params.Arguments.ID]
	remaining, _ := strconv.Atoi(params.RequestState)
	if params.RequestState == "" {
		s.count("executed calls")
		call.executions++
		s.checkExecution(call)
		switch params.Name {
		case toolEnable:
			s.changeTools()
			call.enabledVersion = s.version
			call.listener = x.listener()
		case toolRetired:
			return s.retire(x, call)
		case toolTransfer:
			remaining = pick(s.world, 2, 3)
			if call.timeout == longDeadline && s.oneIn(3) { // the delays between ten rounds add up to 17 s
				remaining = 10
			}
		}
	}
	if remaining > 1 {
		return object{"resultType": "input_required", "requestState": strconv.Itoa(remaining - 1)}
	}
	call.isComplete = true
	return object{"resultType": "complete", "content": []object{{"type": "text", "text": call.id}}}
}

func (s *server) changeTools() {
	s.version++
	s.changedAt = append(s.changedAt, time.Now())
	s.log("%s: the tools change to v%d", s, s.version)
}
