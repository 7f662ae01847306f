// Package skillcopy manages the temporary directories in which the sandbox keeps its copies of skills. A process holds a
// lock on each of its directories, so any other process can tell which ones a crash has left behind, and remove them.
package skillcopy
