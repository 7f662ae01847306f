package content_test

import (
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/internal/core/content"
	"github.com/psych-systems/psych-go/model"
)

// A field that CommonPrefix ignored would let a cache return the encoding of a different message.
func TestCommonPrefix_ComparesEveryField(t *testing.T) {
	a, b := []model.Message{{}, {Parts: make([]model.Part, 1)}}, []model.Message{{}, {Parts: make([]model.Part, 1)}}
	for _, target := range []any{&b[1].Parts[0], &b[1]} {
		for field, value := range reflect.ValueOf(target).Elem().Fields() {
			before := reflect.ValueOf(value.Interface())
			switch value.Kind() {
			case reflect.String:
				value.SetString("x")
			case reflect.Bool:
				value.SetBool(true)
			case reflect.Int:
				value.SetInt(1)
			case reflect.Slice:
				value.Set(reflect.MakeSlice(field.Type, 2, 2))
			default:
				value.Set(reflect.New(field.Type.Elem()))
			}
			changed := content.CommonPrefix(a, b)
			if value.Set(before); changed != 1 || content.CommonPrefix(a, b) != 2 {
				t.Errorf("%T.%s is not compared", target, field.Name)
			}
		}
	}
}
