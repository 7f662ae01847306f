package storecopy

import (
	"context"
	"strings"

	"github.com/psych-systems/psych-go/failure"
	"github.com/psych-systems/psych-go/internal/base/units"
	"github.com/psych-systems/psych-go/internal/storage/journalformat"
	"github.com/psych-systems/psych-go/internal/storage/sqljournal"
	"github.com/psych-systems/psych-go/secret"
)

// RewriteOptions describes a rewrite.
type RewriteOptions struct {
	// From and To are both paths of SQLite files, or both URLs of PostgreSQL databases.
	Dialect  sqljournal.Dialect
	From, To string
	// Keys holds the content keys of the source, starting with the current one.
	Keys []secret.Text
	// NewKey is the content key of the target, which is plain if that is nil.
	NewKey *secret.Text
	// DropsDamaged lets the rewrite continue without the values that cannot be decrypted.
	DropsDamaged bool
	// Note and Progress are as in [Options].
	Note     func(format string, args ...any)
	Progress func(Progress)
}

// destination is the database that a rewrite fills. No process can use it until it is published.
type destination interface {
	// fill writes the rows that the source's tables return, replacing those of any earlier attempt, and then executes statements.
	fill(ctx context.Context, c *copier, statements []sqljournal.Statement) error
	// read opens what fill has written.
	read(ctx context.Context, options Options) (*source, error)
	// publish makes the database an ordinary store. It calls beforeCommit when little else can fail.
	publish(ctx context.Context, c *copier, isEncrypted bool, beforeCommit func() error) error
	close()
}

// Rewrite copies a journal, and a token store in the same database, to a new database of the same system. The copy has a new data
// key, or none. After an error, the source has all its data and no process can use the target. Another call starts over.
//
// Each encryption of a value differs, so the checksums cover the rows that a plain store would have. Those of the target come from
// reading it back with its content key.
func Rewrite(ctx context.Context, options RewriteOptions) (_ Result, err error) {
	r := &rewriter{RewriteOptions: options, copier: &copier{isRewrite: true}}
	r.copier.Options = Options{Note: options.Note, Progress: options.Progress}
	if options.NewKey != nil {
		if r.key, err = sqljournal.GenerateKey(*options.NewKey); err != nil {
			return Result{}, err
		}
	}
	if options.Dialect == sqljournal.SQLite {
		r.copier.Journal = options.From
		r.copier.Tokens = options.From
		r.copier.from, err = openSource(ctx, r.copier.Options)
	} else {
		r.copier.from, err = lockPostgresSource(ctx, options.From, options.Note)
	}
	if err != nil {
		return Result{}, err
	}
	defer r.copier.from.close()
	if options.Dialect == sqljournal.SQLite {
		r.to, err = newFileDestination(options.To)
	} else {
		r.to, err = newPostgresDestination(ctx, options.To)
	}
	if err != nil {
		return Result{}, err
	}
	defer r.to.close()
	if err := r.run(ctx); err != nil {
		return Result{}, err
	}
	return r.copier.from.result(), nil
}

// rewriter holds the state of one attempt.
type rewriter struct {
	RewriteOptions

	copier *copier
	to     destination
	// key is zero for a plain target.
	key      sqljournal.NewKey
	encoding *sqljournal.Encoding
}

func (r *rewriter) run(ctx context.Context) error {
	from := r.copier.from
	if err := from.checkFormats(ctx); err != nil {
		return err
	}
	if err := r.check(ctx); err != nil {
		return err
	}
	from.recodeWith(r.encoding.Recoder(r.key, func(string) {}))
	if err := r.to.fill(ctx, r.copier, r.key.Statements); err != nil {
		return err
	}
	if err := r.verify(ctx); err != nil {
		return err
	}
	// The source is retired first, so that a crash cannot leave two stores that do the same pending work.
	return r.to.publish(ctx, r.copier, r.NewKey != nil, func() error { return from.retire(ctx, r.Note) })
}

// checkFormats fails if a newer release has written Runs, as before a rollback. That release may seal or key values that this one
// does not know. A rewrite would omit them or leave them under the old key, and its verification would not notice.
func (s *source) checkFormats(ctx context.Context) error {
	var newer int
	err := s.journal.Query(ctx, sqljournal.Into(&newer), `SELECT count(*) FROM psych_journal.runs WHERE format > $1`, journalformat.Current)
	if err != nil || newer == 0 {
		return err
	}
	return rejection("cannot rewrite %s, because a newer version of this program has written %s in it; run the command with that version",
		s.journal.path, units.Plural(newer, "Run"))
}

// check decrypts the whole source, and computes its checksums.
func (r *rewriter) check(ctx context.Context) error {
	from := r.copier.from
	var lost losses
	r.copier.startPhase(PhaseIndexing, 0)
	encoding, err := sqljournal.ReadEncoding(ctx, from.journal, sqljournal.Reading{
		Keys:     r.Keys,
		IsMarked: from.journal.isEncrypted,
		Progress: r.copier.advance,
		Lost:     lost.add,
	})
	if err != nil {
		return err
	}
	r.encoding = encoding
	if r.NewKey != nil && from.journal.isEncrypted && sqljournal.TryKeys(ctx, from.journal, []secret.Text{*r.NewKey}) == nil {
		r.Note("the new store gets the content key of the old one; if that key has leaked, interrupt this command and name another")
	}
	from.recodeWith(encoding.Recoder(sqljournal.NewKey{}, lost.add))
	if err := r.copier.sum(ctx, "checking", from); err != nil || lost.count == 0 {
		return err
	}
	if !r.DropsDamaged {
		return rejection("cannot rewrite %s. Restore or delete that data, or add --drop-damaged to continue without it", lost.describe())
	}
	r.Note("continuing without %s", lost.describe())
	return nil
}

// verify decrypts the whole target, and compares it with the source.
func (r *rewriter) verify(ctx context.Context) error {
	written, err := r.to.read(ctx, Options{Note: r.Note})
	if err != nil {
		return err
	}
	defer written.close()
	var keys []secret.Text
	if r.NewKey != nil {
		keys = append(keys, *r.NewKey)
	}
	encoding, err := r.encoding.OfCopy(ctx, written.journal, keys)
	if err != nil {
		return err
	}
	var lost losses
	written.recodeWith(encoding.Recoder(sqljournal.NewKey{}, lost.add))
	if err := r.copier.sum(ctx, "verifying", written); err != nil {
		return err
	}
	if lost.count > 0 {
		return failedVerification("the new store cannot decrypt " + lost.describe())
	}
	sums := map[string]checksum{}
	for _, t := range written.tables {
		sums[t.target] = t.checksum
	}
	for _, t := range r.copier.from.tables {
		if sums[t.target] != t.checksum {
			return failedVerification(t.target + " differs from the source")
		}
	}
	return nil
}

func failedVerification(reason string) error {
	return failure.New(failure.KindInternal, "the verification failed: "+reason+". The old store is unchanged; run the command again", nil)
}

// recodeWith makes the journal's tables return converted rows.
func (s *source) recodeWith(recoder *sqljournal.Recoder) {
	for _, t := range s.tables {
		t.staysInSystem = true
		if strings.HasPrefix(t.target, journalSchema+".") {
			t.recoder = recoder
		}
	}
}

// losses collects the places whose content a rewrite cannot convert.
type losses struct {
	count int
	first []string
}

func (l *losses) add(place string) {
	const maxNamed = 10
	l.count++
	if l.count <= maxNamed {
		l.first = append(l.first, place)
	}
}

func (l *losses) describe() string {
	text := units.Plural(l.count, "damaged value") + ": " + strings.Join(l.first, "; ")
	if l.count > len(l.first) {
		text += "; and others"
	}
	return text
}
