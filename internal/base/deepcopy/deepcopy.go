// Package deepcopy copies a value that a cache shares, so that an application may modify what it receives.
package deepcopy

import "reflect"

// Of returns a copy of value that has its own pointers, slices and maps. Unexported fields and the values in interfaces
// are still shared. The value must have no cycle.
func Of[T any](value T) T {
	detach(reflect.ValueOf(&value).Elem())
	return value
}

// detach replaces what the settable value v refers to with copies.
func detach(v reflect.Value) {
	if v.IsZero() {
		return
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(copyOf(v.Elem()).Addr())
	case reflect.Slice:
		elements := reflect.MakeSlice(v.Type(), v.Len(), v.Len())
		reflect.Copy(elements, v)
		if v.Type().Elem().Kind() != reflect.Uint8 {
			for i := range elements.Len() {
				detach(elements.Index(i))
			}
		}
		v.Set(elements)
	case reflect.Map:
		entries := reflect.MakeMapWithSize(v.Type(), v.Len())
		for key, element := range v.Seq2() {
			entries.SetMapIndex(key, copyOf(element))
		}
		v.Set(entries)
	case reflect.Struct:
		for i := range v.NumField() {
			if field := v.Field(i); field.CanSet() {
				detach(field)
			}
		}
	default:
	}
}

// copyOf returns an addressable deep copy of v.
func copyOf(v reflect.Value) reflect.Value {
	copied := reflect.New(v.Type()).Elem()
	copied.Set(v)
	detach(copied)
	return copied
}
