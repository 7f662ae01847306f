package servers_test

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
	"github.com/psych-systems/psych-go/journal"
)

// On one node, for any limits and any mix of Specs without sub-agents that fit, every Run finishes once its approvals are
// given. No Run loses a private process, and no limit is exceeded.
func TestSlots_EveryRunFinishes(t *testing.T) {
	testenv.Heavy(t, "generates cases that a seed cannot repeat")
	t.Parallel()
	seed := harness.Seed(t)
	for i := range uint64(12) {
		t.Run(fmt.Sprint(i), func(t *testing.T) {
			harness.Virtual(t, func(t testing.TB) {
				random := rand.New(rand.NewPCG(seed, i))
				limits := slotLimits{tenant: 1 + random.IntN(6), node: 2 + random.IntN(8)}
				// With the longer timeout, no process expires before the deadline, so expiry cannot hide a deadlock.
				idle := drawOne(random, time.Minute, 24*time.Hour)
				t.Logf("limits %+v, timeouts.idle %s", limits, idle)
				n := startSlotNode(t, limits, func(options *psych.Options) { options.MCP.IdleClose = idle })
				tenants := []string{"acme", "globex", "initech"}[:1+random.IntN(3)]
				var chats sync.WaitGroup
				for range 4 + random.IntN(9) {
					chats.Go(drawSlotChat(random, n, drawOne(random, tenants...)).play)
				}
				chats.Wait()
			})
		})
	}
}

func drawOne[T any](random *rand.Rand, choices ...T) T { return choices[random.IntN(len(choices))] }

// slotChat is a conversation in which each message makes the same calls.
type slotChat struct {
	chatUser
	servers string
	calls   []string
	// private lists the required launchers whose session is private.
	private []string
	// pauses holds the delay before each message. approvalDelay is how long the approver takes.
	pauses        []time.Duration
	approvalDelay time.Duration
}

func drawSlotChat(random *rand.Rand, n *slotNode, tenant string) slotChat {
	chat := slotChat{approvalDelay: drawOne(random, 0, 40*time.Second, 3*time.Minute)}
	required := min(drawOne(random, 1, 2, 2, 3), n.limits.tenant, n.limits.node)
	var lastCalls []string
	for i, index := range random.Perm(3) {
		name := "abc"[index : index+1]
		session := drawOne(random, "", "", ":run", ":conversation")
		if i >= required {
			chat.servers += drawOne(random, "", "", name+session+"? ")
			continue
		}
		chat.servers += name + session + " "
		chat.calls = append(chat.calls, name+"__id {}")
		lastCalls = append(lastCalls, name+drawOne(random, "__work {}", "__click {}"))
		if session != "" {
			chat.private = append(chat.private, name)
		}
	}
	chat.calls = append(chat.calls, lastCalls...)
	for range 1 + random.IntN(2) {
		chat.pauses = append(chat.pauses, drawOne(random, 0, 0, 10*time.Second, 50*time.Second, 2*time.Minute))
	}
	chat.chatUser = n.user(fmt.Sprintf("%s/user%d", tenant, random.IntN(4)), chat.servers)
	return chat
}

func (c slotChat) play() {
	conversation := ""
	for _, pause := range c.pauses {
		time.Sleep(pause)
		id := c.send(conversation, harness.Steps(c.calls...))
		if conversation == "" {
			conversation = id
		}
		result, err := c.runtime.Wait(c.t.Context(), id)
		for result.State == psych.StateSuspended {
			time.Sleep(c.approvalDelay)
			testfail.Note(c.t, c.runtime.AsApprover(c.scope).Approve(c.t.Context(), id, result.Waits[0].CallID, psych.Seen(result.Seq)))
			result, err = c.runtime.Wait(c.t.Context(), id)
		}
		if result.State != journal.StateCompleted || strings.Count(result.Text, "#") != len(c.calls) {
			c.t.Errorf("%s with %q: the Run is %s: %v %s", c.scope, c.servers, result.State, err, result.Text)
			return
		}
		c.checkPrivateProcesses(result.Text)
	}
}

func (c slotChat) checkPrivateProcesses(answer string) {
	for _, name := range c.private {
		processes := map[string]bool{}
		for word := range strings.FieldsSeq(answer) {
			if strings.HasPrefix(word, "stdio:"+name+"#") {
				processes[word] = true
			}
		}
		if len(processes) != 1 {
			c.t.Errorf("%s with %q: one Run used the processes %v", c.scope, c.servers, processes)
		}
	}
}
