package postgres

import "bytes"

const (
	// compressedSize is a body size at which PostgreSQL compresses a row of records. It does so only for rows above
	// TOAST_TUPLE_THRESHOLD, about 2 KB, and no setting lowers that.
	compressedSize = 2000
	// minPadded is the smallest body for which compression saves enough to repay its CPU time.
	minPadded = 1400
)

// padded appends spaces to a JSON body that is slightly too small for PostgreSQL to compress it. Such a body then
// takes about 40% less space in the table and the write-ahead log, and every release can still read it. It is used until
// the writer may compress records itself.
func padded(body []byte) []byte {
	if len(body) < minPadded || len(body) >= compressedSize {
		return body
	}
	longer := bytes.Repeat([]byte(" "), compressedSize)
	copy(longer, body)
	return longer
}
