// Package privatefile keeps other users from reading a file on Windows, which ignores the mode 0600.
package privatefile
