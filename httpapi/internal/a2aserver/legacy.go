package a2aserver

import (
	"encoding/base64"
	"encoding/json"
	"io"
	"strings"

	a2alegacy "github.com/a2aproject/a2a-go/a2a"
	"github.com/a2aproject/a2a-go/v2/a2a"
	"github.com/a2aproject/a2a-go/v2/a2acompat/a2av0"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

// This file translates between A2A 0.3 and 1.0, so that [Handler] knows only 1.0. Package a2av0 converts the types.

// legacyMethods maps the methods of A2A 0.3 to those of 1.0.
var legacyMethods = map[string]string{
	"message/send":                        "SendMessage",
	"message/stream":                      "SendStreamingMessage",
	"tasks/get":                           "GetTask",
	"tasks/cancel":                        "CancelTask",
	"tasks/resubscribe":                   "SubscribeToTask",
	"agent/getAuthenticatedExtendedCard":  "GetExtendedAgentCard",
	"tasks/pushNotificationConfig/set":    "CreateTaskPushNotificationConfig",
	"tasks/pushNotificationConfig/get":    "GetTaskPushNotificationConfig",
	"tasks/pushNotificationConfig/list":   "ListTaskPushNotificationConfigs",
	"tasks/pushNotificationConfig/delete": "DeleteTaskPushNotificationConfig",
}

// wrappedLabel is the key in a data part's metadata with which the SDKs mark a value that is not an object. A2A 0.3
// allows only objects, so [1] travels as {"value": [1]}.
const wrappedLabel = "data_part_compat"

// unmarshalLegacy reads the parameters of A2A 0.3 into a request of 1.0. Only those of a message differ.
func unmarshalLegacy(params []byte, request any) error {
	send, isMessage := request.(*a2a.SendMessageRequest)
	if !isMessage {
		return json.Unmarshal(params, request)
	}
	var legacy a2alegacy.MessageSendParams
	if err := json.Unmarshal(params, &legacy); err != nil || legacy.Message == nil { // Handler reports a missing message
		return err
	}
	if err := checkBase64(legacy.Message.Parts); err != nil {
		return err
	}
	converted, err := a2av0.ToV1SendMessageRequest(&legacy)
	if err == nil {
		*send = *converted
	}
	return err
}

// checkBase64 rejects a file that is not base64. Package a2av0 would take the text itself for the file's content.
func checkBase64(parts a2alegacy.ContentParts) error {
	for _, part := range parts {
		file, _ := part.(a2alegacy.FilePart)
		content, _ := file.File.(a2alegacy.FileBytes)
		if _, err := io.Copy(io.Discard, base64.NewDecoder(base64.StdEncoding, strings.NewReader(content.Bytes))); err != nil {
			return err
		}
	}
	return nil
}

// legacyContent returns the encoded file and data of a part. Either may be nil.
func legacyContent(part []byte) (file, data []byte) {
	data = rawjson.Member(part, "data")
	if string(rawjson.Member(part, "metadata", wrappedLabel)) == "true" {
		data = rawjson.Member(data, "value")
	}
	return rawjson.Member(part, "file", "bytes"), data
}

// legacyResult returns a method's result in the form of A2A 0.3. It may modify result.
func legacyResult(result any) (any, error) {
	switch result := result.(type) {
	case *a2a.AgentCard:
		return EncodeCard(result, ""), nil
	case a2a.StreamResponse:
		return legacyResult(result.Event)
	case *a2a.Task:
		for _, artifact := range result.Artifacts {
			splitObjects(artifact.Parts)
		}
		return a2av0.FromV1Task(result), nil
	case *a2a.TaskArtifactUpdateEvent:
		splitObjects(result.Artifact.Parts)
		return a2av0.FromV1TaskArtifactUpdateEvent(result), nil
	case *a2a.TaskStatusUpdateEvent:
		update := a2av0.FromV1TaskStatusUpdateEvent(result)
		update.Final = result.Status.State != a2a.TaskStateWorking // a2av0 omits auth-required, which ends a stream too
		return update, nil
	default:
		return nil, errorf(a2a.ErrInternalError, "A2A %s has no form for %T", a2av0.Version, result)
	}
}

// splitObjects turns each encoded object into a map of its encoded members, which keep every digit. Package a2av0
// would wrap any value that is not a map.
func splitObjects(parts a2a.ContentParts) {
	for _, part := range parts {
		encoded, _ := part.Data().(json.RawMessage)
		members := map[string]any{}
		if rawjson.EachMember(encoded, func(name, value []byte) { members[string(name)] = json.RawMessage(value) }) == nil {
			part.Content = a2a.Data{Value: members}
		}
	}
}

// legacyCardFields repeats a card's interface and its security in the fields of A2A 0.3. Package a2av0 has such a
// union too, but its own client of 1.0 cannot read the security scheme in it.
const legacyCardFields = `{"protocolVersion": "0.3.0", "preferredTransport": "JSONRPC", "supportsAuthenticatedExtendedCard": true,
	"security": [{"bearer": []}],
	"securitySchemes": {"bearer": {"type": "http", "scheme": "Bearer", "httpAuthSecurityScheme": {"scheme": "Bearer"}}}}`

// EncodeCard encodes a card for a client that has sent the given A2A-Version. Clients of both versions read cards
// without sending one, so unless the version is 1.0 the card also has the fields of 0.3, such as url.
func EncodeCard(card *a2a.AgentCard, version string) json.RawMessage {
	encoded, _ := json.Marshal(card) // strings and booleans
	if isVersion(version, a2a.Version) {
		return encoded
	}
	fields := map[string]any{"url": card.SupportedInterfaces[0].URL}
	for _, object := range [][]byte{encoded, []byte(legacyCardFields)} {
		_ = rawjson.EachMember(object, func(name, value []byte) { fields[string(name)] = json.RawMessage(value) }) // both are objects
	}
	encoded, _ = json.Marshal(fields)
	return encoded
}
