package main

import "os"

func main() {
	os.Exit(withReaper(func() int { return execute(os.Args[1:], os.Stdin, os.Stdout, os.Stderr) }))
}
