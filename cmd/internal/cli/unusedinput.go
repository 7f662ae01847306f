package cli

import (
	"fmt"
	"io"
	"os"
)

// unnamedFile returns in if it is a file that none of the paths names, as /dev/stdin would. Otherwise it returns nil.
func unnamedFile(in io.Reader, paths []string) *os.File {
	file, ok := in.(*os.File)
	if !ok {
		return nil
	}
	info, err := file.Stat()
	if err != nil {
		return nil
	}
	for _, path := range paths {
		if named, err := os.Stat(path); err == nil && os.SameFile(info, named) {
			return nil
		}
	}
	return file
}

// noteUnusedInput prints a note, at most once, if standard input has content that the command ignores.
func (p *program) noteUnusedInput() {
	if p.unusedInput == nil || !inputHasContent(p.unusedInput) {
		return
	}
	p.unusedInput = nil
	p.note("the agent does not get standard input; to send it, use --input - and give the task in --instructions")
}

// inputHasContent reports whether file is a pipe or a regular file, and is not empty. It reads nothing, because a pipe may never
// close, or may belong to a shell's loop. If the shell has already read from a file, or has a pipe as its own input, that
// content is not meant for the command.
func inputHasContent(file *os.File) bool {
	info, err := file.Stat()
	if err != nil {
		return false
	}
	if info.Mode()&os.ModeNamedPipe != 0 {
		return pipeHasContent(file) && !isParentsInput(info)
	}
	if !info.Mode().IsRegular() || info.Size() == 0 {
		return false
	}
	offset, err := file.Seek(0, io.SeekCurrent)
	return err == nil && offset == 0
}

// isParentsInput reports whether the parent process has the same standard input, as the shell does in "ls | while read".
// Only Linux reveals that, so it returns false elsewhere.
func isParentsInput(input os.FileInfo) bool {
	parents, err := os.Stat(fmt.Sprintf("/proc/%d/fd/0", os.Getppid()))
	return err == nil && os.SameFile(input, parents)
}
