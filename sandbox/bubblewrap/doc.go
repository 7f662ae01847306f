// Package bubblewrap runs programs in a Linux sandbox created by bubblewrap 0.8 or later.
//
// Each program has its own user, PID, network, mount, IPC and UTS namespaces. It sees the
// system's executables and libraries read-only, a private /proc, a few devices and an empty
// in-memory workspace. It has no network or capabilities, a fixed environment, and only the
// standard streams and the protocol descriptor. A seccomp filter blocks system calls that are
// commonly exploited or that allocate unaccounted memory. If the host process is root, the
// program runs as an unprivileged user.
//
// A program with [sandbox.Files] also has an in-memory /files, and a read-only /skills that is a
// copy in the host's temporary directory; see [sandbox.Files.SkillsCopy]. With [Options.Venv], it has
// that virtual environment read-only in /venv.
//
// Limits are enforced by rlimits, the workspace size, an optional cgroup, and polling of the
// process tree. [Sandbox.Run] kills the whole tree before it returns.
//
// [Sandbox.Findings] reports missing prerequisites.
package bubblewrap
