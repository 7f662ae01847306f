package sqljournal

import (
	"context"
	"slices"

	"github.com/psych-systems/psych-go/secret"
)

// Encoding is the way in which one database stores its content: plain, or under a data key. A [Recoder] converts the rows
// of one Encoding to another, for a copy of the database.
type Encoding struct {
	sealing *Sealing
	// digests maps the stored name of each document to its digest. A keyed name cannot be reversed, so [ReadEncoding] has to find
	// the digest elsewhere. It omits the documents for which it finds none.
	digests map[string]string
	// twins holds the digests that have two stored names, as is possible while a store is being encrypted.
	twins map[string]bool
	// versions holds the Versions of the Runs. Their documents keep their names under any key.
	versions map[string]bool
	// noteNames is like digests, for the unexpired notes whose names an encrypted store keys. It omits scaled images, which are
	// made again when they are needed.
	noteNames map[string]string
}

// Reading configures [ReadEncoding].
type Reading struct {
	// Keys starts with the current content key. It is empty if there is none.
	Keys []secret.Text
	// IsMarked is as in [Opening].
	IsMarked bool
	// Progress is called for each row that is read, and Lost for each place whose content cannot be converted.
	Progress func()
	Lost     func(place string)
}

// ReadEncoding returns the Encoding of a database, which must not change meanwhile. The result needs memory for each document.
func ReadEncoding(ctx context.Context, q Querier, reading Reading) (*Encoding, error) {
	sealing, err := readSealing(ctx, q, reading.Keys)
	if err != nil {
		return nil, err
	}
	if sealing == nil && reading.IsMarked {
		return nil, errNoKeyRow
	}
	encoding := &Encoding{
		sealing:   sealing,
		digests:   map[string]string{},
		twins:     map[string]bool{},
		versions:  map[string]bool{},
		noteNames: map[string]string{},
	}
	search := nameSearch{Encoding: encoding, Reading: reading, q: q, unnamed: map[string]bool{}, unnamedNotes: map[string]string{}}
	return encoding, search.run(ctx)
}

// NewKey is a data key that no database has yet.
type NewKey struct {
	sealing *Sealing
	// Statements stores the key, encrypted with its content key.
	Statements []Statement
}

// GenerateKey returns a random data key that only contentKey opens.
func GenerateKey(contentKey secret.Text) (_ NewKey, err error) {
	var s Store
	s.keys.unfit = CheckNewKey(contentKey)
	if s.keys.contentKeys, err = deriveContentKeys([]secret.Text{contentKey}); err != nil {
		return NewKey{}, err
	}
	if err := s.useNewKey(); err != nil {
		return NewKey{}, err
	}
	return NewKey{sealing: s.sealing, Statements: []Statement{s.keyStatement(true)}}, nil
}

// OfCopy returns the Encoding of a database that holds the converted rows of e's. It reads that database's data key as a process
// would, and expects each document and note under the name at which a process would look for it.
func (e *Encoding) OfCopy(ctx context.Context, q Querier, keys []secret.Text) (*Encoding, error) {
	sealing, err := readSealing(ctx, q, keys)
	if err != nil {
		return nil, err
	}
	if sealing == nil && len(keys) > 0 {
		return nil, errNoKeyRow
	}
	copied := &Encoding{sealing: sealing, digests: map[string]string{}, versions: e.versions, noteNames: map[string]string{}}
	for _, digest := range e.digests {
		copied.digests[e.documentName(sealing, digest)] = digest
	}
	for _, name := range e.noteNames {
		copied.noteNames[sealing.NoteName(name)] = name
	}
	return copied, nil
}

// documentName returns the name under which a database with the given Sealing stores a document.
func (e *Encoding) documentName(sealing *Sealing, digest string) string {
	if e.versions[digest] {
		return digest
	}
	return sealing.DocumentName(digest)
}

// Recoder converts the rows of one pass over a database.
type Recoder struct {
	*Encoding

	to   *Sealing
	lost func(place string)
	// written holds the converted rows that name one of the twins, so that each is written once.
	written map[[3]any]bool
}

// Recoder returns a Recoder to the given key. The zero key stands for plain rows, which are the same for all Encodings of the
// same content. The Recoder calls lost for each value that cannot be decrypted, and then omits or empties it.
func (e *Encoding) Recoder(to NewKey, lost func(place string)) *Recoder {
	return &Recoder{Encoding: e, to: to.sealing, lost: lost, written: map[[3]any]bool{}}
}

// Cells is a row. Values holds its columns, followed by the results of [RecodingContext].
type Cells struct {
	Columns []string
	Values  []any
}

func (c Cells) value(column string) any { return c.Values[slices.Index(c.Columns, column)] }

func (c Cells) set(column string, value any) {
	if data, ok := value.([]byte); ok && data == nil { // the drivers would write NULL
		value = []byte{}
	}
	c.Values[slices.Index(c.Columns, column)] = value
}

func (c Cells) text(column string) string { return asText(c.value(column)) }

func (c Cells) bytes(column string) []byte { return asBytes(c.value(column)) }

func (c Cells) context(i int) any { return c.Values[len(c.Columns)+i] }

func asText(value any) string {
	if text, ok := value.(string); ok {
		return text
	}
	return string(asBytes(value))
}

func asBytes(value any) []byte {
	if text, ok := value.(string); ok {
		return []byte(text)
	}
	data, _ := value.([]byte)
	return data
}

// RecodingContext returns the SQL expressions that [Recoder.Recode] needs after the columns of a journal's table.
func RecodingContext(table string) []string { return recodings[table].context }

// Recode converts a row of a journal's table in place, and reports whether the copy needs it.
func (r *Recoder) Recode(table string, row Cells) (keep bool) {
	recoding, hasContent := recodings[table]
	return !hasContent || recoding.convert(r, row)
}
