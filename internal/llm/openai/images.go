package openai

import (
	"github.com/psych-systems/psych-go/internal/llm/imagescale"
	"github.com/psych-systems/psych-go/internal/llm/provider/client"
	"github.com/psych-systems/psych-go/model"
)

// Since GPT-5.6, an image with the default detail keeps every pixel, and is billed by its patches. With the detail "high",
// the provider reduces it to 2,500 patches. See https://developers.openai.com/api/docs/guides/images-vision.
const (
	// firstWithWholeImages is that version, in the form that [gptVersion] returns.
	firstWithWholeImages = 506
	// A patch is a square of patchEdge pixels. An image with more than maxPatches is rejected.
	patchEdge  = 32
	maxPatches = 30_000

	// minPhotoPixels is a little less than the size of a phone's photo, and maxScreenPixels a little more than a 6K display.
	minPhotoPixels  = 10_000_000
	maxScreenPixels = 22_000_000
)

// needsReducing reports whether an image looks like a camera's photo, or is too large for GPT. A screenshot keeps its size,
// because the model may need its small print and its coordinates.
func needsReducing(part model.Part) bool {
	source, err := imagescale.Open(part.Data)
	if err != nil {
		return false
	}
	width, height := source.Size()
	columns := (width + patchEdge - 1) / patchEdge
	rows := (height + patchEdge - 1) / patchEdge
	aspect := float64(max(width, height)) / float64(min(width, height))
	switch {
	case columns*rows > maxPatches:
		return true
	case width*height > maxScreenPixels:
		return aspect <= 2 // a screenshot of a whole page is longer
	default:
		// A camera's format is at most 3:2, and that of a large display at least 16:10.
		return width*height > minPhotoPixels && aspect < 1.55 && part.MediaType != "image/png"
	}
}

// chatImage encodes an image for chat completions.
func chatImage(part model.Part, quirks client.Quirk) client.Object {
	image := client.NewObject("url", dataURL(part))
	if quirks.Has(reducePhotos) && needsReducing(part) {
		image = image.With("detail", "high")
	}
	return client.Typed("image_url").With("image_url", image)
}

// inputImage encodes an image for the Responses API.
func inputImage(part model.Part) client.Object {
	detail := "auto"
	if needsReducing(part) {
		detail = "high"
	}
	return client.Typed("input_image").With("image_url", dataURL(part)).With("detail", detail)
}
