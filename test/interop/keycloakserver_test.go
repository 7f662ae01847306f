package interop_test

import (
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
)

const (
	keycloakVersion = "26.7.3"
	// keycloakChecksum is the SHA-256 digest of the distribution's tar.gz.
	keycloakChecksum = "77657f30b7e90d70f727712ce1c967f430fd6a5e9f458d32d8c6df0635345f47"
	// keycloakTimeout limits each step of the installation, and the start.
	keycloakTimeout = 15 * time.Minute
)

// keycloakArguments returns the arguments with which java runs one of Keycloak's commands. The distribution's kc.sh
// starts Java as a child, which would keep running after the test has killed the script.
func keycloakArguments(home string, command ...string) []string {
	return append([]string{
		"-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-Xmx1g", // the process is too short-lived to gain from optimization
		"--add-opens=java.base/java.lang=ALL-UNNAMED",
		"-Djava.util.concurrent.ForkJoinPool.common.threadFactory=io.quarkus.bootstrap.forkjoin.QuarkusForkJoinWorkerThreadFactory",
		"-Dkc.home.dir=" + home,
		"-jar", filepath.Join(home, "lib", "quarkus-run.jar"),
	}, command...)
}

// installKeycloak returns the directory of Keycloak in the user's cache directory, and installs it if necessary.
// Maven downloads it, so the user's settings for mirrors and proxies apply.
func installKeycloak(t *testing.T) string {
	java := testenv.Program(t, "java")
	maven := testenv.Program(t, "mvn")
	cache, err := os.UserCacheDir()
	must(t, err)
	directory := filepath.Join(cache, "psych-go", "keycloak", keycloakVersion+"-"+keycloakChecksum[:12])
	installed := filepath.Join(directory, "installed")
	must(t, testenv.Once(directory+".lock", installed, func() error {
		must(t, os.RemoveAll(directory)) // left by an interrupted installation
		must(t, os.Mkdir(directory, 0o700))
		archive := downloadKeycloak(t, maven)
		must(t, testenv.RunInstaller(keycloakTimeout, directory, "tar", "-xzf", archive, "--strip-components=1"))
		// Keycloak would otherwise repeat this build at every start.
		must(t, testenv.RunInstaller(keycloakTimeout, directory, java, keycloakArguments(directory, "build", "--db=dev-mem")...))
		return os.WriteFile(installed, nil, 0o600)
	}))
	return directory
}

// downloadKeycloak returns the path of the distribution's archive, whose checksum it has verified.
func downloadKeycloak(t *testing.T, maven string) string {
	directory := t.TempDir()
	must(t, testenv.RunInstaller(keycloakTimeout, directory, maven, "--batch-mode", "--quiet",
		"org.apache.maven.plugins:maven-dependency-plugin:3.8.1:copy",
		"-Dartifact=org.keycloak:keycloak-quarkus-dist:"+keycloakVersion+":tar.gz", "-DoutputDirectory="+directory))
	archive := filepath.Join(directory, "keycloak-quarkus-dist-"+keycloakVersion+".tar.gz")
	content, err := os.ReadFile(archive)
	must(t, err)
	if checksum := fmt.Sprintf("%x", sha256.Sum256(content)); checksum != keycloakChecksum {
		t.Fatalf("the archive of Keycloak has the checksum %s, want %s", checksum, keycloakChecksum)
	}
	return archive
}

// keycloak is a running Keycloak, whose database is in memory.
type keycloak struct{ origin string }

func startKeycloak(t *testing.T, installation string) keycloak {
	home := t.TempDir() // Keycloak writes to its home, so it gets one that shares only the libraries
	must(t, os.Symlink(filepath.Join(installation, "lib"), filepath.Join(home, "lib")))
	address := testenv.ReservePort(t, "127.0.0.1")
	k := keycloak{origin: "http://" + address.String()}
	listen(t, address, func() *exec.Cmd {
		return exec.CommandContext(t.Context(), "java", keycloakArguments(home, "start", "--optimized", "--cache=local",
			"--http-enabled=true", "--http-host=127.0.0.1", fmt.Sprint("--http-port=", address.Port()), "--hostname="+k.origin,
			"--bootstrap-admin-username=admin", "--bootstrap-admin-password=admin")...)
	})
	// Keycloak listens before it has created its database, and responds with 503 until then.
	ctx := harness.Timeout(t, keycloakTimeout)
	for k.adminToken(t) == "" {
		select {
		case <-ctx.Done():
			t.Fatal("Keycloak does not become ready")
		case <-time.After(time.Second):
		}
	}
	return k
}

// adminToken returns a new token for the admin API, or "" if Keycloak issues none.
func (k keycloak) adminToken(t *testing.T) string {
	form := url.Values{"grant_type": {"password"}, "client_id": {"admin-cli"}, "username": {"admin"}, "password": {"admin"}}
	response, err := http.PostForm(k.origin+"/realms/master/protocol/openid-connect/token", form)
	must(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(t, err)
	return gjson.GetBytes(body, "access_token").Str
}

func (k keycloak) issuer() string { return k.origin + "/realms/staff" }

// events returns the realm's events of one type for one client, newest first.
func (k keycloak) events(t *testing.T, client, eventType string) []gjson.Result {
	t.Helper()
	query := url.Values{"client": {client}, "type": {eventType}}
	return requestJSON(t, k.origin+"/admin/realms/staff/events?"+query.Encode(), k.adminToken(t), "").Array()
}

type object = map[string]any

// createRealm creates the realm "staff", in which each refresh token works only once.
//
// Ann has the default roles, and the guide's role for approvers. Bob lacks the default roles, and so offline_access.
// He has the roles "operator" and "approver", which belong to another application.
func (k keycloak) createRealm(t *testing.T, clients []object) {
	user := func(name string, roles ...string) object {
		return object{
			"id":          name,
			"username":    strings.ToLower(name),
			"firstName":   name,
			"lastName":    "Example",
			"email":       name + "@example.com",
			"enabled":     true,
			"credentials": []object{{"type": "password", "value": "password"}},
			"realmRoles":  roles,
		}
	}
	realm, err := json.Marshal(object{
		"realm":               "staff",
		"enabled":             true,
		"eventsEnabled":       true,
		"enabledEventTypes":   []string{"CODE_TO_TOKEN", "REFRESH_TOKEN", "REFRESH_TOKEN_ERROR", "REVOKE_GRANT"},
		"revokeRefreshToken":  true,
		"accessTokenLifespan": 1500, // seconds; no token expires during the test
		"users":               []object{user("Ann", "default-roles-staff", "psych-approver"), user("Bob", "operator", "approver")},
		"clients":             clients,
	})
	must(t, err)
	requestJSON(t, k.origin+"/admin/realms", k.adminToken(t), string(realm))
}

// audienceMapper returns a client's mappers, with one whose "Included Custom Audience" is audience.
func audienceMapper(audience string) []object {
	return []object{{
		"name":           "audience",
		"protocol":       "openid-connect",
		"protocolMapper": "oidc-audience-mapper",
		"config":         object{"included.custom.audience": audience, "access.token.claim": "true"},
	}}
}

// requestJSON sends a request with a bearer token, and reports an error status. Without a body, it is a GET. It may be
// called from any goroutine.
func requestJSON(t *testing.T, url, token, body string) gjson.Result {
	t.Helper()
	method := http.MethodPost
	if body == "" {
		method = http.MethodGet
	}
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Error(err)
		return gjson.Result{}
	}
	request.Header.Set("Authorization", "Bearer "+token)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("Accept", "application/json, text/event-stream")
	response, err := http.DefaultClient.Do(request)
	if err != nil {
		t.Error(err)
		return gjson.Result{}
	}
	defer response.Body.Close()
	content, err := io.ReadAll(response.Body)
	if err != nil || response.StatusCode >= http.StatusBadRequest {
		t.Errorf("%s got %d %s, %v", url, response.StatusCode, content, err)
	}
	if response.Header.Get("Content-Type") == "text/event-stream" { // the gateway may respond with one event
		_, data, _ := strings.Cut(string(content), "data: ")
		return gjson.Parse(data)
	}
	return gjson.ParseBytes(content)
}
