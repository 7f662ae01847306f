package deployment

import (
	"context"
	"errors"
	"os"
	"strings"
	"time"

	"github.com/psych-systems/psych-go/internal/base/secretname"
	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/secret"
)

// contentKeys returns the current and former content keys, or nil if none is configured.
func (d *Deployment) contentKeys() (keys []secret.Text, _ error) {
	if d.Config.Secrets.ContentKey == "" {
		return nil, nil
	}
	for _, name := range append([]string{d.Config.Secrets.ContentKey}, d.Config.Secrets.FormerContentKeys...) {
		key, err := d.contentKey(name, func(key secret.Text) error { return sqljournal.CheckKeys([]secret.Text{key}) })
		if err != nil {
			return nil, err
		}
		keys = append(keys, key)
	}
	return keys, nil
}

// contentKey returns the value of a secret, if that passes check.
func (d *Deployment) contentKey(name string, check func(secret.Text) error) (secret.Text, error) {
	key, err := d.processSecret(name)
	if err == nil {
		err = check(key)
	}
	if err != nil {
		return secret.Text{}, d.Errorf("the content key %s cannot be used: %v", secretname.Quote(name), err)
	}
	return key, nil
}

// nextContentKeys returns the content keys with which the process would start now. The result is never nil. A rotation needs no
// reload, so this reads the configuration again, and uses the running one only if that fails or names another store.
func (d *Deployment) nextContentKeys() ([]secret.Text, error) {
	next := &Deployment{file: d.file, Config: d.Config}
	if info, err := os.Stat(d.file); err == nil && info.Mode().IsRegular() { // a pipe cannot be read twice
		if changed, err := config.Load(d.file); err == nil && changed.Store == d.Config.Store {
			next.Config = changed
		}
	}
	next.createResolvers(secret.Text{})
	keys, err := next.contentKeys()
	return append([]secret.Text{}, keys...), err
}

// CheckContentKey fails if a configured content key is missing or too short.
func (d *Deployment) CheckContentKey() error {
	_, err := d.contentKeys()
	return err
}

// RekeyContent encrypts the journal's plain rows, and moves it to the current content key. It returns the number of
// those rows, and whether the journal was still being converted. A content key must be configured.
func (d *Deployment) RekeyContent(ctx context.Context, progress func(converted int)) (converted int, wasConverting bool, _ error) {
	store, err := openForWriting(ctx, d.KnownRecords)
	if err != nil {
		return 0, false, err
	}
	defer func() { _ = store.Close() }()
	encrypter := storeext.InternalOf(store).(storeext.Encrypter)
	wasConverting = encrypter.Encryption().Converting
	converted, err = encrypter.RekeyWithProgress(ctx, progress)
	return converted, wasConverting, err
}

// ContentKeyWarnings returns what remains to be done before the configured content key alone protects the journal.
func (d *Deployment) ContentKeyWarnings(ctx context.Context) (warnings []string, _ error) {
	if d.Config.Secrets.ContentKey == "" {
		return nil, nil
	}
	store, err := d.UnmigratedRecords(ctx)
	if err != nil {
		return nil, err
	}
	defer func() { _ = store.Close() }()
	state := storeext.EncryptionOf(storeext.InternalOf(store))
	if !state.On {
		warnings = append(warnings, "the store is not encrypted yet; stop every process, start them with the content key, and run: runtime rekey")
	}
	if state.Converting {
		warnings = append(warnings, "conversations from before the content key are still readable in the store; to encrypt them, run: runtime rekey")
	}
	if state.FormerKey {
		warnings = append(warnings, "the store still needs a key in secrets.former_content_keys; before you remove it, run: runtime rekey")
	}
	return warnings, nil
}

// TryContentKey returns the error with which a process would not start because of its content key: the key is missing or
// too short, the journal needs another, or a journal without a key would reject it. It ignores the journal's other failures.
func (d *Deployment) TryContentKey(ctx context.Context) error {
	if err := d.CheckContentKey(); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	store, err := d.UnmigratedRecords(ctx)
	if errors.Is(err, sqljournal.ErrUnusableKey) {
		return err
	}
	awaitsKey := errors.Is(err, os.ErrNotExist) || isEmpty(err)
	if err == nil {
		awaitsKey = !storeext.EncryptionOf(storeext.InternalOf(store)).On
		_ = store.Close()
	}
	if name := d.Config.Secrets.ContentKey; awaitsKey && name != "" {
		_, err := d.contentKey(name, sqljournal.CheckNewKey)
		return err
	}
	return nil
}

// DescribeContentKey returns the result of [Deployment.ContentKeyWarnings] as one line, or "" if there is no content key
// or no journal.
func (d *Deployment) DescribeContentKey(ctx context.Context) string {
	if _, err := d.existing(); err != nil || d.Config.Secrets.ContentKey == "" {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	switch warnings, err := d.ContentKeyWarnings(ctx); {
	case isEmpty(err):
		return ""
	case err != nil:
		return "warning: cannot check the content key: " + err.Error()
	case len(warnings) > 0:
		return "warning: " + strings.Join(warnings, "; ")
	default:
		return "all conversations are encrypted with the current key"
	}
}
