package imagescale

import (
	"bytes"
	"errors"
	"image"
	"image/gif"
	"image/jpeg"
	"image/png"
	"io"
	"math/rand/v2"
	"testing"
)

func scale(t *testing.T, source image.Image, encode func(io.Writer, image.Image) error, edge int) (scaled image.Image, mediaType string, size int) {
	t.Helper()
	var data bytes.Buffer
	if err := encode(&data, source); err != nil {
		t.Fatal(err)
	}
	opened, err := Open(data.Bytes())
	if err != nil {
		t.Fatal(err)
	}
	out, mediaType, err := opened.Scale(edge)
	if err != nil {
		t.Fatal(err)
	}
	if scaled, _, err = image.Decode(bytes.NewReader(out)); err != nil {
		t.Fatal(err)
	}
	return scaled, mediaType, len(out)
}

func TestScale_AveragesPixelsAndKeepsProportions(t *testing.T) {
	stripes := image.NewGray(image.Rect(0, 0, 400, 80))
	for i := 0; i < len(stripes.Pix); i += 2 {
		stripes.Pix[i] = 255
	}
	for _, c := range []struct {
		encode func(io.Writer, image.Image) error
		want   string
	}{
		{png.Encode, "image/png"},
		{func(w io.Writer, m image.Image) error { return gif.Encode(w, m, nil) }, "image/png"},
		{func(w io.Writer, m image.Image) error { return jpeg.Encode(w, m, nil) }, "image/jpeg"},
	} {
		scaled, mediaType, _ := scale(t, stripes, c.encode, 100)
		if red, _, _, _ := scaled.At(50, 10).RGBA(); scaled.Bounds().Size() != image.Pt(100, 20) || mediaType != c.want || red>>8 < 120 || red>>8 > 135 {
			t.Errorf("got %s of %v with red %d", mediaType, scaled.Bounds(), red>>8)
		}
	}
}

func TestScale_UsesJPEGIfPNGIsTooLarge(t *testing.T) {
	noise := image.NewNRGBA(image.Rect(0, 0, 1100, 1000))
	_, _ = rand.NewChaCha8([32]byte{}).Read(noise.Pix[20*noise.Stride:]) // the top stays transparent
	scaled, mediaType, size := scale(t, noise, (&png.Encoder{CompressionLevel: png.NoCompression}).Encode, 2000)
	if red, _, _, _ := scaled.At(0, 0).RGBA(); mediaType != "image/jpeg" || size > MaxBytes || red>>8 < 250 {
		t.Errorf("got %s of %d bytes with red %d", mediaType, size, red>>8)
	}
}

func TestScale_RejectsImageTooLargeToDecode(t *testing.T) {
	header, err := Open([]byte("GIF89a\xff\xff\xff\xff\x00\x00\x00"))
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := header.Scale(100); !errors.Is(err, ErrTooLarge) {
		t.Errorf("error %v", err)
	}
}
