package sandbox

import "sync"

// SharedDir is a directory of the host that programs with the same files use, so that those are written once. The zero
// value has no directory yet. It is safe for concurrent use.
type SharedDir struct {
	mu     sync.Mutex
	users  int
	closed bool
	path   string
	remove func()
}

// Use returns the directory's path, which is valid until done is called. If there is no directory, it calls create,
// which also returns the function that removes it.
func (d *SharedDir) Use(create func() (path string, remove func(), err error)) (path string, done func(), err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.remove == nil {
		path, remove, err := create()
		if err != nil {
			return "", nil, err
		}
		d.path, d.remove = path, remove
	}
	d.users++
	return d.path, func() {
		d.mu.Lock()
		defer d.mu.Unlock()
		d.users--
		d.removeIfUnused()
	}, nil
}

// Release removes the directory once no program uses it. A later program gets a directory that ends with it.
func (d *SharedDir) Release() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.closed = true
	d.removeIfUnused()
}

func (d *SharedDir) removeIfUnused() {
	if d.closed && d.users == 0 && d.remove != nil {
		d.remove()
		d.remove = nil
	}
}
