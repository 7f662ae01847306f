package policy

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/internal/core/gate"
	"github.com/psych-systems/psych-go/messages"
)

// If each tenant had bindings of its own, the model could choose the arguments of a tenant that was forgotten. So only a
// policy that is already stored may have them.

// CheckOwnBind fails if a tenant has bindings of its own. The error shows their replacement.
func CheckOwnBind(bindings []approval.Binding) error {
	if len(bindings) == 0 {
		return nil
	}
	return fmt.Errorf("a tenant cannot have its own bind, because that would leave the other tenants unbound; %s", DescribeReplacement(bindings))
}

// DescribeReplacement tells an operator which top-level bindings and which values replace a tenant's own bindings.
func DescribeReplacement(bindings []approval.Binding) string {
	if _, problems := gate.CompileBindings("$", bindings); len(problems) > 0 {
		return "move it to the top level, and give the tenant only values, which a binding reads as tenant.NAME"
	}
	values := map[string]string{}
	var entries []string
	for _, binding := range bindings {
		var arguments []string
		for _, name := range keysOf(binding.Arguments) {
			expression := binding.Arguments[name]
			if constant := constantOf(expression); constant != "" {
				expression = "tenant." + addValue(values, name, constant)
			}
			arguments = append(arguments, inYAML(name)+": "+inYAML(expression))
		}
		entry := fmt.Sprintf("tools: %s, arguments: {%s}", inJSON(binding.Tools), strings.Join(arguments, ", "))
		if len(binding.Except) > 0 {
			entry += ", except: " + inJSON(binding.Except)
		}
		entries = append(entries, "{"+entry+"}")
	}
	text := fmt.Sprintf("write bind: [%s] at the top level", strings.Join(entries, ", "))
	if len(values) == 0 {
		return text
	}
	var members []string
	for _, name := range keysOf(values) {
		members = append(members, name+": "+values[name])
	}
	return fmt.Sprintf("%s, and values: {%s} for this tenant", text, strings.Join(members, ", "))
}

// constantOf returns the JSON value of a valid expression that does not depend on the Scope, and otherwise "".
func constantOf(expression string) string {
	compiled, err := gate.CompileValue(expression)
	if err != nil || strings.Contains(expression, "scope.") {
		return ""
	}
	value, _ := compiled.JSON(messages.Scope{}, nil) // without a value, the expression is shown as it is
	return string(value)
}

var notInValueName = regexp.MustCompile(`^[0-9]|\W`)

// addValue adds the value of an argument to values, under a name that has no other value, and returns that name.
func addValue(values map[string]string, argument, value string) string {
	stem := notInValueName.ReplaceAllString(argument, "_")
	name := stem
	for i := 2; !slices.Contains([]string{"", value}, values[name]); i++ {
		name = stem + strconv.Itoa(i)
	}
	values[name] = value
	return name
}

var plainText = regexp.MustCompile(`^[A-Za-z_][\w.]*$`)

func inYAML(text string) string {
	if plainText.MatchString(text) {
		return text
	}
	return strconv.Quote(text)
}

func inJSON(patterns []string) string {
	encoded, _ := json.Marshal(patterns) // strings always encode
	return string(encoded)
}
