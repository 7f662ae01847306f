package rawjson

import "encoding/binary"

// ones and highBits have the lowest and the highest bit of each byte set.
const ones, highBits = 0x0101010101010101, 0x8080808080808080

// SimpleLen returns the length of a prefix of a string's content that is valid and whose only escapes are \" and \n.
// Those are frequent in JSON inside text. It reads eight bytes at a time, so the prefix may not be the longest one.
// content must not start inside an escape, and the prefix does not end inside one.
func SimpleLen(content []byte) (n int) {
	var carry uint64 // marks the first byte of a word as escaped
	for ; len(content) >= 8; content, n = content[8:], n+8 {
		word := binary.LittleEndian.Uint64(content)
		slashes, quotes := equalBytes(word, '\\'), equalBytes(word, '"')
		escaped, controls := slashes<<8|carry, (word-ones*' ')&^word&highBits
		if quotes&^escaped|escaped&^(quotes|equalBytes(word, 'n'))|controls != 0 {
			break
		}
		carry = slashes >> 56
	}
	if carry != 0 {
		n--
	}
	return n
}

// equalBytes returns a word in which the high bit of each byte is set if that byte of word equals b.
func equalBytes(word, b uint64) uint64 {
	const lowBits = ones * 0x7f
	word ^= b * ones
	return ^((word&lowBits + lowBits) | word | lowBits)
}
