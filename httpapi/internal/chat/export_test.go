package chat

import "fmt"

// Outline returns all that a thread uses of each earlier message.
func (r *Request) Outline(contextEnd string) (lines []string) {
	r.markContext(contextEnd)
	for _, m := range r.Messages {
		lines = append(lines, fmt.Sprintln(m.Role, m.Text, len(m.Files), m.digest(), m.wholeDigest()))
	}
	return lines
}
