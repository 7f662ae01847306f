package rawjson_test

import (
	"errors"
	"io"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/psych-systems/psych-go/internal/base/rawjson"
)

func TestBodyReader_ForgivesAnErrorOnlyAfterAWholeValue(t *testing.T) {
	timeout := errors.New("timeout")
	for body, isWhole := range map[string]bool{
		`{"a":[1]}`:     true,
		"\ufeff[{}] \n": true,
		`{"a":"\"}\\"}`: true,
		`{"a":{}`:       false,
		`{"a":"}`:       false,
		`{"a":"\"}`:     false,
		`{}{`:           false,
		`}{}`:           false,
		`12`:            false,
		``:              false,
	} {
		wasComplete := false
		source := io.MultiReader(iotest.OneByteReader(strings.NewReader(body)), iotest.ErrReader(timeout))
		got, err := io.ReadAll(&rawjson.BodyReader{Body: source, OnComplete: func() { wasComplete = true }})
		if string(got) != body || (err == nil) != isWhole || (isWhole && !wasComplete) {
			t.Errorf("%q: read %q with the error %v; OnComplete was called: %t", body, got, err, wasComplete)
		}
	}
}
