//go:build !jitter || !linux

package async

func jitter() {}
