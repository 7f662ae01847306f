package gate

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/fileref"
	"github.com/psych-systems/psych-go/internal/core/skill"
	"github.com/psych-systems/psych-go/internal/core/toolcall"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/narrow"
)

// A rule that protects a file from read_file would be useless if another tool revealed the same content. For example,
// load_skill {"name":"pdf"} returns the file /skills/pdf/SKILL.md. Such a call is said to imply a call of read_file,
// and the rules and labels of the implied call apply to it too.

var (
	readFile  = NewTool(toolkind.ReadFile, "", "", narrow.ReadOnly).As(toolkind.File)
	loadSkill = NewTool(toolkind.LoadSkill, "", "", narrow.ReadOnly).As(toolkind.Skill)
)

// as returns a copy of c that calls the given tool, with the single argument {name: value}. The value is normalized
// like a file name, so that a rule sees one spelling of a path, however the model or the store spells it.
func (c Call) as(tool Tool, name, value string) Call {
	c.Tool = tool
	c.Indirect = false
	c.RawSchema = nil
	c.Arguments, _ = json.Marshal(map[string]string{name: filename.Normalize(value)}) // strings always encode
	return c
}

// implied returns the other calls that would reveal the same content as c, so that their rules can be applied to c.
// Loading a skill, editing a file and passing a file to a sub-agent or a server each imply read_file. Reading a file
// of a skill that is not loaded yet implies load_skill.
func (c Call) implied() (calls []Call) {
	switch {
	case c.Tool.Kind == toolkind.Skill:
		return []Call{c.as(readFile, "path", filename.Skills+gjson.GetBytes(c.Arguments, "name").Str+"/"+skill.Main)}
	case c.Tool.Kind == toolkind.SubAgent:
		for _, path := range toolcall.AgentFiles(c.Arguments) {
			calls = append(calls, c.as(readFile, "path", path))
		}
	case c.Tool.SendsFiles:
		for _, ref := range fileref.Find(c.Arguments) {
			calls = append(calls, c.as(readFile, "path", ref.Path))
		}
	case c.Tool.Kind != toolkind.File:
	case c.Tool.Public == toolkind.EditFile: // whether an edit fails reveals whether the file contains a text
		return []Call{c.as(readFile, "path", gjson.GetBytes(c.Arguments, "path").Str)}
	case c.Tool.Public == toolkind.ReadFile:
		rest, inSkill := strings.CutPrefix(gjson.GetBytes(c.Arguments, "path").Str, filename.Skills)
		if name, _, _ := strings.Cut(rest, "/"); inSkill && !slices.Contains(c.Skills, name) {
			return []Call{c.as(loadSkill, "name", name)}
		}
	}
	return calls
}

// matchImplied is like [Rules.match], but checks the implied calls instead of the call itself; see [Call.implied]. A
// rule that asks for approval counts only if it lists the implied tool by its exact name. A broader rule, such as one
// for all tools, has already been checked against the real call.
func (r Rules) matchImplied(verdict journal.Verdict, facts *Facts) (why explanation, name string) {
	if r.Process.custom == nil && r.Tenant == nil {
		return explanation{}, ""
	}
	for _, call := range facts.implied() {
		other := &Facts{Call: call, onlyByName: verdict == journal.VerdictAsk, Spent: facts.Spent}
		if why, name = r.match(verdict, other); name != "" {
			applies := "applies to " + call.Tool.Public + " " + string(call.Arguments)
			why.phrase += ", which " + applies
			why.reason.Details = strings.TrimPrefix(why.reason.Details+"; it "+applies, "; ")
			return why, name
		}
		facts.Spent = other.Spent
	}
	return explanation{}, ""
}

// Withholds reports whether the rules forbid revealing a file without a tool call, as when a program gets it in its
// sandbox, or when MEMORY.md is added to the prompt. It checks an imaginary call of read_file for the path. No approver
// can be asked in these cases, so the file is withheld if a rule denies that call, and also if a rule that names
// read_file asks for approval. It is withheld too if the Go policy denies the call. reader supplies that policy, and the
// Scope, labels and other facts of the conversation; its tool and arguments are ignored.
func (r Rules) Withholds(reader Call, path string) bool {
	if r.Denied != nil || reader.policyDeniesReading(path) {
		return true
	}
	if r.Process.custom == nil && r.Tenant == nil {
		return false
	}
	for _, verdict := range [...]journal.Verdict{journal.VerdictDeny, journal.VerdictAsk} {
		facts := &Facts{Call: reader.as(readFile, "path", path), onlyByName: verdict == journal.VerdictAsk}
		if _, name := r.matchAll(verdict, facts); name != "" {
			return true
		}
	}
	return false
}

// Brings returns the sorted names of the labels that a call's result adds to the conversation. They include the labels
// of the calls that it implies; see [Call.implied].
func (r Rules) Brings(tool Tool, arguments []byte) []string {
	if len(r.Process.labels) == 0 {
		return nil
	}
	names := slices.Clone(r.LabelsOf(tool))
	for _, call := range (Call{Tool: tool, Arguments: arguments}).implied() {
		names = append(names, r.LabelsOf(call.Tool)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// ReadLabels returns the labels that the configuration assigns to a call of read_file for path. They do not include the
// labels that are stored with the file itself.
func (r Rules) ReadLabels(path string) (labels []journal.Label) {
	for _, name := range r.Brings(readFile, Call{}.as(readFile, "path", path).Arguments) {
		labels = append(labels, journal.Label{Name: name, File: path})
	}
	return labels
}

// WithSentFiles returns call as one that sends files to its server, if there are any. Such a call reads the files and
// reveals them in one step, so its own rules must already see the labels that reading them brings.
func (r Rules) WithSentFiles(call Call, files []journal.File) Call {
	call.Tool.SendsFiles = len(files) > 0
	for _, file := range files {
		call.Labels = journal.AddLabels(call.Labels, file.Brings()...)
		call.Labels = journal.AddLabels(call.Labels, r.ReadLabels(file.Path)...)
	}
	return call
}

// PassedLabels returns the labels that a sub-agent gets for the files listed in the arguments of the call that starts
// it. Receiving a file counts as calling read_file. That gives the same labels for every path under /files, so the
// first file stands for all. Labels stored with the files are not included.
func (r Rules) PassedLabels(arguments []byte) []journal.Label {
	if paths := toolcall.AgentFiles(arguments); len(paths) > 0 {
		return r.ReadLabels(paths[0])
	}
	return nil
}

// ProgramLabels returns the sorted labels that a program starts with because it can read files or skills directly. They
// are the labels that the configuration assigns to read_file and, with skills, to load_skill. They do not include the
// labels that are stored with the files.
func (r Rules) ProgramLabels(hasFiles, hasSkills bool) (names []string) {
	if hasFiles || hasSkills {
		names = r.LabelsOf(readFile)
	}
	if hasSkills {
		names = slices.Compact(slices.Sorted(slices.Values(slices.Concat(names, r.LabelsOf(loadSkill)))))
	}
	return names
}
