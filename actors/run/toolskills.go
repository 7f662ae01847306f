package run

import (
	"context"
	"fmt"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/async"
	"github.com/psych-systems/psych-go/internal/base/membudget"
	"github.com/psych-systems/psych-go/internal/core/filename"
	"github.com/psych-systems/psych-go/internal/core/filetree"
	"github.com/psych-systems/psych-go/internal/core/skillstore"
	"github.com/psych-systems/psych-go/internal/core/toolkind"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/model"
)

func init() {
	register(toolkind.Skill, executor{execute: executeLoadSkill, atomic: true})
	registerRoot(filename.Skills, func(r *run) filetree.Root {
		if r.deps.Skills == nil {
			return nil
		}
		return r.skills()
	})
}

// loadSkill is the effect that reads the instructions of the named skill from the store. The actor receives them in a
// [hostToolDone] message.
type loadSkill struct{ callID, name string }

func (loadSkill) isEffect() {}

// requestedSkill returns the skill that a call of load_skill names. Its Digest is empty if the Spec has no such skill.
func (c *callRunner) requestedSkill(call *toolCall) model.LoadedSkill {
	name := gjson.GetBytes(call.route.Arguments, "name").Str
	found, _ := skillstore.Root{Skills: c.spec.Skills}.Find(name)
	return model.LoadedSkill{Name: name, Digest: found.Digest}
}

func executeLoadSkill(c *callRunner, call *toolCall, now time.Time) {
	requested := c.requestedSkill(call)
	if requested.Digest == "" {
		c.settle(call, now, failed(failure.New(failure.KindInvalidArguments,
			fmt.Sprintf("there is no skill named %.80q; use a name from the list of skills in your instructions", requested.Name), nil)))
		return
	}
	c.emit(loadSkill{call.id, requested.Name})
}

func (r *run) skills() skillstore.Root {
	return skillstore.Root{Store: r.deps.Skills, Skills: r.machine.spec.Skills}
}

func (r *run) loadSkill(e loadSkill) {
	skills := r.skills()
	account := r.deps.MemoryBudget.Open(r.drive.Scope.Tenant, r.drive.RunID)
	r.onStopWork(async.Go(r.work, 0,
		func(ctx context.Context) (string, error) {
			// The memory is reserved only while the skill is loaded from the store. Once its text is recorded, it
			// counts as part of the Run's history.
			defer account.Close()
			if skills.Store == nil {
				return "", failure.New(failure.KindInternal, "this process has no store for skills", nil)
			}
			return skills.Load(membudget.With(ctx, account), e.name)
		},
		func(text string, err error) any { return hostToolDone{e.callID, HostResult{Text: text}, err} }))
}

// onSkillRead finishes a call of load_skill. The instructions are not repeated if the conversation has them already.
func (c *callRunner) onSkillRead(call *toolCall, text string, now time.Time) {
	skill := c.requestedSkill(call)
	if c.lastLoaded(skill.Name) == skill {
		c.settle(call, now, journal.ToolCallFinished{
			Outcome: journal.OutcomeOK,
			Result:  fmt.Sprintf("The skill %q is already loaded. Its instructions are earlier in this conversation and still apply.", skill.Name),
		})
		return
	}
	c.settle(call, now, journal.ToolCallFinished{Outcome: journal.OutcomeOK, Result: text, Skill: &skill})
}

// lastLoaded returns the version of the named skill that the conversation loaded most recently, or the zero value if it
// has loaded none. Skills that were loaded in this turn count, even if that is not recorded yet. The result may differ
// from the Spec's skill, because an earlier Run of the conversation may have used another Version.
func (c *callRunner) lastLoaded(name string) (last model.LoadedSkill) {
	note := func(loaded *model.LoadedSkill) {
		if loaded != nil && loaded.Name == name {
			last = *loaded
		}
	}
	for i := range c.log.Conversation {
		note(c.log.Conversation[i].Skill)
	}
	for i := range c.log.Calls {
		if finished := c.log.Calls[i].Finished; finished != nil {
			note(finished.Skill)
		}
	}
	for _, entry := range c.journal.pending() {
		if finished, ok := entry.(journal.ToolCallFinished); ok {
			note(finished.Skill)
		}
	}
	return last
}
