package main

import (
	"os"

	"github.com/psych-systems/psych-go/internal/base/memory"
)

func main() {
	memory.LimitGoRuntime()
	os.Exit(withReaper(func() int { return execute(os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }))
}
