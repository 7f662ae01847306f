//go:build !linux

package stdio

import (
	"errors"
	"os"
	"os/exec"

	"github.com/psych-systems/psych-go/launcher"
	"github.com/psych-systems/psych-go/messages"
)

func sandboxCommand(launcher.Config, Environment, messages.Scope, string) (*exec.Cmd, *os.File, error) {
	return nil, nil, errors.New("the sandbox requires Linux; set sandbox: false to run the server unconfined")
}

func terminateSandbox(int) {}

func sandboxLeader(*os.File) int { return 0 }
