package faults

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// tenantActors are the kinds of actors that belong to one tenant.
var tenantActors = []string{"run", "connection", "catalog", "tokenrefresh"}

// tenantField matches tenant=acme and tenant="Acme Corp" in a line of a plan.
var tenantField = regexp.MustCompile(`\stenant=("(?:[^"\\]|\\.)*"|\S*)`)

// formatTenant returns the field that selects a tenant. It quotes a name that would not be read as one word.
func formatTenant(name string) string {
	quoted := strconv.Quote(name)
	if strings.Contains(name, " ") || quoted != `"`+name+`"` {
		return "tenant=" + quoted
	}
	return "tenant=" + name
}

// cutTenant returns a line of a plan without its tenant field, and the tenant's name, which is "" if there is no such field.
func cutTenant(line string) (rest, name string, err error) {
	fields := tenantField.FindAllStringSubmatch(line, -1)
	if len(fields) == 0 {
		return line, "", nil
	}
	if len(fields) > 1 {
		return "", "", errors.New("a fault can select only one tenant; write one line for each")
	}
	name = fields[0][1]
	if strings.HasPrefix(name, `"`) {
		name, err = strconv.Unquote(name)
	}
	if err != nil || name == "" {
		return "", "", errors.New(`a tenant must have the form tenant=acme or tenant="Acme Corp"`)
	}
	return tenantField.ReplaceAllString(line, ""), name, nil
}

// selects reports whether any fault names the tenant.
func (s script) selects(tenant string) bool {
	return tenant != "" && slices.ContainsFunc(s.faults, func(fault Fault) bool { return fault.Tenant == tenant })
}
