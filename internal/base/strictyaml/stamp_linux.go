package strictyaml

import "golang.org/x/sys/unix"

// zfsMagic is missing from package unix.
const zfsMagic = 0x2fc12fc1

// stampOf returns the stamp of an open regular file on a local file system, and otherwise the zero
// stamp. Network and FUSE file systems cache timestamps or take them from another clock.
func stampOf(fd int) stamp {
	var status unix.Stat_t
	var system unix.Statfs_t
	if unix.Fstat(fd, &status) != nil || status.Mode&unix.S_IFMT != unix.S_IFREG || unix.Fstatfs(fd, &system) != nil {
		return stamp{}
	}
	switch uint32(system.Type) { //nolint:gosec // magic numbers have 32 bits; the type of the field varies by architecture
	case unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, zfsMagic, unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC:
		return newStamp(&status)
	}
	return stamp{}
}

func stampAt(path string) stamp {
	var status unix.Stat_t
	if unix.Stat(path, &status) != nil {
		return stamp{}
	}
	return newStamp(&status)
}

func newStamp(status *unix.Stat_t) stamp {
	//nolint:unconvert // the type of Dev depends on the architecture
	return stamp{device: uint64(status.Dev), inode: status.Ino, size: status.Size, changed: status.Ctim.Nano()}
}
