package sqljournal

// maxPrefetched limits the number of documents that are read together with a Run's records.
const maxPrefetched = 256

// selectPrefetched is the PostgreSQL query for the tool lists and the history of the Run $1, without the message $3 and
// those before it. Unlike [reader.queryHistory], it starts from the Run's references, and so does not need its records.
// Only the digests of other kinds of documents, such as files and results, have a prefix.
const selectPrefetched = `WITH RECURSIVE chain (digest) AS (
		SELECT digest FROM psych_journal.run_documents WHERE ` + ofRun + ` AND digest <> ` + versionOfRun + ` AND digest <> $3 AND digest NOT LIKE '%-%'
		UNION SELECT links.digest FROM chain CROSS JOIN LATERAL (SELECT digest FROM psych_journal.document_links
			WHERE source = chain.digest AND digest <> $3 AND digest NOT LIKE '%-%' OFFSET 0) AS links)
	SELECT digest, (SELECT body FROM psych_journal.documents WHERE digest = chain.digest AND length(body) <= $2) FROM chain LIMIT $4`

// prefetched holds the small documents that a follow-up needs from the Run that it follows. They are read in the round
// trip for that Run's records. Like those, they are limited to pageBytes and charged to the memory account when used.
type prefetched struct {
	// bodies holds the documents by their stored names. It is nil if they exceed the limits; [reader.loadHistory] then reads them.
	bodies map[string][]byte
	// cachedLast is the digest of the cached message at which the history was cut off, or "".
	cachedLast string
}

// query empties p, and returns the query that fills it.
func (p *prefetched) query(sealing *Sealing, runID, cachedLast string) Query {
	p.bodies = map[string][]byte{}
	p.cachedLast = cachedLast
	count, total := 0, 0
	return Query{Statement{selectPrefetched, []any{runID, maxInline, sealing.DocumentName(cachedLast), maxPrefetched}}, func(row Row) error {
		if p.bodies == nil {
			return nil
		}
		name, body, err := sealing.scanDocument(row)
		if err != nil {
			return err
		}
		count++
		total += len(body)
		if count == maxPrefetched || total > pageBytes {
			p.bodies = nil
		} else if len(body) > 0 {
			p.bodies[name] = body
		}
		return nil
	}}
}

// hasHistory reports whether p has the history that ends with the message last, back to the cached message cachedLast.
func (p *prefetched) hasHistory(sealing *Sealing, last, cachedLast string) bool {
	_, found := sealing.findDocument(p.bodies, last)
	return found && p.cachedLast == cachedLast
}
