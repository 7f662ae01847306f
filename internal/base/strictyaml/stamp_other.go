//go:build !linux

package strictyaml

func stampOf(int) stamp { return stamp{} }

func stampAt(string) stamp { return stamp{} }
