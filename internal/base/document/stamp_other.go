//go:build !linux

package document

func stampOf(int) stamp { return stamp{} }

func stampAt(string) stamp { return stamp{} }
