package deployment

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/psych-systems/psych-go/internal/core/storeext"
	"github.com/psych-systems/psych-go/internal/storage/auditfeed"
	"github.com/psych-systems/psych-go/internal/tenant/config"
	"github.com/psych-systems/psych-go/internal/tenant/rekey"
)

// withEncrypted opens the stores that have encrypted values, without migrating the journal or creating a file. feed may be nil.
func (d *Deployment) withEncrypted(ctx context.Context, feed *auditfeed.Feed, use func(rekey.Stores) error) error {
	keys, err := d.storeKeys()
	if err != nil {
		return err
	}
	records, err := d.UnmigratedRecords(ctx)
	if err != nil {
		return err
	}
	defer func() { _ = records.Close() }()
	stores := rekey.Stores{Journal: storeext.Resolve(feed.Wrap(records)), Keys: keys}
	tokens := d.TokenStore()
	if _, err := os.Stat(tokens.Path); tokens.Kind == config.Postgres || (tokens.Kind == config.SQLite && !errors.Is(err, fs.ErrNotExist)) {
		opened, err := openTokens(ctx, tokens)
		if err != nil {
			return err
		}
		defer func() { _ = opened.Close() }()
		stores.Tokens = opened.(rekey.TokenStore)
	}
	return use(stores)
}

// CountKeys counts the stored secrets and token records by the key that they need.
func (d *Deployment) CountKeys(ctx context.Context) (counts rekey.Counts, err error) {
	err = d.withEncrypted(ctx, nil, func(stores rekey.Stores) (err error) {
		counts, err = stores.Count(ctx)
		return err
	})
	return counts, err
}

// DescribeKeys returns the result of [Deployment.CountKeys] as one line, or "" if nothing is encrypted.
func (d *Deployment) DescribeKeys(ctx context.Context) string {
	if _, err := d.existing(); err != nil {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, time.Minute)
	defer cancel()
	counts, err := d.CountKeys(ctx)
	switch warnings := KeyWarnings(counts); {
	case err != nil && d.Config.Secrets.TokenKey != "" && !isEmpty(err):
		return "warning: cannot check the keys: " + err.Error()
	case len(warnings) > 0:
		return "warning: " + strings.Join(warnings, "; ")
	case counts.Current > 0:
		return fmt.Sprintf("all stored secrets and token records (%d) use the current key", counts.Current)
	default:
		return ""
	}
}

// Rekey encrypts the stored secrets and token records with the current key. It returns how many it has rewritten, and
// the counts afterwards. It reads each value twice, and calls progress each time.
func (d *Deployment) Rekey(ctx context.Context, logger *zap.Logger, progress func(checks int)) (rewritten int, counts rekey.Counts, err error) {
	if d.Config.Secrets.TokenKey == "" {
		return 0, counts, d.Errorf("there is no key to encrypt with; set secrets.token_key or secrets.content_key")
	}
	feed, finish, err := d.AuditFeed(logger)
	if err != nil {
		return 0, counts, err
	}
	defer finish()
	err = d.withEncrypted(ctx, feed, func(stores rekey.Stores) (err error) {
		checks := 0
		stores.Progress = func() {
			checks++
			progress(checks)
		}
		if rewritten, err = stores.Rewrite(ctx, logger); err == nil {
			counts, err = stores.Count(ctx)
		}
		return err
	})
	return rewritten, counts, err
}

// KeyWarnings describes the values that need a former or a missing key.
func KeyWarnings(counts rekey.Counts) (warnings []string) {
	total := counts.Current + counts.Former + counts.Missing
	if counts.Former > 0 {
		warnings = append(warnings, fmt.Sprintf("a key in secrets.former_token_keys is still needed for %d of %d stored secrets and token records; "+
			"before you remove it, run: runtime rekey", counts.Former, total))
	}
	if counts.Missing > 0 {
		places := strings.Join(counts.FirstMissing, ", ")
		if counts.Missing > len(counts.FirstMissing) {
			places += ", and others"
		}
		warnings = append(warnings, fmt.Sprintf("no configured key decrypts %d of %d stored secrets and token records (%s); "+
			"add the key that encrypted them to secrets.former_token_keys, or else write those secrets and authorize those servers again",
			counts.Missing, total, places))
	}
	return warnings
}
