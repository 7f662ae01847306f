package provider

import (
	"encoding/gob"
	"io"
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

// A program's own port may send its requests to another process with net/rpc, or encode them for the key of a cache.
func TestSetExtras_KeepsARequestEncodableWithGob(t *testing.T) {
	request := model.Request{Model: "m"}
	SetExtras(&request, Extras{SingleUse: true})
	if err := gob.NewEncoder(io.Discard).Encode(request); err != nil {
		t.Fatal(err)
	}
}
