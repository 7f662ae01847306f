package charset

import "testing"

func TestRead_GuessesNothing(t *testing.T) {
	for _, test := range []struct {
		data, declared, want string
		damaged              bool
	}{
		{"\xe8", "windows-1250", "č", false},
		{"\xa4", "ISO-8859-15", "€", false},
		{"\xc4\xa3", "GBK", "模", false},
		{"\x1b$B$O$$\x1b(B", "ISO-2022-JP", "はい", false},
		{"\x71\x67\xac\x4e", "utf-16le", "東京", false},
		{"\xc3\xa9", "iso-8859-1", "Ã©", false},
		{"\xff\xfea\x00", "windows-1250", "a", false},
		{"\ufeffé", "windows-1250", "é", false},
		{"é\ufffd", "binary", "é\ufffd", false},
		{"\xff\xfe\xfd\xff", "", "\ufffd", false},
		{`<meta charset="koi8-r">é`, "", `<meta charset="koi8-r">é`, false},
		{"Łódź caf\xe9;1", "", "Łódź caf\ufffd;1", true},
		{"\xff\xfea\x00b", "", "a\ufffd", true},
	} {
		got, ok := Read([]byte(test.data), test.declared)
		if !ok || string(got.UTF8) != test.want || got.Damaged != test.damaged {
			t.Errorf("%q as %s: got %q in %s, damaged %v", test.data, test.declared, got.UTF8, got.Encoding, got.Damaged)
		}
	}
}
