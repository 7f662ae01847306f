package deployment

import (
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/base/privatefile"
	"github.com/psych-systems/psych-go/internal/core/plaintokens"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/secret"
	"github.com/psych-systems/psych-go/tokenstore"
	"github.com/psych-systems/psych-go/tokenstore/memory"
	"github.com/psych-systems/psych-go/tokenstore/postgres"
	"github.com/psych-systems/psych-go/tokenstore/sqlite"
)

// keySuffix is appended to the path of a SQLite token store to name the file of its generated key.
const keySuffix = ".key"

// TokenStore returns where OAuth tokens are kept. That is the journal's database, unless the configuration has a token_store.
func (d *Deployment) TokenStore() config.Store {
	if d.namesTokenStore() {
		return d.Config.TokenStore
	}
	store, err := d.durable()
	if err != nil { // the journal is in memory
		return config.Store{Kind: config.Memory}
	}
	return store
}

func (d *Deployment) namesTokenStore() bool { return d.Config.TokenStore.Kind != "" }

// CheckTokenKey fails if the token store needs a key from the configuration and has none. A generated key would differ
// between the machines that share a PostgreSQL database.
func (d *Deployment) CheckTokenKey() error {
	if d.TokenStore().Kind != config.Postgres || d.Config.Secrets.TokenKey != "" {
		return nil
	}
	return d.Errorf(`users' logins are stored in PostgreSQL, and must be encrypted; set secrets.token_key to the name of a secret, `+
		`such as the output of "openssl rand -base64 32"%s`, orKeepNoLogins)
}

const orKeepNoLogins = `, or write "token_store: memory" to lose the logins at each restart`

// openTokens opens a durable token store.
func openTokens(ctx context.Context, store config.Store) (tokenstore.Store, error) {
	if store.Kind == config.Postgres {
		return postgres.Open(ctx, store.URL)
	}
	return sqlite.Open(ctx, store.Path)
}

// tokens opens the token store for a command.
func (d *Deployment) tokens(ctx context.Context, with StartOptions) (tokenstore.Store, error) {
	switch {
	case d.TokenStore().Kind == config.Memory:
		return memory.New(), nil
	case d.namesTokenStore():
		return d.sealedTokens(ctx)
	case d.Config.Store.Unnamed && d.file == "" && !with.Records.Durable():
		return memory.New(), nil
	}
	// The tokens are in the journal's database. If that file does not exist, the command does not use the journal. It
	// creates the file only if the configuration names it, and the user may log in at the terminal.
	if _, err := d.existing(); err != nil {
		if d.Config.Store.Unnamed || with.Redirect == nil {
			return memory.New(), nil
		}
		if _, err := schemaOf(d.DurableRecords(ctx)); err != nil {
			return d.withoutTokens(ctx, with, err)
		}
	}
	store, err := d.sealedTokens(ctx)
	if err != nil {
		return d.withoutTokens(ctx, with, err)
	}
	return store, nil
}

// withoutTokens handles a token store that cannot be opened. A diagnostic command must also work while the store is down, so
// it continues with a warning.
func (d *Deployment) withoutTokens(ctx context.Context, with StartOptions, err error) (tokenstore.Store, error) {
	isDiagnostic := !with.hasModels() && !with.Records.Durable()
	if !isDiagnostic || ctx.Err() != nil {
		return nil, err
	}
	with.Logger.Warn("cannot open the token store; this command neither reads nor stores logins", zap.Error(err))
	return memory.New(), nil
}

// sealedTokens opens the durable token store with its keys.
func (d *Deployment) sealedTokens(ctx context.Context) (tokenstore.Store, error) {
	if err := d.CheckTokenKey(); err != nil {
		return nil, err
	}
	if _, err := d.tokenKeys(); err != nil { // before a file is created
		return nil, err
	}
	store, err := openTokens(ctx, d.TokenStore())
	if err != nil {
		return nil, err
	}
	sealed, err := d.seal(store)
	if err != nil {
		_ = store.Close()
		return nil, err
	}
	return sealed, nil
}

// seal encrypts an open token store. It generates a key if there is none.
func (d *Deployment) seal(store tokenstore.Store) (tokenstore.Store, error) {
	if d.Config.Secrets.TokenKey == "" {
		if err := createKey(d.TokenStore().Path + keySuffix); err != nil {
			return nil, invalid(fmt.Sprintf("cannot generate a key for the users' logins: %v; set secrets.token_key%s", err, orKeepNoLogins), err)
		}
	}
	keys, err := d.storeKeys()
	if err != nil {
		return nil, err
	}
	if len(keys) == 0 {
		return nil, invalid(d.TokenStore().Path+keySuffix+" is not a readable key file; delete it, or set secrets.token_key", nil)
	}
	// A command never stores a plain token. So it need not search the table at each start, and must not accept a plain
	// row that was inserted without the key.
	plaintokens.Ignore(store)
	return tokenstore.Seal(store, keys[0], keys[1:]...)
}

// GeneratedKeyFile returns the path of the token store's generated key, or "" if there is no such file.
func (d *Deployment) GeneratedKeyFile() string {
	store := d.TokenStore()
	if store.Kind != config.SQLite {
		return ""
	}
	if _, err := os.Stat(store.Path + keySuffix); errors.Is(err, fs.ErrNotExist) {
		return ""
	}
	return store.Path + keySuffix
}

// storeKeys returns the keys of the token store: the configured ones, and then the generated one. So the logins remain
// readable when an operator first sets secrets.token_key.
func (d *Deployment) storeKeys() ([]secret.Text, error) {
	keys, err := d.tokenKeys()
	file := d.GeneratedKeyFile()
	if err != nil || file == "" {
		return keys, err
	}
	generated, err := readKey(file)
	if err != nil {
		return nil, invalid(fmt.Sprintf("cannot read the key of the users' logins: %v; restore that file, or delete it so that users log in again", err), err)
	}
	return append(keys, generated), nil
}

// keyBytes is the number of random bytes in a generated key.
const keyBytes = 32

// createKey writes a random key to a file that only this user can read, unless the file exists.
func createKey(path string) error {
	file, err := os.OpenFile(path, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return nil
	}
	if err != nil {
		return err
	}
	key := make([]byte, keyBytes)
	_, _ = rand.Read(key) // it never fails
	if err = privatefile.Restrict(path); err == nil {
		_, err = file.WriteString(base64.StdEncoding.EncodeToString(key) + "\n")
	}
	if err = errors.Join(err, file.Sync(), file.Close()); err != nil {
		_ = os.Remove(path)
	}
	return err
}

// readKey reads a file of [createKey]. Another process may have just created it, so readKey waits briefly for the whole key.
func readKey(path string) (secret.Text, error) {
	const attempts, pause = 100, 20 * time.Millisecond
	for range attempts {
		data, err := os.ReadFile(path)
		if err != nil {
			return secret.Text{}, err
		}
		if key := strings.TrimSpace(string(data)); len(key) >= base64.StdEncoding.EncodedLen(keyBytes) {
			return secret.NewText(key), nil
		}
		time.Sleep(pause)
	}
	return secret.Text{}, fmt.Errorf("%s is incomplete", path)
}
