package journalformat_test

import (
	"bytes"
	"compress/zlib"
	"encoding/hex"
	"math/rand/v2"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/storage/journalformat"
)

func bodyOf(size int) []byte {
	return []byte(`{"text":"` + strings.Repeat("a", size-len(`{"text":""}`)) + `"}`)
}

func zlibOf(t *testing.T, body []byte) []byte {
	var compressed bytes.Buffer
	writer := zlib.NewWriter(&compressed)
	if _, err := writer.Write(body); err != nil || writer.Close() != nil {
		t.Fatal(err)
	}
	return compressed.Bytes()
}

func TestCompress_ChangesOnlyBodiesThatAreWorthIt(t *testing.T) {
	noise := make([]byte, 2000)
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise[1:])
	var compressor journalformat.Compressor
	for name, test := range map[string]struct {
		body       []byte
		compressed bool
	}{
		"small":          {bodyOf(511), false},
		"smallest":       {bodyOf(512), true},
		"largest":        {bodyOf(journalformat.MaxCompressed), true},
		"large":          {bodyOf(journalformat.MaxCompressed + 1), false},
		"incompressible": {noise, false},
	} {
		stored := compressor.Compress(test.body)
		if len(stored) < len(test.body) != test.compressed || !bytes.Equal(journalformat.Expand(stored), test.body) {
			t.Errorf("%s: got %d of %d bytes", name, len(stored), len(test.body))
		}
	}
}

func TestExpand_LeavesDamagedBodiesToTheDecoder(t *testing.T) {
	whole := new(journalformat.Compressor).Compress(bodyOf(1000))
	flipped := bytes.Clone(whole)
	flipped[len(flipped)-1]++
	oversized := zlibOf(t, bodyOf(journalformat.MaxCompressed+1))
	for _, body := range [][]byte{nil, whole[:1], whole[:len(whole)-1], flipped, oversized} {
		if got := journalformat.Expand(body); !bytes.Equal(got, body) {
			t.Errorf("Expand(%x) has %d bytes", body, len(got))
		}
		if !bytes.Equal(journalformat.Expand(whole), bodyOf(1000)) {
			t.Errorf("a reader that failed on %x also fails on the next body", body)
		}
	}
}

// A change to the dictionary would make every stored record unreadable.
func TestExpand_ReadsStoredBody(t *testing.T) {
	stored, _ := hex.DecodeString("787d611ca0bf02452938941247c1281805c31328d502020000ffffe6057a4c")
	if got := journalformat.Expand(stored); !bytes.Equal(got, bodyOf(1000)) {
		now := new(journalformat.Compressor).Compress(bodyOf(1000))
		t.Errorf("Expand = %q; this build writes %x", got, now)
	}
}
