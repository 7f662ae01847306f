package runtimecmd_test

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/cluster/control"
	"github.com/psych-systems/psych-go/cluster/mutualtls"
	"github.com/psych-systems/psych-go/cmd/runtimecmd"
	"github.com/psych-systems/psych-go/internal/testutil/linktest"
	"github.com/psych-systems/psych-go/internal/testutil/postgrestest"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/internal/testutil/testfail"
)

// A program may well limit its start with a timeout. The node's stores and its control endpoint must outlive that.
func TestOpen_ANodeOutlivesTheContextOfItsStart(t *testing.T) {
	testenv.Heavy(t, "starts a cluster node")
	var tls mutualtls.Files
	tls.CA, tls.Certificate, tls.Key = linktest.NewCA(t).Files(t, "n1", "127.0.0.1")
	address := testenv.LoopbackAddress(t)
	file := writeProject(t, t.TempDir(), "")
	settings := strings.Replace(commonSettings, "sqlite:psych.db", postgrestest.Start(t).Database(), 1) + fmt.Sprintf(`
secrets: {file: secrets.yaml, identity_key: identity, token_key: identity}
cluster: {node: n1, listen: %q, control: %q, tls: {ca: %q, certificate: %q, key: %q}}
`, testenv.LoopbackAddress(t), address, tls.CA, tls.Certificate, tls.Key)
	testfail.On(t, os.WriteFile(file, []byte(settings), 0o600))

	service := open(t, file, runtimecmd.OpenOptions{})
	testfail.On(t, ask(t, service))
	client, err := control.Dial(address, tls)
	testfail.On(t, err)
	defer client.Close()
	if cluster, err := client.Cluster(t.Context()); err != nil || len(cluster.Nodes) != 1 {
		t.Errorf("the control endpoint returned %+v, %v", cluster, err)
	}
}
