package compat_test

import (
	"cmp"
	"crypto/sha256"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
)

const apiToken = "psych_compat_test"

var generate = flag.String("generate", "", "rewrite the fixtures of this release with its binary")

// release is a released commit.
type release struct {
	commit string
	// format is the newest record format that it reads.
	format int
	// address is where the model and the MCP server of the release's fixtures listen. It cannot change,
	// because the stored Specs and encrypted grants depend on it. The port is below the ephemeral range.
	address string
}

var (
	firstRelease       = release{"a953923", 1, "127.0.0.1:23923"}
	secondRelease      = release{"193c643", 2, "127.0.0.1:23643"}
	thirdRelease       = release{"f066085e", 3, "127.0.0.1:23085"}
	fourthRelease      = release{"5ce99fbd", 4, "127.0.0.1:23599"}
	fifthRelease       = release{"f6f57809", 5, "127.0.0.1:23578"}
	sixthRelease       = release{"0d03c707", 6, "127.0.0.1:23707"}
	seventhRelease     = release{"afeed101", 7, "127.0.0.1:23101"}
	eighthRelease      = release{"19cf74f0", 8, "127.0.0.1:23974"}
	ninthRelease       = release{"bc486e96", 9, "127.0.0.1:23486"}
	tenthRelease       = release{"778700f2", 10, "127.0.0.1:23778"}
	eleventhRelease    = release{"2dcf42c6", 11, "127.0.0.1:23426"}
	twelfthRelease     = release{"d1ac78ab", 12, "127.0.0.1:23178"}
	thirteenthRelease  = release{"2258bcce", 13, "127.0.0.1:23258"}
	fourteenthRelease  = release{"ffdc1bb9", 14, "127.0.0.1:23419"}
	fifteenthRelease   = release{"53302bd1", 15, "127.0.0.1:23302"}
	sixteenthRelease   = release{"fada93a2", 16, "127.0.0.1:23932"}
	seventeenthRelease = release{"ea929c29", 17, "127.0.0.1:23929"}
	eighteenthRelease  = release{testenv.LastRelease, 18, "127.0.0.1:23915"}
	lastRelease        = eighteenthRelease
)

// releases lists all releases, oldest first.
var releases = []release{
	firstRelease, secondRelease, thirdRelease, fourthRelease, fifthRelease,
	sixthRelease, seventhRelease, eighthRelease, ninthRelease, tenthRelease,
	eleventhRelease, twelfthRelease, thirteenthRelease, fourteenthRelease, fifteenthRelease,
	sixteenthRelease, seventeenthRelease, eighteenthRelease,
}

// releasesSince returns first and all later releases.
func releasesSince(first release) []release { return releases[slices.Index(releases, first):] }

func eachRelease(t *testing.T, test func(*testing.T, release)) {
	for _, r := range releases {
		t.Run(r.commit, func(t *testing.T) {
			r.skipUnlessInTier(t)
			t.Parallel()
			test(t, r)
		})
	}
}

// skipUnlessInTier keeps the gate from growing with each release. It checks the first release and the last two,
// and "make test-all" checks all.
func (r release) skipUnlessInTier(t *testing.T) {
	t.Helper()
	isRecent := slices.Contains(releases[len(releases)-2:], r)
	if r != firstRelease && !isRecent {
		testenv.Heavy(t, "checks an older release")
	}
}

func (r release) binary(t *testing.T) string { return testenv.ReleasedBinary(t, r.commit) }

func (r release) fixture(name string) string { return filepath.Join("testdata", r.commit, name) }

// tokenKey returns the token key of the release's fixtures, or "" for the default one.
func (r release) tokenKey() string {
	if r.format >= 6 {
		return signingKey
	}
	return ""
}

// selectors returns the classes of tools that need approval in the release's fixtures.
func (r release) selectors() string {
	if r.format >= 17 {
		return `"@destructive"` // a series lifts only the hold by class
	}
	return ""
}

// settings returns the lines of configuration that the release's fixtures need.
func (r release) settings() (lines []string) {
	if r.format >= 18 {
		lines = append(lines, clinicLabels, clinicBind)
	} else if r.format >= 3 {
		lines = append(lines, teamLabels)
	}
	if r.format >= 5 {
		lines = append(lines, deskTrust)
	}
	return lines
}

// execute runs a command of the binary on the configuration in directory, and returns its output.
func execute(t *testing.T, directory, binary string, arguments ...string) string {
	t.Helper()
	var stderr strings.Builder
	command := exec.CommandContext(t.Context(), binary, append(arguments, "--config", "runtime.yaml")...)
	command.Dir, command.Stderr = directory, &stderr
	output, err := command.Output()
	if err != nil {
		t.Fatalf("%s: %v\n%s", command, err, &stderr)
	}
	return string(output)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	content, err := os.ReadFile(path)
	check(t, err)
	return string(content)
}

func writeFile(t *testing.T, path, content string) {
	t.Helper()
	check(t, os.MkdirAll(filepath.Dir(path), 0o755))
	check(t, os.WriteFile(path, []byte(content), 0o600))
}

// process is a running "runtime serve".
type process struct {
	t                       *testing.T
	address, directory, log string
	token                   string
	kill                    func()
}

// The configuration allows few concurrent Runs, so that a process that kept claiming Runs it cannot execute
// would soon run out of capacity.
const configuration = `store: %q
token_store: %q
model: {api: openai, base_url: %q}
secrets: {file: secrets.yaml, identity_key: identity, token_key: tokens%s}
specs: specs
approvals: {selectors: [%s], always: [shop__refund], never: [shop__lookup, shop__slow, shop__large, bank__audit]}
egress: {allow_cidrs: [127.0.0.1/32], allow_http: true}
http: {listen: "127.0.0.1:0", public_url: "https://agents.example.com", tokens: tokens.yaml}
serve: {runs: 4, runs_per_tenant: 4}
`

const secrets = `{"*": {"*": {identity: identity key of the fixtures, tokens: %s, content: %s}}, acme: {"*": {hook: whsec_c2lnbmluZyBrZXkgb2YgdGhlIGZpeHR1cmVzIQ==}}}`

// configure writes the files of a deployment and returns their directory.
func configure(t *testing.T, db *database, peers *peers, settings ...string) string {
	t.Helper()
	var encryption string
	if db.encrypted {
		encryption = ", content_key: content"
	}
	directory := t.TempDir()
	for name, content := range map[string]string{
		"runtime.yaml":       fmt.Sprintf(configuration, db.url, db.url, peers.origin+"/v1", encryption, db.selectors) + strings.Join(settings, "\n"),
		"secrets.yaml":       fmt.Sprintf(secrets, cmp.Or(db.tokenKey, "token key of the fixtures"), contentKey),
		"tokens.yaml":        fmt.Sprintf("- {sha256: %x, tenant: acme, principal: ann, roles: [approver]}", sha256.Sum256([]byte(apiToken))),
		"specs/support.yaml": peers.spec(),
	} {
		writeFile(t, filepath.Join(directory, name), content)
	}
	return directory
}

func serve(t *testing.T, binary string, db *database, peers *peers, settings ...string) *process {
	t.Helper()
	return serveIn(t, binary, configure(t, db, peers, settings...))
}

// serveIn serves the configuration in directory.
func serveIn(t *testing.T, binary, directory string) *process {
	t.Helper()
	log, err := os.Create(filepath.Join(directory, "log"))
	check(t, err)
	defer log.Close()
	command := exec.Command(binary, "serve", "--config", "runtime.yaml")
	command.Dir, command.Stdout, command.Stderr = directory, log, log
	check(t, command.Start())
	p := &process{t: t, directory: directory, log: log.Name(), token: apiToken, kill: sync.OnceFunc(func() {
		_ = command.Process.Kill()
		_ = command.Wait()
	})}
	t.Cleanup(func() {
		p.kill()
		if t.Failed() {
			t.Logf("%s printed:\n%s", binary, readFile(t, p.log))
		}
	})
	listening := regexp.MustCompile(`HTTP .*(127\.0\.0\.1:\d+)`)
	harness.WaitUntil(t, "the HTTP listener", func() bool { return listening.MatchString(readFile(t, p.log)) })
	p.address = listening.FindStringSubmatch(readFile(t, p.log))[1]
	return p
}

// exchange sends a request with additional headers, given as names and values in turn.
func (p *process) exchange(method, path, body string, headers ...string) (http.Header, string, error) {
	p.t.Helper()
	request, err := http.NewRequestWithContext(p.t.Context(), method, "http://"+p.address+path, strings.NewReader(body))
	check(p.t, err)
	for pair := range slices.Chunk(headers, 2) {
		request.Header.Set(pair[0], pair[1])
	}
	request.Header.Set("Authorization", "Bearer "+p.token)
	request.Header.Set("Content-Type", "application/json")
	response, err := http.DefaultClient.Do(request)
	check(p.t, err)
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if response.StatusCode >= 300 {
		err = fmt.Errorf("%s %s: %s: %s", method, path, response.Status, content)
	}
	return response.Header, string(content), err
}

func (p *process) request(method, path, body string) (gjson.Result, error) {
	p.t.Helper()
	_, content, err := p.exchange(method, "/v1/"+path, body)
	return gjson.Parse(content), err
}

func (p *process) get(path string) gjson.Result {
	p.t.Helper()
	result, err := p.request("GET", path, "")
	check(p.t, err)
	return result
}

func (p *process) post(path, body string) gjson.Result {
	p.t.Helper()
	result, err := p.request("POST", path, body)
	check(p.t, err)
	return result
}

// start starts a Run that calls the named tool, and returns its ID.
func (p *process) start(tool string) string {
	p.t.Helper()
	return p.post("runs", fmt.Sprintf(`{"spec": "support", "input": %q}`, tool)).Get("run_id").Str
}

// await waits for a Run to reach a status, and returns its final text if it has one.
func (p *process) await(id, status string) (text string) {
	p.t.Helper()
	var run gjson.Result
	defer func() {
		if run.Get("status").Str != status {
			p.t.Logf("the Run was last seen as %s", run.Raw)
		}
	}()
	harness.WaitUntil(p.t, id+" to be "+status, func() bool {
		run = p.get("runs/" + id)
		if got := run.Get("status").Str; got != status && journal.Status(got).Ended() {
			p.t.Fatalf("want status %s, got %s", status, run)
		}
		text = run.Get("text").Str
		return run.Get("status").Str == status
	})
	return text
}
