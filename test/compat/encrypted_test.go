package compat_test

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/tidwall/gjson"

	"github.com/psych-systems/psych-go/internal/core/seal"
	"github.com/psych-systems/psych-go/internal/testutil/harness"
	"github.com/psych-systems/psych-go/internal/testutil/testenv"
	"github.com/psych-systems/psych-go/journal"
	"github.com/psych-systems/psych-go/secret"
)

// contentKey is the content key of every encrypted store in these tests.
const contentKey = "content key of the fixtures"

// vaultTenants are the tenants of an encrypted fixture. Ciphertext does not compress, so it has fewer than a plain one.
var vaultTenants = []string{"acme", "hooli", "sirius", "vandelay"}

// vault holds what clients obtained while they filled an encrypted store. It has a value in each encrypted column, and each
// kind of keyed name except that of a scaled image.
type vault struct {
	Studio   studio
	Workshop workshop
	Clinic   clinic
	// Cancelled is the Run of an undelivered webhook event. Waiting needs an approval, and a grant from the token store.
	Cancelled, Waiting string
	// Killed had a write in flight when its process was killed.
	Killed string
}

// vaultAddress is like [release.address], for the encrypted fixture. It differs, so that the tests of both can run concurrently.
func (r release) vaultAddress() string { return strings.Replace(r.address, ":23", ":24", 1) }

// vaultSettings returns the lines of configuration that a vault needs.
func vaultSettings(r release, peers *peers) []string {
	webhook := fmt.Sprintf("tenants: {acme: {webhooks: {crm: {url: %q, credential: hook, events: [run.aborted]}}}}", peers.origin+"/hook")
	return append(r.settings(), webhook)
}

// storeVault has a process of the release fill its store, and leaves the write of [vault.Killed] in flight. The caller then kills the process.
func storeVault(p *process, r release, peers *peers) vault {
	binary := r.binary(p.t)
	p.authorize()
	kept := vault{
		Studio:    storeStudio(p, binary, peers),
		Workshop:  storeWorkshop(p, r, peers),
		Clinic:    storeClinic(p, binary, peers),
		Cancelled: p.runUntil("suspended", "support", "refund"),
		Waiting:   p.runUntil("suspended", "support", "refund"),
	}
	p.post("runs/"+kept.Cancelled+"/cancel", "{}")
	p.await(kept.Cancelled, "aborted")
	harness.WaitUntil(p.t, "the first attempt to deliver the webhook", func() bool { return peers.event.Load() != nil })
	kept.Killed = p.start("slow")
	harness.WaitUntil(p.t, "the slow call", func() bool { return peers.slow.CompareAndSwap(1, 0) })
	return kept
}

// useVault has a process read and continue everything that storeVault stored.
func useVault(p *process, db *database, kept vault, peers *peers) {
	p.completes(kept.Killed, journal.UnknownResult)
	if repeats := peers.slow.Load(); repeats != 0 {
		p.t.Errorf("the killed Run's write was repeated %d times", repeats)
	}
	p.post("runs/"+kept.Waiting+"/approve", "{}")
	p.completes(kept.Waiting, "refund done")

	useStudio(p, kept.Studio)
	useWorkshop(p, kept.Workshop)
	useClinic(p, kept.Clinic)

	if got := gjson.Get(peers.nextEvent(db), "data.run_id").Str; got != kept.Cancelled {
		p.t.Errorf("the webhook is about the Run %q, want %s", got, kept.Cancelled)
	}
}

// generateVault has the release write its encrypted fixture.
func generateVault(t *testing.T, db *database, r release) {
	peers := startPeers(t, r.vaultAddress(), "first-token")
	db.encrypted = true
	db.tokenKey = r.tokenKey()
	db.selectors = r.selectors()
	old := serve(t, r.binary(t), db, peers, vaultSettings(r, peers)...)
	encoded, err := json.Marshal(storeVault(old, r, peers))
	check(t, err)
	old.kill()
	writeFile(t, db.fixture(r, "vault.json"), string(encoded)+"\n")
	writeCompressed(t, db.fixture(r, "export.jsonl.gz"), exportTenants(t, old.directory, r.binary(t), vaultTenants))
	db.save(r)
}

func TestFixtures_EncryptedRunsContinue(t *testing.T) {
	t.Parallel()
	for _, r := range releasesSince(eighteenthRelease) {
		t.Run(r.commit, func(t *testing.T) {
			r.skipUnlessInTier(t)
			t.Parallel()
			if *generate == r.commit {
				eachDatabase(t, func(t *testing.T, db *database) { generateVault(t, db, r) })
			}
			eachDatabase(t, func(t *testing.T, db *database) { testEncryptedFixture(t, db, r) })
		})
	}
}

func testEncryptedFixture(t *testing.T, db *database, r release) {
	binary := testenv.RuntimeBinary(t)
	db.encrypted = true
	db.restore(r)
	var kept vault
	check(t, json.Unmarshal([]byte(readFile(t, db.fixture(r, "vault.json"))), &kept))
	// The server rejects the stored access token, so calls need the stored refresh token.
	peers := startPeers(t, r.vaultAddress(), "second-token")
	testenv.AvoidMidnight()
	directory := configure(t, db, peers, vaultSettings(r, peers)...)

	age := db.age()
	db.extendNotes(r, age)
	checkExport(t, readCompressed(t, db.fixture(r, "export.jsonl.gz")), exportTenants(t, directory, binary, vaultTenants), age)
	moveToPresent(db, r)
	useVault(serveIn(t, binary, directory), db, kept, peers)
}

// The other tests of the encrypted fixtures prove nothing about a column that is empty or readable in them.
func TestFixtures_HaveEncryptedData(t *testing.T) {
	t.Parallel()
	eachDatabase(t, func(t *testing.T, db *database) {
		db.encrypted = true
		db.restore(eighteenthRelease)
		for _, values := range []string{
			"body FROM records",
			"preview FROM runs",
			"metadata FROM runs WHERE metadata <> ''",
			"body FROM documents WHERE digest NOT LIKE 'skill%'",
			"labels FROM memory_files",
			"content FROM memory_files",
			"value FROM notes WHERE name <> 'data-key'",
			"comment FROM run_feedback",
			"body FROM schedules",
			"event FROM webhook_outbox",
		} {
			stored := column[[]byte](db, "SELECT "+values)
			if len(stored) == 0 || slices.ContainsFunc(stored, func(value []byte) bool { return !isSealed(value) }) {
				t.Errorf("SELECT %s: got %d values, want at least one, and only encrypted ones", values, len(stored))
			}
		}
	})
}

func TestRollingUpgrade_SharesAnEncryptedStore(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		db.encrypted = true
		db.selectors = lastRelease.selectors()
		settings := vaultSettings(lastRelease, peers)
		old := serve(t, released, db, peers, settings...)
		kept := storeVault(old, lastRelease, peers)

		// While both serve, each reads and decides what the other has encrypted.
		current := serve(t, binary, db, peers, settings...)
		for _, pair := range [][2]*process{{current, old}, {old, current}} {
			starter, decider := pair[0], pair[1]
			id := starter.runUntil("suspended", "support", "refund")
			decider.post("runs/"+id+"/approve", "{}")
			decider.completes(id, "refund done")
			starter.completes(starter.followUp(id, "lookup"), "lookup done")
		}

		old.kill()
		useVault(current, db, kept, peers)
	})
}

func TestEncryption_ConvertsTheStoreOfTheLastRelease(t *testing.T) {
	t.Parallel()
	released, binary := lastRelease.binary(t), testenv.RuntimeBinary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		peers := startPeers(t, "127.0.0.1:0", "access-token")
		db.selectors = lastRelease.selectors()
		settings := vaultSettings(lastRelease, peers)
		old := serve(t, released, db, peers, settings...)
		kept := storeVault(old, lastRelease, peers)

		db.encrypted = true
		directory := configure(t, db, peers, settings...)
		executeFailing(t, directory, binary, "serve", "while a process without the content key uses it")
		old.kill()
		db.endLeases()
		execute(t, directory, binary, "migrate")
		execute(t, directory, binary, "rekey")
		executeFailing(t, old.directory, released, "serve", "this process has no content key")
		useVault(serveIn(t, binary, directory), db, kept, peers)
	})
}

func TestEncryption_ClosesTheStoreToAReleaseWithoutIt(t *testing.T) {
	t.Parallel()
	released := seventeenthRelease.binary(t)
	eachDatabase(t, func(t *testing.T, db *database) {
		directory := configure(t, db, &peers{origin: "http://" + eighteenthRelease.vaultAddress()})
		db.encrypted = true
		db.restore(eighteenthRelease)
		executeFailing(t, directory, released, "serve", "a newer version")
	})
}

// An encrypted value starts with a marker of markerBytes, and that starts with sealedMagic. A column of text has the value in
// base64. These constants, and the texts in [database.valueKey], repeat the stored format on purpose.
const (
	sealedMagic = "\xff\x00\xe5"
	markerBytes = 9
)

func isSealed(stored []byte) bool {
	decoded, _ := base64.StdEncoding.DecodeString(string(stored)) // a binary value does not decode
	return bytes.HasPrefix(stored, []byte(sealedMagic)) || bytes.HasPrefix(decoded, []byte(sealedMagic))
}

// valueKey returns the key of the values in an encrypted database.
func (d *database) valueKey() seal.Key {
	var note struct{ Key []byte }
	check(d.t, json.Unmarshal(column[[]byte](d, `SELECT value FROM notes WHERE name = 'data-key'`)[0], &note))
	outer, err := seal.Derive(secret.NewText(contentKey), "psych-go data key 1")
	check(d.t, err)
	dataKey, fits := outer.Open(note.Key)
	if !fits {
		d.t.Fatal("the content key does not decrypt the data key")
	}
	key, err := seal.Derive(secret.NewText(string(dataKey)), "psych-go content values 1")
	check(d.t, err)
	return key
}

// rewrite returns a stored value after change has been applied to its plain form. If the database is encrypted, place must have the
// value's table and column, and the values that identify its row.
func (d *database) rewrite(stored []byte, change func([]byte) []byte, place ...string) []byte {
	if !d.encrypted {
		return change(stored)
	}
	key := d.valueKey()
	plain, fits := key.Open(stored[markerBytes:], place...)
	if !fits {
		d.t.Fatalf("cannot decrypt the value at %s", strings.Join(place, "/"))
	}
	changed := change(plain)
	if bytes.Equal(changed, plain) {
		return stored
	}
	return slices.Concat(stored[:markerBytes], key.Seal(changed, place...))
}

// rewriteText is like [database.rewrite], for a column of text.
func (d *database) rewriteText(stored string, change func([]byte) []byte, place ...string) string {
	if !d.encrypted {
		return string(change([]byte(stored)))
	}
	sealed, err := base64.StdEncoding.DecodeString(stored)
	check(d.t, err)
	return base64.StdEncoding.EncodeToString(d.rewrite(sealed, change, place...))
}
