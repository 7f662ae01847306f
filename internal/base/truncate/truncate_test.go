package truncate

import "testing"

func TestTruncate_KeepsCharactersWhole(t *testing.T) {
	for _, c := range []struct{ got, want string }{
		{Bytes("aé€", 2), "a"}, {Bytes("aé€", 5), "aé"}, {Bytes("€", 2), ""}, {Bytes("aé€", 6), "aé€"},
		{Runes("aé€", 2), "aé"}, {Marked("aé€", 2), "aé…"}, {Marked("aé€", 3), "aé€"},
		{Fit("aé€", 2), "a…"}, {Fit("aé€", 3), "aé€"}, {Fit("aé€", 0), "…"},
		{Line(" a\n\x00b: ", 5), "a b"}, {Line("a\tb c", 3), "a b…"},
	} {
		if c.got != c.want {
			t.Errorf("got %q, want %q", c.got, c.want)
		}
	}
}
