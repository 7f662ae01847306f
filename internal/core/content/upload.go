package content

import (
	"errors"
	"fmt"
	"mime"
	"strings"

	"github.com/psych-systems/psych-go/model"
)

// MaxUploadBytes limits the total size of the files that are uploaded with one input.
const MaxUploadBytes = 20 << 20

// Upload validates a file from a user and returns its part. An empty mediaType is detected
// from data.
func Upload(name, mediaType string, data []byte) (model.Part, error) {
	if len(data) == 0 {
		return model.Part{}, errors.New("the data is empty")
	}
	if parsed, _, err := mime.ParseMediaType(mediaType); mediaType != "" && (err != nil || !strings.Contains(parsed, "/")) {
		return model.Part{}, fmt.Errorf("%q is not a media type such as image/png", mediaType)
	}
	return Binary(data, mediaType, name, ""), nil
}
