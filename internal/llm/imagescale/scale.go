// Package imagescale reduces images to the size that a model's API accepts. Images are untrusted, so the
// memory for decoding one is estimated from its header and limited.
package imagescale

import (
	"bytes"
	"errors"
	"image"
	"image/color"
	"image/draw"
	_ "image/gif" // registers the decoder
	"image/jpeg"
	"image/png"
	"math"

	_ "golang.org/x/image/webp" // registers the decoder
)

const (
	// MaxBytes limits a scaled image. Its base64 encoding fits in 5 MB.
	MaxBytes = 3_750_000
	// maxPixels limits the area of a scaled image. Providers reduce larger images themselves.
	maxPixels = 4_000_000
	// maxDecodedBytes limits the memory of one decoded image.
	maxDecodedBytes = 256 << 20
	// outputBytes is the memory for a scaled image and its encodings.
	outputBytes = 3 * 4 * maxPixels
)

// ErrTooLarge is the error for an image that needs too much memory to decode.
var ErrTooLarge = errors.New("the image is too large to decode")

// Image is an encoded image whose header has been read.
type Image struct {
	data   []byte
	format string
	config image.Config
}

// Open reads the header of a PNG, JPEG, GIF or WebP image.
func Open(data []byte) (Image, error) {
	config, format, err := image.DecodeConfig(bytes.NewReader(data))
	return Image{data, format, config}, err
}

// Edge returns the length of the image's longer side, in pixels.
func (i Image) Edge() int { return max(i.config.Width, i.config.Height) }

// Size returns the image's width and height, in pixels.
func (i Image) Size() (width, height int64) { return int64(i.config.Width), int64(i.config.Height) }

// Memory returns about how many bytes [Image.Scale] needs, or [ErrTooLarge].
func (i Image) Memory() (int64, error) {
	// Decoding a PNG image also takes two rows, and scaling takes one more.
	const rowBytes = 2*8 + 4
	width := float64(i.config.Width)
	decoded := width*float64(i.config.Height)*i.bytesPerPixel() + width*rowBytes
	if decoded > maxDecodedBytes {
		return 0, ErrTooLarge
	}
	return int64(decoded) + outputBytes, nil
}

// bytesPerPixel includes the decoder's intermediate buffers.
func (i Image) bytesPerPixel() float64 {
	const pngDepth, pngInterlace = 24, 28 // offsets in the header
	switch i.format {
	case "png":
		size := 4.0
		if i.data[pngDepth] == 16 {
			size = 8
		}
		if i.data[pngInterlace] != 0 {
			size *= 2
		}
		return size
	case "jpeg":
		size := 3.0
		if model := i.config.ColorModel; model != color.YCbCrModel && model != color.GrayModel {
			size = 8 // converted after decoding
		}
		if bytes.Contains(i.data, []byte{0xff, 0xc2}) { // progressive: every coefficient is kept
			size += 16
		}
		return size
	case "gif":
		return 2
	default:
		return 8
	}
}

// Scale returns the image with the same proportions, no side longer than edge, and at most [MaxBytes]. Of an
// animation it keeps the first frame.
func (i Image) Scale(edge int) (data []byte, mediaType string, err error) {
	if _, err := i.Memory(); err != nil {
		return nil, "", err
	}
	source, _, err := image.Decode(bytes.NewReader(i.data))
	if err != nil {
		return nil, "", err
	}
	if source.Bounds().Empty() {
		return nil, "", errors.New("the image has no pixels")
	}
	width := float64(source.Bounds().Dx())
	height := float64(source.Bounds().Dy())
	factor := min(1, float64(edge)/max(width, height), math.Sqrt(maxPixels/(width*height)))
	scaled := average(source, max(int(math.Round(width*factor)), 1), max(int(math.Round(height*factor)), 1))

	var out bytes.Buffer
	if i.format != "jpeg" { // lossless encoding keeps the text of a screenshot sharp
		if err := png.Encode(&out, scaled); err != nil || out.Len() <= MaxBytes {
			return out.Bytes(), "image/png", err
		}
	}
	whiten(scaled)
	for _, quality := range []int{85, 50, 20} {
		out = bytes.Buffer{}
		if err = jpeg.Encode(&out, scaled, &jpeg.Options{Quality: quality}); err != nil || out.Len() <= MaxBytes {
			break
		}
	}
	return out.Bytes(), "image/jpeg", err
}

// average shrinks source by averaging the pixels that each new pixel covers. It buffers one row, whereas the
// kernels of x/image/draw buffer 32 bytes for each new column of each source row.
func average(source image.Image, width, height int) *image.RGBA {
	bounds := source.Bounds()
	// start returns the first of the source's size rows or columns that belongs to number n of count.
	start := func(n, size, count int) int { return int(int64(n) * int64(size) / int64(count)) }
	scaled := image.NewRGBA(image.Rect(0, 0, width, height))
	row := image.NewRGBA(image.Rect(0, 0, bounds.Dx(), 1))
	columns := make([]int, width+1)
	sums := make([]int64, 4*width)
	for x := range columns {
		columns[x] = start(x, bounds.Dx(), width)
	}
	for y := range height {
		clear(sums)
		top := start(y, bounds.Dy(), height)
		bottom := start(y+1, bounds.Dy(), height)
		for sourceY := top; sourceY < bottom; sourceY++ {
			draw.Draw(row, row.Rect, source, bounds.Min.Add(image.Pt(0, sourceY)), draw.Src)
			for x := range width {
				for i, value := range row.Pix[4*columns[x] : 4*columns[x+1]] {
					sums[4*x+i%4] += int64(value)
				}
			}
		}
		for i, sum := range sums {
			scaled.Pix[y*scaled.Stride+i] = uint8(sum / int64((bottom-top)*(columns[i/4+1]-columns[i/4])) & 0xff)
		}
	}
	return scaled
}

// whiten puts an image on a white background, because JPEG would make transparent pixels black.
func whiten(img *image.RGBA) {
	for i := range img.Pix {
		img.Pix[i] += 0xff - img.Pix[i|3] // alpha is the last byte of a pixel
	}
}
