package strictyaml

import "time"

const (
	// timestampResolution is the coarsest timestamp resolution of any supported file system. A file that
	// changed less than this long ago could change again without getting a new stamp.
	timestampResolution = 2 * time.Second
	// stampLifetime is how long a stamp is trusted. It limits how long a write through a memory mapping, which
	// may set no timestamp, goes unnoticed. The lifetime is extended for every stampBytes of the file, so that
	// rereading takes a constant share of the time.
	stampLifetime = time.Second
	stampBytes    = 256 << 10
)

// stamp identifies a file's content by its metadata. The zero stamp matches nothing.
type stamp struct {
	device, inode uint64
	size          int64
	// changed is the status change time, which programs cannot set, in Unix nanoseconds.
	changed int64
}

// matches reports whether the file at path is known to be unchanged since readAt, when it was read and had
// stamp s.
func (s stamp) matches(path string, readAt time.Time) bool {
	return s.size > 0 && readAt.Sub(time.Unix(0, s.changed)) > timestampResolution &&
		time.Since(readAt) < stampLifetime*time.Duration(1+s.size/stampBytes) && stampAt(path) == s
}
