package offer

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/rawjson"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/narrow"
)

// This file words the errors for a call with a wrong name or wrong arguments, so that the next call can be right. A
// suggestion is never called: a similar name may belong to a tool with very different effects.

const (
	maxSuggestions = 3
	// maxQuotedChars limits a name that an error repeats.
	maxQuotedChars = 80
)

// noTool returns the error for a tool that does not exist. If the caller used call_tool or get_tool_info, alias is the
// server that it named, and name is the tool within that server. Otherwise alias is "".
func (o *Offer) noTool(alias, name string, by caller) error {
	public := name
	if alias != "" {
		public = narrow.PublicName(alias, name)
	}
	message := fmt.Sprintf("the tool %q does not exist", shorten(public, maxQuotedChars))
	if skill := o.skillNamed(name); skill != "" && by.role == byModel {
		message += fmt.Sprintf("; %s is a skill, so call %s with {\"name\": %q}", skill, toolkind.LoadSkill, skill)
		return failure.New(failure.KindUnknownTool, message, nil)
	}
	var names []string
	for _, tool := range o.closest(public, shorten(name, maxQuotedChars), by) {
		names = append(names, suggestion(tool, alias, by))
	}
	if len(names) > 0 {
		message += "; similar names: " + strings.Join(names, ", ")
	}
	if alias != "" {
		message += "; use list_tools to find the right name"
	}
	return failure.New(failure.KindUnknownTool, message, nil)
}

// skillNamed returns the Spec's skill that a guessed tool name refers to, such as pdf-forms for PDF_forms, or "".
func (o *Offer) skillNamed(name string) string {
	name = strings.ReplaceAll(name, "_", "-")
	if i := slices.IndexFunc(o.skills, func(skill string) bool { return strings.EqualFold(skill, name) }); i >= 0 {
		return o.skills[i]
	}
	return ""
}

// closest returns the permitted tools that a caller most likely meant by a guessed name. public is the guess as a public
// name. A tool of another server with exactly that name comes first. Next is the most similar spelling, which corrects a
// typing error. The results of a search for the name's words follow, which find issue_write for create_issue.
func (o *Offer) closest(public, name string, by caller) (tools []Tool) {
	add := func(tool Tool) {
		isListed := slices.ContainsFunc(tools, func(listed Tool) bool { return listed.Public == tool.Public })
		if !isListed && len(tools) < maxSuggestions {
			tools = append(tools, tool)
		}
	}
	for _, server := range o.servers { // as a word of the search, an alias would match all of its server's tools
		name = strings.TrimPrefix(name, narrow.Prefix(server.Alias))
	}
	listable := o.listable("", by)
	for _, tool := range listable {
		if tool.Name == name {
			add(tool)
		}
	}
	var spelled []Tool
	for _, near := range o.table.Near(public, math.MaxInt) {
		if tool, _ := o.table.Lookup(near); o.permits(tool, by) {
			spelled = append(spelled, tool)
		}
	}
	if len(spelled) > 0 {
		add(spelled[0])
	}
	var found []Tool
	if by.role != byClient { // the gateway does not pass suggestions on, so it needs no search index
		found = o.search(listable, name)
	}
	for _, tool := range slices.Concat(found, spelled) {
		add(tool)
	}
	return tools
}

// suggestion returns the name by which the caller can call a tool. call_tool and get_tool_info take a name without the
// server's alias, so a tool of the server that the caller has named there reads find instead of crm__find.
func suggestion(tool Tool, alias string, by caller) string {
	switch {
	case alias != "" && tool.Server == alias:
		return tool.Name
	case tool.Deferred && by.role != byProgram:
		return fmt.Sprintf("%s (through %s, with server %q)", tool.Name, narrow.CallTool, tool.Server)
	default:
		return tool.Public
	}
}

// checkArgumentNames rejects a call of a built-in tool that has an unknown argument, or lacks a required one. Ignoring
// the argument would give the model a result that answers another question, such as all tools instead of a search.
// It accepts the calls of other tools, and leaves arguments that are not an object to [parseArguments].
func (o *Offer) checkArgumentNames(name, arguments string) error {
	defined, row := toolkind.BuiltIn(name)
	if row == nil || !o.offersBuiltIn(name, row.Kind) {
		return nil
	}
	parsed, err := parseArguments(name, arguments)
	if err != nil {
		return err
	}
	// The schemas of the built-in tools are valid, and parsed is an object.
	var required, known, taken, problems []string
	_ = rawjson.EachElement(rawjson.Member(defined.InputSchema, "required"), func(value []byte) {
		required = append(required, rawjson.Text(value))
	})
	_ = rawjson.EachMember(rawjson.Member(defined.InputSchema, "properties"), func(argument, _ []byte) {
		known = append(known, string(argument))
	})
	_ = rawjson.EachMember(parsed, func(argument, _ []byte) {
		if !slices.Contains(known, string(argument)) && len(problems) < maxSuggestions {
			problems = append(problems, fmt.Sprintf("there is no argument %q", shorten(string(argument), maxQuotedChars)))
		}
	})
	for _, argument := range known {
		if !slices.Contains(required, argument) {
			taken = append(taken, argument)
			continue
		}
		taken = append(taken, argument+" (required)")
		// Without a path, list_files lists every directory, which is what such a call means.
		if rawjson.Member(parsed, argument) == nil && name != toolkind.ListFiles {
			problems = append(problems, fmt.Sprintf("%q is missing", argument))
		}
	}
	if len(problems) == 0 {
		return nil
	}
	return invalidArguments(name, strings.Join(problems, "; ")+"; it takes "+strings.Join(taken, ", "), nil)
}

// offersBuiltIn reports whether the offer has the built-in tool with the given name and kind. A host tool may have the
// name of a built-in tool that the Spec does not turn on.
func (o *Offer) offersBuiltIn(name string, kind narrow.Kind) bool {
	switch kind {
	case toolkind.Output:
		return o.outputs
	case toolkind.RunCode:
		return o.code != nil
	default:
		tool, found := o.table.Lookup(name)
		return found && tool.Kind == kind
	}
}
