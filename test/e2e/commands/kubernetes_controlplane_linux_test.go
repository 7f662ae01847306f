package commands_test

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

var withControlPlane = flag.Bool("control-plane", false, "run TestControlPlane")

const (
	// isolatedVariable is set once the test has its own network namespace, in which every port is free.
	isolatedVariable = "PSYCH_TEST_CONTROL_PLANE"
	apiServer        = "https://127.0.0.1:6443"
	// Each user's name is also its token. The deployer has only the rights that a test grants.
	admin, deployer = "admin", "deployer"
)

// runIsolated runs the calling test again in a process whose only network interface is loopback.
func runIsolated(t *testing.T) {
	if !*withControlPlane {
		t.Skip("needs a Kubernetes control plane; run make test-kubernetes")
	}
	for _, name := range []string{"kube-apiserver", "kube-controller-manager"} {
		if _, err := exec.LookPath(name); err != nil {
			testenv.Unavailable(t, name+" is not installed; install it, or micromamba, and run make test-kubernetes")
		}
	}
	for _, name := range []string{"etcd", "helm", "ip"} {
		testenv.Program(t, name)
	}
	self, err := os.Executable()
	must(t, err)
	child := exec.CommandContext(t.Context(), self, os.Args[1:]...)
	child.Args = append(child.Args, "-test.run=^"+t.Name()+"$/"+subtestPattern())
	child.Env = append(os.Environ(), isolatedVariable+"=1")
	child.Stdout, child.Stderr = t.Output(), t.Output()
	child.SysProcAttr = &syscall.SysProcAttr{
		// When the first process of a PID namespace exits, the kernel kills the servers.
		Cloneflags:  syscall.CLONE_NEWUSER | syscall.CLONE_NEWNET | syscall.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{HostID: os.Getuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{HostID: os.Getgid(), Size: 1}},
		Pdeathsig:   syscall.SIGKILL,
	}
	if err := child.Start(); err != nil {
		testenv.Unavailable(t, "cannot create a network namespace: "+err.Error())
	}
	must(t, child.Wait())
}

func subtestPattern() string {
	_, pattern, _ := strings.Cut(flag.Lookup("test.run").Value.String(), "/")
	return pattern
}

func enableLoopback(t *testing.T) {
	must(t, exec.CommandContext(t.Context(), "ip", "link", "set", "lo", "up").Run())
	interfaces, err := net.Interfaces()
	must(t, err)
	for _, one := range interfaces {
		if one.Flags&net.FlagUp != 0 && one.Flags&net.FlagLoopback == 0 {
			t.Fatalf("the test is not isolated: interface %s is up", one.Name)
		}
	}
}

// expectNoOutsideTraffic reads the kernel's counters for the namespace. An attempt to reach another host
// finds no route, and a query to a name server on loopback finds no port.
func expectNoOutsideTraffic(t *testing.T) {
	text, err := os.ReadFile("/proc/net/snmp")
	must(t, err)
	counters, lines := map[string]string{}, strings.Split(strings.TrimSpace(string(text)), "\n")
	for pair := range slices.Chunk(lines, 2) {
		names, values := strings.Fields(pair[0]), strings.Fields(pair[1])
		for i, name := range names {
			counters[names[0]+name] = values[i]
		}
	}
	names := []string{"Ip:OutNoRoutes", "Udp:NoPorts"}
	if text, err := os.ReadFile("/proc/net/snmp6"); err == nil { // IPv6 may be disabled
		for pair := range slices.Chunk(strings.Fields(string(text)), 2) {
			counters[pair[0]] = pair[1]
		}
		names = append(names, "Ip6OutNoRoutes", "Udp6NoPorts")
	}
	for _, name := range names {
		if counters[name] != "0" {
			t.Errorf("a component tried to reach the outside: %s is %q", name, counters[name])
		}
	}
}

// controlPlane is etcd, an API server and a controller manager. It has no scheduler and no kubelet.
type controlPlane struct {
	dir    string
	client *http.Client
}

func startControlPlane(t *testing.T) *controlPlane {
	enableLoopback(t)
	t.Cleanup(func() { expectNoOutsideTraffic(t) })
	c := &controlPlane{dir: t.TempDir(), client: &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}}
	c.writeCredentials(t)
	const etcd, peer = "http://127.0.0.1:2379", "http://127.0.0.1:2380"
	c.start(t, "etcd", "--data-dir=etcd", "--listen-client-urls="+etcd, "--advertise-client-urls="+etcd,
		"--listen-peer-urls="+peer, "--initial-advertise-peer-urls="+peer, "--initial-cluster=default="+peer)
	exited := c.start(t, "kube-apiserver", "--etcd-servers="+etcd, "--cert-dir=certs", "--bind-address=127.0.0.1",
		"--advertise-address=127.0.0.1", "--endpoint-reconciler-type=none", "--service-cluster-ip-range=10.0.0.0/24",
		"--token-auth-file=tokens.csv", "--authorization-mode=RBAC", "--allow-privileged", "--service-account-issuer="+apiServer,
		"--service-account-key-file=key.pem", "--service-account-signing-key-file=key.pem")
	for status := 0; status != http.StatusOK; status, _ = c.request(t, http.MethodGet, "/readyz", "") {
		select {
		case <-exited:
			t.Fatal("the API server exited")
		case <-time.After(200 * time.Millisecond):
		}
	}
	// None of these controllers uses a cloud provider.
	c.start(t, "kube-controller-manager", "--kubeconfig="+admin, "--leader-elect=false", "--secure-port=0", "--kube-api-qps=200",
		"--controllers=statefulset-controller,serviceaccount-controller,garbage-collector-controller")
	return c
}

func (c *controlPlane) writeCredentials(t *testing.T) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	must(t, err)
	encoded, err := x509.MarshalECPrivateKey(key)
	must(t, err)
	const kubeconfig = `{apiVersion: v1, kind: Config, current-context: test, contexts: [{name: test, context: {cluster: test, user: test}}],
  clusters: [{name: test, cluster: {server: %q, insecure-skip-tls-verify: true}}], users: [{name: test, user: {token: %s}}]}`
	for name, text := range map[string]string{
		"key.pem":    string(pem.EncodeToMemory(&pem.Block{Type: "EC PRIVATE KEY", Bytes: encoded})),
		"tokens.csv": "admin,admin,1,system:masters\ndeployer,deployer,2\n",
		admin:        "---\n" + fmt.Sprintf(kubeconfig, apiServer, admin),
		deployer:     "---\n" + fmt.Sprintf(kubeconfig, apiServer, deployer),
	} {
		must(t, os.WriteFile(filepath.Join(c.dir, name), []byte(text), 0o600))
	}
}

// command returns a command that inherits no cluster, proxy or credential from the environment.
func (c *controlPlane) command(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Env = c.dir, []string{"HOME=" + c.dir, "TMPDIR=" + c.dir, "GOGC=400"}
	return cmd
}

// start runs a server until the test ends, and returns a channel that is closed when it exits.
func (c *controlPlane) start(t *testing.T, program string, args ...string) <-chan struct{} {
	var log strings.Builder
	server, exited := c.command(t, program, args...), make(chan struct{})
	server.Stdout, server.Stderr = &log, &log
	must(t, server.Start())
	go func() { _ = server.Wait(); close(exited) }()
	t.Cleanup(func() {
		if <-exited; t.Failed() {
			t.Logf("the end of the log of %s:\n%s", program, log.String()[max(0, log.Len()-1500):])
		}
	})
	return exited
}

// request sends YAML or JSON as the administrator. It returns status 0 if the server does not respond.
func (c *controlPlane) request(t *testing.T, method, path, body string) (int, gjson.Result) {
	request, err := http.NewRequestWithContext(t.Context(), method, apiServer+path, strings.NewReader(body))
	must(t, err)
	request.Header = http.Header{"Authorization": {"Bearer " + admin}, "Content-Type": {"application/yaml"}}
	response, err := c.client.Do(request)
	if err != nil {
		return 0, gjson.Result{}
	}
	defer response.Body.Close()
	text, err := io.ReadAll(response.Body)
	must(t, err)
	return response.StatusCode, gjson.ParseBytes(text)
}
