package clients_test

import (
	"encoding/base64"
	"fmt"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/model"
)

// walkFile returns the base64 content of the attachment of the message with the given ID.
func walkFile(id string) string {
	return base64.StdEncoding.EncodeToString([]byte("the file of " + id))
}

// attach sends a message with a file that is named after it.
func (s takenStep) attach() {
	id := fmt.Sprint("m", s.n)
	s.world.do("ann", "POST /v1/runs", fmt.Sprintf(
		`{"spec":"agent","thread":"t","input":"%[1]s chat","attachments":[{"name":"%[1]s.txt","media_type":"text/plain","data":%q}]}`, id, walkFile(id)))
}

// mailAttachment returns the call that mails the task's file, if the conversation shows one.
func (task walkTask) mailAttachment(conversation string) []model.ToolCall {
	path := "/files/" + task.id + ".txt"
	if !strings.Contains(conversation, path) {
		return nil
	}
	return walkCallOf("shop__mail", `{"body":%q,"of":%q,"file":"base64:%s"}`, task.note, task.id, path)
}

func (w *walkWorld) checkAttachment(arguments []byte) {
	mail := gjson.ParseBytes(arguments)
	if id := mail.Get("of").Str; id != "" && mail.Get("file").Str != walkFile(id) {
		w.report("the server received another file than that of %s: %s", id, arguments)
	}
}
