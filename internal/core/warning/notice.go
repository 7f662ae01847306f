package warning

import "slices"

// undecodableNotice is also in the console's chat.
const undecodableNotice = "Some characters of a file could not be read, because it is not valid UTF-8. Save it as CSV UTF-8, or as UTF-8 text."

// Notices returns a message for each of the codes whose cause only the user of a chat can remove, or nil if there is none.
// Unlike a warning's text, it quotes nothing, so every client may get it.
func Notices(codes []string) []string {
	if slices.Contains(codes, string(FileUndecodable)) {
		return []string{undecodableNotice}
	}
	return nil
}
