package mcpwire

import (
	"errors"
	"path"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/messages"
)

// fileHolder is a [Process] that can be given copies of files. call is the idempotency key of the call that needs them.
type fileHolder interface {
	// PlaceFile returns the path at which the process can read data.
	PlaceFile(call, name string, data []byte) (path string, err error)
	// ReleaseFiles removes the copies of a call. With keep, they stay until others need their space.
	ReleaseFiles(call string, keep bool)
}

// fileHolder returns the session's process if that can be given files, and otherwise nil.
func (s *Session) fileHolder() fileHolder {
	local, isProcess := s.exchanger.(*stdio)
	if !isProcess {
		return nil
	}
	holder, _ := local.process.(fileHolder)
	return holder
}

// withFiles returns a call's arguments with each reference replaced by its file's content, or by the path of a copy.
func (s *Session) withFiles(call *messages.CallTool) ([]byte, error) {
	refs := fileref.Find(call.GetArguments())
	if len(refs) != len(call.GetFiles()) {
		return nil, errors.New("the files do not match the arguments")
	}
	holder := s.fileHolder()
	values := make([]fileref.Value, len(refs))
	for i, file := range call.GetFiles() {
		if refs[i].Form != fileref.Path {
			values[i] = fileref.Value{Data: file.GetData(), MediaType: file.GetMediaType()}
			continue
		}
		if holder == nil {
			return nil, errors.New("only a sandboxed process can read a path")
		}
		placed, err := holder.PlaceFile(call.GetIdempotencyKey(), path.Base(file.GetName()), file.GetData())
		if err != nil {
			return nil, err
		}
		values[i].LocalPath = placed
	}
	return fileref.Replace(call.GetArguments(), refs, values), nil
}

// filesFault converts an error of [Session.withFiles]. If the process has exited, or other calls use all of its space for
// files, the Run sends the call again later.
func (s *Session) filesFault(err error) *Fault {
	kind := failure.KindInvalidArguments
	if failure.KindOf(err) == failure.KindBusy {
		kind = failure.KindBusy
	}
	return s.options.fault(ClassUnsent, kind, "was not called: it could not be given the files", false, err)
}

// releaseFiles is called after each request of a call, with its result, which is nil after an error. In a shared process,
// another conversation could use a copy, so the copies end with the call or with its task. A private process keeps them,
// because a browser reads an upload only when its form is submitted.
func (s *Session) releaseFiles(call *messages.CallTool, result *messages.ToolResult) {
	holder := s.fileHolder()
	if holder == nil {
		return
	}
	isWorking := result.GetTask() != nil && result.GetTask().GetLost() == ""
	pollFailed := result == nil && call.GetTask() != nil && !call.GetCancelTask()
	isPrivate := call.GetTarget().GetSession() != ""
	holder.ReleaseFiles(call.GetIdempotencyKey(), isWorking || pollFailed || isPrivate)
}
