package deployment

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/psych-systems/psych-go/internal/base/livefile"
	"github.com/psych-systems/psych-go/internal/base/strictyaml"
	"github.com/psych-systems/psych-go/spec"
)

// maxFileSize limits a user-supplied file, in bytes.
const maxFileSize = strictyaml.LargeSize

// ReadSpec reads and validates a Spec file.
func ReadSpec(file string) (spec.Version, error) {
	data, err := readSpecFile(file)
	if err != nil {
		return spec.Version{}, err
	}
	return ParseSpec(file, data)
}

// ParseSpec validates the content of an operator's Spec file, and reads the files of its sub-agents.
func ParseSpec(file string, data []byte) (spec.Version, error) {
	version, err := spec.ParseWithFiles(file, data, readSpecFile)
	if err != nil && Classify(data) == ConfigFile {
		return version, invalid(file+" is a configuration, not a Spec; pass it with --config", err)
	}
	return version, err
}

func readSpecFile(file string) ([]byte, error) { return ReadFile(file, "the Spec") }

// ReadFile reads a user-supplied file of limited size. The second argument describes the file in error
// messages.
func ReadFile(file, what string) ([]byte, error) {
	unusable := func(why string, cause error) error {
		return invalid(fmt.Sprintf("%s %s %s", what, file, why), cause)
	}
	data, err := livefile.ReadLimited(file, maxFileSize)
	switch info, statErr := os.Stat(file); {
	case errors.Is(err, fs.ErrNotExist):
		return nil, unusable("does not exist", err)
	case statErr == nil && info.IsDir() && !errors.Is(err, fs.ErrPermission):
		return nil, unusable("is a directory", nil)
	case err != nil:
		return nil, unusable("cannot be read", err)
	case len(data) > maxFileSize:
		return nil, unusable(fmt.Sprintf("is larger than %d bytes", maxFileSize), nil)
	}
	return data, nil
}
