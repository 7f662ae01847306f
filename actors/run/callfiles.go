package run

import (
	"slices"

	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/internal/core/warning"
	"github.com/psych-systems/psych-go/internal/turn/offer"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
	"github.com/psych-systems/psych-go/spec"
)

// takesFiles reports whether references in the arguments of a tool stand for files; see package fileref. They never do in
// the call of a gateway client.
func (c *callRunner) takesFiles(tool offer.Tool) bool {
	server := c.server(tool.Server)
	return server != nil && server.SendFiles && c.client == nil && !tool.ForResources
}

// fileForms returns the forms in which the Run can send files to a server, if any.
func (c *callRunner) fileForms(server *spec.Server) []string {
	if !server.SendFiles || c.client != nil {
		return nil
	}
	return fileref.Forms(&c.spec, server.Launcher != "" && c.rules.isSandboxed(server.Launcher))
}

// admitFiles finds the files that a new call sends. It fails if one cannot be sent, or has changed since an approver was
// shown it or added it in an edit.
func (c *callRunner) admitFiles(call *toolCall) (err error) {
	if !c.takesFiles(call.route.Tool) {
		return nil
	}
	call.files, err = fileref.Resolve(call.route.Arguments, c.log.Files, c.fileForms(c.server(call.route.Tool.Server)))
	logged := c.log.Call(call.id)
	switch {
	case logged == nil || logged.Wait == nil:
		return err
	case logged.Decision != nil && !logged.Decision.Approved:
		return nil // the model must read the denial, and not advice to call again
	case err != nil:
		return err
	case logged.Edit != nil:
		return fileref.CheckUnchanged(call.files, slices.Concat(logged.Wait.SentFiles, logged.Edit.SentFiles))
	default:
		return fileref.CheckUnchanged(call.files, logged.Wait.SentFiles)
	}
}

// sentFiles returns the files that a call sends. Every attempt at a started call has those of its record.
func (c *callRunner) sentFiles(call *toolCall) []journal.File {
	if logged := c.log.Call(call.id); logged != nil && logged.Started != nil {
		return logged.Started.SentFiles
	}
	return call.files
}

// barePathWarnings returns a warning if a call sends files, and also has the bare path of one. That may be intended, as in
// a field for the file's name, so the call is not refused.
func (c *callRunner) barePathWarnings(call *toolCall) []model.Warning {
	if len(c.sentFiles(call)) == 0 {
		return nil
	}
	path := fileref.BarePath(call.route.Arguments, c.log.Files)
	if path == "" {
		return nil
	}
	return []model.Warning{warning.FileNotSent.New(path,
		"a call of %s has the value %s without a prefix such as base64:, so the server gets that text and not the file",
		call.route.Tool.Public, path)}
}
