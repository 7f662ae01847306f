package typeschema_test

import (
	"encoding/json"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/psych-systems/psych-go/internal/base/typeschema"
)

// audience writes a single element without brackets, and reads both forms.
type audience []string

func (a audience) MarshalJSON() ([]byte, error) {
	if len(a) == 1 {
		return json.Marshal(a[0])
	}
	return json.Marshal([]string(a))
}

func (a *audience) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		data = []byte("[" + string(data) + "]")
	}
	return json.Unmarshal(data, (*[]string)(a))
}

// price writes a string, and also reads a number.
type price float64

func (p price) MarshalJSON() ([]byte, error) {
	return json.Marshal(strconv.FormatFloat(float64(p), 'f', 2, 64))
}

func (p *price) UnmarshalJSON(data []byte) error {
	return json.Unmarshal([]byte(strings.Trim(string(data), `"`)), (*float64)(p))
}

// bit writes 0 or 1, and also reads true and false.
type bit bool

func (b bit) MarshalJSON() ([]byte, error) { return json.Marshal(map[bit]int{true: 1}[b]) }

func (b *bit) UnmarshalJSON(data []byte) error {
	*b = string(data) == "1" || string(data) == "true"
	return nil
}

// customer writes only its ID, and also reads an object.
type customer struct {
	ID string `json:"id"`
}

func (c customer) MarshalJSON() ([]byte, error) { return json.Marshal(c.ID) }

func (c *customer) UnmarshalJSON(data []byte) error {
	if data[0] == '"' {
		return json.Unmarshal(data, &c.ID)
	}
	type plain customer
	return json.Unmarshal(data, (*plain)(c))
}

// commaList and code read only a string. They return no error for another value, but misread it.
type (
	commaList []string
	code      struct{ Text string }
)

func (l commaList) MarshalJSON() ([]byte, error) { return json.Marshal(strings.Join(l, ",")) }

func (l *commaList) UnmarshalJSON(data []byte) error {
	*l = strings.Split(strings.Trim(string(data), `"`), ",")
	return nil
}

func (c code) MarshalJSON() ([]byte, error) { return json.Marshal(c.Text) }

func (c *code) UnmarshalJSON(data []byte) error {
	c.Text = strings.Trim(string(data), `"`)
	return nil
}

func TestOutput_DescribesTheStructureOnlyIfTheTypeReadsIt(t *testing.T) {
	for _, test := range []struct {
		value       any
		isDescribed bool
	}{
		{audience{}, true},
		{price(0), true},
		{bit(false), true},
		{customer{}, true},
		{commaList{}, false},
		{code{}, false},
		{json.RawMessage{}, false},
	} {
		got, err := typeschema.Output(reflect.TypeOf(test.value))
		if isDescribed := string(got) != "{}"; err != nil || isDescribed != test.isDescribed {
			t.Errorf("%T has the schema %s (%v)", test.value, got, err)
		}
	}
}
