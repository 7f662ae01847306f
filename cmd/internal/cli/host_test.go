package cli

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"strconv"

	psych "github.com/psych-systems/psych-go"
	"github.com/psych-systems/psych-go/approval"
	"github.com/psych-systems/psych-go/cmd/internal/deployment"
)

// execute runs a command line of the unextended command in this process.
func execute(args []string, in io.Reader, out, errs io.Writer) int {
	return runCommandLine(deployment.Host{}, args, in, out, errs)
}

type refundInput struct {
	Amount int `json:"amount"`
}

// refundLimit denies refunds above an amount, and tools that it does not know.
type refundLimit int

func (limit refundLimit) Decide(_ context.Context, call approval.Call) (approval.Verdict, error) {
	var in refundInput
	if err := json.Unmarshal(call.Arguments, &in); err != nil || call.Name != "refund" || in.Amount > int(limit) {
		return approval.Verdict{Action: approval.Deny, Reason: "over the limit"}, err
	}
	return approval.Verdict{}, nil
}

// shopMain is the command "shop" of the scripts. It has the tool refund, which $TWICE registers twice, and allows refunds
// up to $LIMIT.
func shopMain() {
	limit, _ := strconv.Atoi(os.Getenv("LIMIT"))
	tools := []psych.HostTool{psych.NewTool("refund", "Refund an amount.", func(_ context.Context, scope psych.Scope, in refundInput) (string, error) {
		return fmt.Sprintf("refunded %d for %s", in.Amount, scope.Tenant), nil
	})}
	if os.Getenv("TWICE") != "" {
		tools = append(tools, tools[0])
	}
	Main(deployment.Host{Tools: tools, Policy: refundLimit(limit)})
}
