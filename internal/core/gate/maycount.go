package gate

import "slices"

// MayCount reports whether the total of a rule may count a call of the tool, depending on the call's arguments. indirect
// means that the call is made through call_tool. The result is true for every call for which [rule.views] has a view.
func (r Rules) MayCount(tool Tool, indirect bool) bool {
	return r.anyRule(func(rule rule) bool {
		if rule.Total == nil {
			return false
		}
		countsImplied := slices.Contains(rule.Tools, readFile.Public) || slices.Contains(rule.Tools, loadSkill.Public)
		return rule.covers(&tool) || (indirect && rule.covers(&callTool)) || countsImplied
	})
}
