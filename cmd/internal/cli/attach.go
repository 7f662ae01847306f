package cli

import (
	"fmt"
	"path/filepath"

	"github.com/psych-systems/psych-go/internal/base/livefile"
	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/model"
)

func readAttachments(paths []string) ([]model.Part, error) {
	var parts []model.Part
	remaining := content.MaxUploadBytes
	for _, path := range paths {
		part, err := readAttachment(path, remaining)
		if err != nil {
			return nil, usageError(fmt.Sprintf("cannot attach %s: %v", path, err), err)
		}
		parts = append(parts, part)
		remaining -= len(part.Data)
	}
	return parts, nil
}

func readAttachment(path string, limit int) (model.Part, error) {
	data, err := livefile.ReadLimited(filepath.Clean(path), limit)
	if err != nil {
		return model.Part{}, err
	}
	if len(data) > limit {
		return model.Part{}, fmt.Errorf("attachments are limited to %d MiB in total", content.MaxUploadBytes>>20)
	}
	return content.Upload(filepath.Base(path), "", data)
}
