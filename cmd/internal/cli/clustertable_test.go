package cli

import (
	"strings"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/cluster/control"
)

func TestPrintNodes_GivesWhatTheyOwnItsOwnTable(t *testing.T) {
	at := time.Date(2030, 1, 2, 3, 4, 5, 0, time.UTC)
	node := control.Member{Name: "n1", Epoch: 7, State: "member", Address: "a:1", Runs: 1, Joined: at, Release: "1.2.3"}
	node.Owned = []control.Owned{
		{Kind: "run", Identity: "c0ffee", Epoch: 7, Since: at, About: "run_1"},
		{Kind: "connection", Identity: "decade", Epoch: 7, Since: at, About: "acme https://crm/", Error: "it crashed"},
	}
	const want = `NODE  EPOCH  STATE   ADDRESS  CONNECTIONS  RUNS  JOINED                RELEASE
n1    7      member  a:1      0            1     2030-01-02T03:04:05Z  1.2.3

OWNER  EPOCH  KIND        DIGEST  SINCE                 ABOUT
n1     7      run         c0ffee  2030-01-02T03:04:05Z  run_1
n1     7      connection  decade  2030-01-02T03:04:05Z  acme https://crm/ (it crashed)
`
	var got strings.Builder
	if err := printNodes(&got, []control.Member{node}); err != nil || got.String() != want {
		t.Errorf("got %v and\n%swant\n%s", err, &got, want)
	}
}
