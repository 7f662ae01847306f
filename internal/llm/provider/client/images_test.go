package client_test

import (
	"bytes"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	stdimage "image"
	"image/png"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func widePNG(t *testing.T, width int) model.Part {
	var data bytes.Buffer
	if err := png.Encode(&data, stdimage.NewGray(stdimage.Rect(0, 0, width, 4))); err != nil {
		t.Fatal(err)
	}
	return model.Part{Type: model.PartImage, Data: data.Bytes(), Text: "[wide]"}
}

// widths returns the width of each PNG image in a request.
func widths(body string) (found []int) {
	for _, encoded := range regexp.MustCompile(`iVBOR[^"]+`).FindAllString(body, -1) {
		config, _ := png.DecodeConfig(base64.NewDecoder(base64.StdEncoding, strings.NewReader(encoded)))
		found = append(found, config.Width)
	}
	return found
}

func TestGenerate_ScalesImagesToKnownLimits(t *testing.T) {
	for api := range replies {
		s := serve(t, api, nil)
		for _, c := range []struct{ count, width, want int }{{1, 8000, 8000}, {1, 9000, 8000}, {20, 3000, 3000}, {21, 3000, 2000}} {
			part := widePNG(t, c.width)
			request := conversation(slices.Repeat([]model.Part{part}, c.count)...)
			if _, body := s.generate(t, request, 1); !slices.Equal(widths(body), slices.Repeat([]int{c.want}, c.count)) {
				t.Errorf("%s, %+v: sent %v", api, c, widths(body))
			}
			if !bytes.Equal(request.Messages[2].Parts[0].Data, part.Data) {
				t.Error("the caller's image changed")
			}
		}
	}
}

func TestGenerate_RemembersStatedImageLimits(t *testing.T) {
	for message, want := range map[string][]int{
		"image dimensions exceed max allowed size: 1024 pixels": {1024, 1024, 1024},
		"image exceeds 5 MB maximum":                            {2000, 2000, 2000},
		"At most 2 image(s) may be provided in one request.":    {3000, 3000},
	} {
		s := serve(t, chat, func(w http.ResponseWriter, r *http.Request, body string) bool {
			return !slices.Equal(widths(body), want) && rejects("", message)(w, r, body)
		})
		for _, requests := range []int{2, 1} {
			s.generate(t, conversation(slices.Repeat([]model.Part{widePNG(t, 3000)}, 3)...), requests)
		}
	}
}

func TestGenerate_ReplacesImageThatCannotBeScaled(t *testing.T) {
	huge, damaged := widePNG(t, 60_000), widePNG(t, 9000)
	binary.BigEndian.PutUint32(huge.Data[20:], 60_000) // the height
	binary.BigEndian.PutUint32(huge.Data[29:], crc32.ChecksumIEEE(huge.Data[12:29]))
	damaged.Data = damaged.Data[:50]
	if _, body := serve(t, claude, nil).generate(t, conversation(huge, damaged), 1); strings.Count(body, "[wide]") != 2 {
		t.Errorf("sent %s", body)
	}
}
