package syscallfilter

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"sync"

	"github.com/elastic/go-seccomp-bpf"
	"github.com/elastic/go-seccomp-bpf/arch"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// refused are the system calls that no program needs, and by which kernels have been
// attacked or namespaces left. Names that a processor does not have are left out.
var refused = []string{
	// other processes
	"ptrace", "process_vm_readv", "process_vm_writev", "process_madvise", "kcmp", "pidfd_getfd",
	// namespaces and mounts
	"unshare", "setns", "mount", "umount2", "pivot_root", "chroot", "move_mount", "open_tree", "fsopen", "fsconfig",
	"fsmount", "fspick", "mount_setattr",
	// keys, the kernel's own programs, tracing
	"add_key", "request_key", "keyctl", "bpf", "perf_event_open", "userfaultfd", "lookup_dcookie",
	"io_uring_setup", "io_uring_enter", "io_uring_register", "fanotify_init", "landlock_create_ruleset",
	// the machine
	"init_module", "finit_module", "delete_module", "kexec_load", "kexec_file_load", "reboot", "swapon", "swapoff",
	"acct", "quotactl", "syslog", "settimeofday", "clock_settime", "clock_adjtime", "adjtimex", "sethostname", "setdomainname",
	"iopl", "ioperm", "modify_ldt", "vhangup", "nfsservctl", "personality",
	// files by other ways than their names
	"open_by_handle_at", "name_to_handle_at", "mknod", "mknodat", "memfd_secret",
}

// unmetered are the system calls that consume resources outside a program's limits.
var unmetered = []string{
	// memory that no other limit sees
	"memfd_create", "shmget", "shmat", "msgget", "semget", "mq_open", "mbind", "set_mempolicy", "migrate_pages", "move_pages",
	"setxattr", "lsetxattr", "fsetxattr", "setxattrat", "setsockopt", "vmsplice", "splice", "tee", "sendfile",
	// what all programs of a user, and the user itself, have in common
	"epoll_create", "epoll_create1", "inotify_init", "inotify_init1", "io_setup",
}

// namespaces are the flags of clone that make any.
const namespaces = unix.CLONE_NEWNS | unix.CLONE_NEWCGROUP | unix.CLONE_NEWUTS | unix.CLONE_NEWIPC | unix.CLONE_NEWUSER |
	unix.CLONE_NEWPID | unix.CLONE_NEWNET

var cloneNamespace = seccomp.NameWithConditions{Name: "clone", Conditions: seccomp.ArgumentConditions{{Argument: 0, Operation: seccomp.BitsSet, Value: namespaces}}}

// Servers returns the filter for stdio servers, which need sockets, epoll and file locks.
var Servers = sync.OnceValues(func() ([]byte, error) {
	return compile(refused, []seccomp.NameWithConditions{cloneNamespace})
})

// Programs returns the filter for the model's programs. File range locks succeed without
// effect, which is enough for a program that has its workspace to itself.
var Programs = sync.OnceValues(func() ([]byte, error) {
	// The library compares the argument that it has read last with the number of the next
	// call, so that the order matters: a signal may have the number of any call before.
	byArgument := []seccomp.NameWithConditions{
		cloneNamespace,
		{Name: "socket", Conditions: seccomp.ArgumentConditions{{Argument: 0, Operation: seccomp.NotEqual, Value: unix.AF_UNIX}}},
		{Name: "socketpair", Conditions: seccomp.ArgumentConditions{{Argument: 0, Operation: seccomp.NotEqual, Value: unix.AF_UNIX}}},
		// Memory that is shared without a file stays when it is no longer mapped, and huge
		// pages are the machine's.
		{Name: "mmap", Conditions: seccomp.ArgumentConditions{
			{Argument: 3, Operation: seccomp.BitsSet, Value: unix.MAP_SHARED}, {Argument: 3, Operation: seccomp.BitsSet, Value: unix.MAP_ANONYMOUS},
		}},
		{Name: "mmap", Conditions: seccomp.ArgumentConditions{{Argument: 3, Operation: seccomp.BitsSet, Value: unix.MAP_HUGETLB}}},
		// Whoever ignores the end of its children hides what time they used.
		{Name: "rt_sigaction", Conditions: seccomp.ArgumentConditions{
			{Argument: 0, Operation: seccomp.Equal, Value: uint64(unix.SIGCHLD)}, {Argument: 1, Operation: seccomp.NotEqual, Value: 0},
		}},
	}
	// Locks of parts of a file are memory without a limit.
	var locks []seccomp.NameWithConditions
	for _, command := range []uint64{unix.F_SETLK, unix.F_SETLKW, unix.F_OFD_SETLK, unix.F_OFD_SETLKW} {
		locks = append(locks, seccomp.NameWithConditions{
			Name: "fcntl", Conditions: seccomp.ArgumentConditions{{Argument: 1, Operation: seccomp.Equal, Value: command}},
		})
	}
	return compile(slices.Concat(refused, unmetered), byArgument, seccomp.SyscallGroup{NamesWithCondtions: locks, Action: granted})
})

// compile returns a filter in bwrap's format. Denied calls fail with EPERM, and calls through
// another architecture's interface kill the process. Unknown calls fail with ENOSYS, as does
// clone3, whose flags a filter cannot read.
func compile(denied []string, byArgument []seccomp.NameWithConditions, more ...seccomp.SyscallGroup) ([]byte, error) {
	processor, err := arch.GetInfo("")
	if err != nil {
		return nil, fmt.Errorf("no seccomp filter for this architecture: %w", err)
	}
	if strconv.IntSize < 64 {
		return nil, errors.New("the seccomp filter does not support 32-bit architectures")
	}
	there := slices.DeleteFunc(slices.Clone(denied), func(name string) bool {
		_, known := processor.SyscallNames[name]
		return !known
	})
	policy := seccomp.Policy{
		DefaultAction: seccomp.ActionAllow,
		Syscalls: append([]seccomp.SyscallGroup{
			{Names: there, NamesWithCondtions: byArgument, Action: seccomp.ActionErrno},
			{Names: []string{"clone3"}, Action: seccomp.ActionErrno | seccomp.Action(unix.ENOSYS)},
		}, more...),
	}
	judged, err := policy.Assemble()
	if err != nil {
		return nil, err
	}
	for i, instruction := range judged {
		if instruction == bpf.Instruction(bpf.RetConstant{Val: uint32(granted)}) {
			judged[i] = bpf.RetConstant{Val: uint32(seccomp.ActionErrno)}
		}
	}
	// The library allows what another processor's interface calls.
	assembled, err := bpf.Assemble(slices.Concat([]bpf.Instruction{
		bpf.LoadAbsolute{Off: archOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpEqual, Val: uint32(processor.ID), SkipTrue: 1},
		bpf.RetConstant{Val: uint32(seccomp.ActionKillProcess)},
		bpf.LoadAbsolute{Off: numberOffset, Size: 4},
		bpf.JumpIf{Cond: bpf.JumpLessOrEqual, Val: uint32(slices.Max(slices.Collect(maps.Values(processor.SyscallNames)))), SkipTrue: 1}, //nolint:gosec // system call numbers are small
		bpf.RetConstant{Val: uint32(seccomp.ActionErrno) | uint32(unix.ENOSYS)},
	}, judged))
	if err != nil {
		return nil, err
	}
	var compiled bytes.Buffer
	for _, one := range assembled {
		written := unix.SockFilter{Code: one.Op, Jt: one.Jt, Jf: one.Jf, K: one.K}
		if err := binary.Write(&compiled, binary.NativeEndian, written); err != nil {
			return nil, err
		}
	}
	return compiled.Bytes(), nil
}

// Where the kernel's description of a call has its number and the processor
// (struct seccomp_data).
const (
	numberOffset = 0
	archOffset   = 4
)

// granted stands for a call that succeeds without being made: the library takes an error
// without a number for EPERM.
const granted = seccomp.ActionErrno | seccomp.Action(4095)
