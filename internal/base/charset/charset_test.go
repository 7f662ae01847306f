package charset

import (
	"strings"
	"testing"
)

func encoded(t *testing.T, name, text string) []byte {
	data, err := lookup(name).NewEncoder().Bytes([]byte(text))
	if err != nil {
		t.Fatal(name, text, err)
	}
	return data
}

func TestRead_DetectsEncodings(t *testing.T) {
	for name, texts := range map[string][]string{
		"windows-1252": {"café", "crème brûlée", "Größe;5 €", "£120", "señor Muñoz", "São João", "Bjørn på Ærø", "20 °C, 5 m³", "it’s “fine”"},
		"windows-1250": {"Łódź;120 zł", "Gdańsk;Wrocław", "Příliš žluťoučký kůň", "Győr;fűtés", "Đakovo;kuća", "Bucureşti;plată"},
		"iso-8859-2":   {"Łódź;Śląsk"},
		"windows-1254": {"İstanbul;Şişli", "Iğdır;120 TL", "Diyarbakır"},
		"windows-1257": {"Šiauliai;Panevėžys;Klaipėda", "Rīga;Liepāja;Jēkabpils"},
		"windows-1251": {"Привет;1", "Київ;Львів"},
		"koi8-r":       {"Москва;Город"},
		"windows-1253": {"Αθήνα;Θεσσαλονίκη"},
		"windows-1255": {"שלום עולם;ירושלים"},
		"windows-1256": {"القاهرة;مرحبا"},
		"shift_jis":    {"東京,120", "名前,金額", "はい", "ﾔﾏﾀﾞ ﾀﾛｳ,5"},
		"euc-jp":       {"東京の天気です"},
		"gb18030":      {"姓名,金额\n张三,120"},
		"euc-kr":       {"서울,이름"},
		"big5":         {"台北,金額"},
	} {
		for _, text := range texts {
			for _, text := range []string{text, strings.Repeat("id,1\n", 5000) + text + "\n"} {
				if got, ok := Read(encoded(t, name, text), ""); !ok || string(got.UTF8) != text || name != windows1252 && !got.Guessed {
					t.Errorf("%s in %s: got %q in %s, guessed %v", text[max(len(text)-60, 0):], name, got.UTF8[max(len(got.UTF8)-60, 0):], got.Encoding, got.Guessed)
				}
			}
		}
	}
}

func TestRead_HonoursADeclarationUnlessTheDataContradictsIt(t *testing.T) {
	for _, c := range []struct{ data, declared, want string }{
		{"\xe8", "windows-1250", "č"}, {"\xa4", "ISO-8859-15", "€"}, {"\xc4\xa3", "GBK", "模"}, {"\x1b$B$O$$\x1b(B", "ISO-2022-JP", "はい"},
		{"\x71\x67\xac\x4e", "utf-16le", "東京"}, {"\x00a\x00\n", "utf-16", "a\n"},
		{"café", "iso-8859-1", "café"}, {"東京", "shift_jis", "東京"}, {"\xff\xfea\x00", "windows-1250", "a"},
		{"caf\xe9", "utf-8", "café"}, {"caf\xe9", "binary", "café"}, {"Łódź caf\xe9", "", "Łódź café"}, {"Größe caf\xe9", "", "Größe café"},
	} {
		if got, ok := Read([]byte(c.data), c.declared); !ok || string(got.UTF8) != c.want || got.Guessed {
			t.Errorf("%q as %s: got %q in %s, guessed %v", c.data, c.declared, got.UTF8, got.Encoding, got.Guessed)
		}
	}
}
