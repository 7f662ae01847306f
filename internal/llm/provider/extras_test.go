package provider

import (
	"reflect"
	"testing"

	"github.com/psych-systems/psych-go/model"
)

func TestSetExtras_HidesThemFromReflection(t *testing.T) {
	var request model.Request
	SetExtras(&request, Extras{SingleUse: true})
	if kind := reflect.ValueOf(request.Extras).Kind(); kind != reflect.Func {
		t.Errorf("a request holds its Extras in a %s, which a logger can traverse", kind)
	}
	if !ExtrasOf(&request).SingleUse {
		t.Error("the request has lost its Extras")
	}
}
