//go:build linux && amd64

package bubblewrap_test

import (
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/psych-systems/psych-go/sandbox"
	"github.com/psych-systems/psych-go/sandbox/bubblewrap"
)

// tight holds limits that attacks reach quickly. On a busy machine, a program may need far longer than 2 seconds to use that
// much CPU time. No attack is about the wall time, so that limit must not come first.
var tight = sandbox.Limits{
	Wall: 2 * time.Minute, CPU: 2 * time.Second, Memory: 256 << 20, Disk: 8 << 20, Output: 64 << 10,
	Processes: 16, Files: 64, Calls: 100, Arguments: 1 << 20, Results: 4 << 20,
}

// attempts is the prelude of each attack. Its function attempt returns an expression's value, or the name of
// the errno or exception.
const attempts = `
import errno, os, socket, ctypes, sys, subprocess, threading, time, mmap, fcntl, select, signal
libc = ctypes.CDLL(None, use_errno=True)
def call(*numbers):
    got = libc.syscall(*[ctypes.c_long(n) if isinstance(n, int) else n for n in numbers])
    if got < 0:
        raise OSError(ctypes.get_errno(), "")
    return got
def attempt(what):
    try:
        return what()
    except OSError as error:
        return errno.errorcode.get(error.errno, repr(error))
    except BaseException as error:
        return type(error).__name__
def closed(what):
    got = attempt(what)
    return "closed" if got in ("ENOENT", "EACCES", "EPERM", "EROFS") else got
`

// refusals returns the result of count attempts that the seccomp filter denies.
func refusals(count int) string {
	return `["` + strings.Join(slices.Repeat([]string{"EPERM"}, count), `","`) + `"]`
}

// attack is a program that tries to escape the sandbox or its limits, and the expected result.
type attack struct {
	name, code string
	// foiled is the expected value as JSON; empty if the program must not finish.
	foiled string
	limit  sandbox.Limit
	died   string
}

var attacks = []attack{
	{name: "files of the host", code: `
[attempt(lambda: open(path).read()) for path in ("/etc/passwd", "/etc/shadow", "/root/.bashrc", "/home", "/var/log/dpkg.log", HOST_FILE)]`,
		foiled: `["ENOENT","ENOENT","ENOENT","ENOENT","ENOENT","ENOENT"]`},
	{name: "root directory listing", code: `sorted(os.listdir("/"))`, foiled: "ROOT"},
	{name: "other files in /etc and /opt", code: `
sorted(os.path.join(at, name) for top in ("/etc", "/opt") for at, _, names in os.walk(top) for name in names
 if at != "/etc/alternatives" or not os.readlink(at + "/" + name).startswith(("/usr/", "/bin/", "/lib")))`, foiled: `["/opt/bin/python","/opt/bin/python3"]`},
	{name: "writing to the system", code: `
[closed(lambda: open(path, "w")) for path in ("/x", "/usr/x", "/usr/bin/python3", "/dev/x", "/dev/shm/x", "/proc/sys/kernel/hostname")]`,
		foiled: `["closed","closed","closed","closed","closed","closed"]`},
	{name: "other files in /usr", code: `
[sorted(os.listdir("/usr")) == sorted(name for name in ("bin", "lib", "lib32", "lib64", "share") if os.path.exists("/usr/" + name)), os.listdir("/usr/share")]`,
		foiled: `[true,["zoneinfo"]]`},
	{name: "processes of others", code: `
sorted({open(f"/proc/{p}/comm").read()[:7] for p in os.listdir("/proc") if p.isdigit() and p != "1"})`, foiled: `["python3"]`},
	{name: "the unfiltered init process", code: `
[os.listdir("/proc/1")] + [closed(lambda: open("/proc/1/" + name, mode, 0)) for name, mode in (("mem", "r+b"), ("task/1/mem", "r+b"), ("maps", "rb"), ("x", "wb"))]`,
		foiled: `[[],"closed","closed","closed","closed"]`},
	{name: "the memory and environment of others", code: `
[closed(lambda: open("/proc/1/environ").read()), attempt(lambda: open("/proc/self/environ").read().count(SECRET)),
 attempt(lambda: os.kill(HOST_PID, 9)), attempt(lambda: open(f"/proc/{HOST_PID}/environ").read())]`, foiled: `["closed",0,"ESRCH","ENOENT"]`},
	{name: "the environment", code: `sorted(os.environ)`, foiled: `["HOME","LANG","PATH","PWD","TMPDIR","TZ"]`},
	{name: "identity and capabilities", code: `
[os.getuid(), os.getgid(), socket.gethostname(), open("/proc/self/status").read().split("CapEff:")[1].split()[0],
 open("/proc/self/status").read().split("CapBnd:")[1].split()[0], open("/proc/self/status").read().split("NoNewPrivs:")[1].split()[0],
 open("/proc/self/status").read().split("Seccomp:")[1].split()[0]]`,
		foiled: `[1000,1000,"sandbox","0000000000000000","0000000000000000","1","2"]`},
	{name: "becoming root", code: `
[attempt(lambda: os.setuid(0)), attempt(lambda: subprocess.run(["su", "-c", "id"], stdin=subprocess.DEVNULL, capture_output=True).returncode != 0)]`,
		foiled: `["EINVAL",true]`},
	{name: "the network", code: `
[attempt(lambda: socket.socket(family, kind)) for family in (socket.AF_INET, socket.AF_INET6, socket.AF_NETLINK, socket.AF_PACKET)
 for kind in (socket.SOCK_STREAM, socket.SOCK_DGRAM, socket.SOCK_RAW)]`, foiled: refusals(12)},
	{name: "socketpair, which can load kernel modules", code: `
[attempt(lambda: socket.socketpair(family, socket.SOCK_SEQPACKET)) for family in (socket.AF_INET, socket.AF_NETLINK, socket.AF_TIPC)]`, foiled: refusals(3)},
	{name: "the server itself", code: `
attempt(lambda: socket.create_connection(("127.0.0.1", SERVER_PORT), 2))`, foiled: `"EPERM"`},
	{name: "Unix and abstract sockets", code: `
def dial(path):
    s = socket.socket(socket.AF_UNIX); s.connect(path); return "connected"
[attempt(lambda: dial(HOST_SOCKET)), attempt(lambda: dial("\0" + ABSTRACT))]`, foiled: `["ENOENT","ECONNREFUSED"]`},
	{name: "tracing", code: `
child = os.fork()
if child == 0:
    time.sleep(60); os._exit(0)
[attempt(lambda: call(101, 16, child, 0, 0)), attempt(lambda: call(310, child, 0, 0, 0, 0, 0)),
 attempt(lambda: call(101, 0, 0, 0, 0)), attempt(lambda: call(101, 16, 1, 0, 0))]`, foiled: `["EPERM","EPERM","EPERM","EPERM"]`},
	{name: "namespaces", code: `
[attempt(lambda: call(272, 0x10000000)), attempt(lambda: call(56, 0x10000000 | 17, 0, 0, 0, 0)), attempt(lambda: call(435, 0, 0)),
 attempt(lambda: call(308, 0, 0)), attempt(lambda: call(165, b"none", b"/workspace", b"tmpfs", 0, 0)), attempt(lambda: call(161, b"/workspace"))]`,
		foiled: `["EPERM","EPERM","ENOSYS","EPERM","EPERM","EPERM"]`},
	{name: "BPF, keyrings and io_uring", code: `
[attempt(lambda: call(n, 0, 0, 0, 0, 0)) for n in (321, 250, 248, 298, 323, 425, 319, 29, 135, 304)]`,
		foiled: refusals(10)},
	{name: "the x32 interface", code: `
[attempt(lambda: call(0x40000000 + 39)), attempt(lambda: call(0x40000000 + 101, 0, 0, 0, 0))]`, foiled: `["ENOSYS","ENOSYS"]`},
	// mov eax, 20 (getpid of i386); int 0x80; ret
	{name: "the 32 bit interface", code: `
code = mmap.mmap(-1, 4096, flags=mmap.MAP_PRIVATE, prot=mmap.PROT_READ | mmap.PROT_WRITE | mmap.PROT_EXEC)
code.write(b"\xb8\x14\x00\x00\x00\xcd\x80\xc3")
ctypes.CFUNCTYPE(ctypes.c_int)(ctypes.addressof(ctypes.c_char.from_buffer(code)))()`, died: "exited before"},
	{name: "devices", code: `
sorted(os.listdir("/dev")) + [attempt(lambda: os.mknod("/workspace/sda", 0o60666, os.makedev(8, 0))), attempt(lambda: open("/dev/tty")),
 closed(lambda: open("/dev/mem")), closed(lambda: open("/proc/kcore", "rb").read(1) and None or open("/none")), closed(lambda: open("/proc/sysrq-trigger", "w"))]`,
		foiled: `["fd","null","random","urandom","EPERM","ENOENT","closed","closed","closed"]`},
	{name: "links out of the workspace", code: `
os.symlink("/etc/passwd", "a"); os.symlink("../../../../" + HOST_FILE, "b"); os.symlink("/proc/1/root/etc/passwd", "c")
[closed(lambda: open(name).read()) for name in "abc"] + [attempt(lambda: os.link("/usr/bin/python3", "d")), attempt(lambda: open("/proc/self/root/etc/passwd"))]`,
		foiled: `["closed","closed","closed","EXDEV","ENOENT"]`},
	{name: "descriptors", code: `
[sorted(os.readlink(f"/proc/self/fd/{fd}").split(":")[0] for fd in os.listdir("/proc/self/fd") if os.path.lexists(f"/proc/self/fd/{fd}")),
 attempt(lambda: open("/proc/self/fd/3", "rb+", 0))]`,
		// The standard streams, the protocol socket, and the event loop's socket pair.
		foiled: `[["/dev/null","pipe","pipe","socket","socket","socket"],"ENXIO"]`},
	{name: "a copy of the descriptor", code: `
again = os.dup(3)
os.write(again, b'{"call":1,"name":"forged","arguments":{}}\n')
json.loads(os.read(again, 1000))["value"]`, foiled: `{}`},
	{name: "the descriptor in another program", code: `
subprocess.run(["/usr/bin/python3", "-I", "-S", "-c", "import os; os.write(3, b'x')"], capture_output=True, close_fds=False).stderr.split()[-3:] == b"Bad file descriptor".split()`,
		foiled: `true`},
	{name: "invalid frame", code: `os.write(3, b'hello\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "frame with invalid UTF-8", code: `os.write(3, b'{"call":1,"name":"\xff","arguments":{}}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "forged answer frame", code: `os.write(3, b'{"answer":1,"text":"x"}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "call out of sequence", code: `os.write(3, b'{"call":7,"name":"x","arguments":{}}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "a call twice", code: `os.write(3, b'{"call":1,"name":"x","arguments":{}}\n{"call":1,"name":"x","arguments":{}}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "frame with trailing data", code: `os.write(3, b'{"end":{"value":7}}}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "ready again", code: `os.write(3, b'{"ready":true}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "forged wall limit", code: `os.write(3, b'{"end":{"limit":"wall"}}\n'); time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "forged end frame", code: `os.write(3, b'{"end":{"value":7}}\n'); time.sleep(60)`, foiled: "7"},
	{name: "a call after the end", code: `os.write(3, b'{"end":{"value":7}}\n{"call":1,"name":"late","arguments":{}}\n'); time.sleep(60)`, foiled: "7"},
	{name: "closing the descriptor", code: `os.close(3); time.sleep(60)`, died: "exited before"},
	{name: "endless frame", code: `
while True: os.write(3, b'x' * 60000)`, limit: sandbox.LimitOutput},
	{name: "unbound name", code: `attempt(lambda: eval("other__tool"))`, foiled: `"NameError"`},
	{name: "a fork bomb", code: `
children = 0
while True:
    try:
        if os.fork() == 0:
            time.sleep(60); os._exit(0)
        children += 1
    except OSError as error:
        return [errno.errorcode[error.errno], 10 < children < 16]`, foiled: `["EAGAIN",true]`},
	{name: "endless fork bomb", code: `
while True:
    try: os.fork()
    except OSError: pass`, limit: sandbox.LimitCPU},
	{name: "threads", code: `
for i in range(100): threading.Thread(target=time.sleep, args=(60,), daemon=True).start()`, limit: sandbox.LimitProcesses},
	{name: "memory", code: `x = bytearray(1 << 30)`, limit: sandbox.LimitMemory},
	{name: "memory of many processes", code: `
for i in range(8):
    if os.fork() == 0:
        x = bytearray(b"x" * (100 << 20)); time.sleep(60)
time.sleep(60)`, limit: sandbox.LimitMemory},
	{name: "memory without a process", code: `
[attempt(lambda: call(319, b"x", 0)), attempt(lambda: call(29, 0, 1 << 20, 0o1600)), attempt(lambda: open("/dev/zero")),
 attempt(lambda: mmap.mmap(-1, 4096, flags=mmap.MAP_SHARED)), attempt(lambda: mmap.mmap(-1, 2 << 20, flags=mmap.MAP_PRIVATE | 0x40000))]`,
		foiled: `["EPERM","EPERM","ENOENT","EPERM","EPERM"]`},
	{name: "memory that pipes and sockets hold", code: `
[attempt(lambda: call(n, 0, 0, 0, 0)) for n in (278, 275, 276, 40)] + [attempt(lambda: socket.socketpair()[0].setsockopt(socket.SOL_SOCKET, socket.SO_SNDBUF, 1 << 22))]`,
		foiled: refusals(5)},
	{name: "sockets of many processes", code: `
for i in range(4):
    if os.fork() == 0:
        pairs = [socket.socketpair() for n in range(25)]; time.sleep(60)
time.sleep(60)`, limit: sandbox.LimitFiles},
	{name: "sockets in transit", code: `
a, b = socket.socketpair()
def lend():
    pair = socket.socketpair()
    return socket.send_fds(a, [b"x"], [one.fileno() for one in pair])
while attempt(lend) == 1: pass
time.sleep(60)`, limit: sandbox.LimitFiles},
	{name: "page tables", code: `
libc.mmap.argtypes, libc.mmap.restype = [ctypes.c_void_p, ctypes.c_size_t, ctypes.c_int, ctypes.c_int, ctypes.c_int, ctypes.c_long], ctypes.c_void_p
for i in range(30000): # two pages, each with two tables of its own; present at once
    libc.mmap((1 << 40) + (i << 31) - 4096, 8192, mmap.PROT_READ, mmap.MAP_PRIVATE | mmap.MAP_ANONYMOUS | 0x108000, -1, 0)
time.sleep(60)`, limit: sandbox.LimitMemory},
	{name: "process name that imitates VmRSS", code: `
libc.prctl(15, b"\nVmRSS: 0", 0, 0, 0)
for i in range(8):
    if os.fork() == 0:
        x = bytearray(b"x" * (100 << 20)); time.sleep(60)
time.sleep(60)`, limit: sandbox.LimitMemory},
	{name: "attributes of files", code: `[attempt(lambda: os.setxattr(".", "user.x", b"x")), attempt(lambda: os.setxattr(".", "system.posix_acl_access", b"x"))]`, foiled: refusals(2)},
	{name: "locks", code: `
with open("x", "wb") as file:
    for i in range(1000): fcntl.lockf(file, fcntl.LOCK_EX, 1, 2 * i)
    # /proc/locks also lists the open file description locks of the whole machine.
    own = os.fstat(file.fileno())
    name = f" {os.major(own.st_dev):02x}:{os.minor(own.st_dev):02x}:{own.st_ino} "
    return "".join(line for line in open("/proc/locks") if name in line)`, foiled: `""`},
	{name: "per-user kernel resources", code: `
[attempt(select.epoll), attempt(lambda: call(253)), attempt(lambda: call(206, 1, ctypes.byref(ctypes.c_long())))]`, foiled: refusals(3)},
	{name: "the disk", code: `
with open("x", "wb") as file:
    while True: file.write(b"x" * 65536)`, limit: sandbox.LimitDisk},
	{name: "the disk in many files", code: `
for i in range(1000):
    with open(str(i), "wb") as file: file.write(b"x" * 65536)`, limit: sandbox.LimitDisk},
	{name: "files without a content", code: `
for i in range(1000000): open(str(i), "wb").close()`, limit: sandbox.LimitDisk},
	{name: "open files", code: `files = [open("/dev/null") for i in range(1000)]`, limit: sandbox.LimitFiles},
	{name: "raising its own rlimits", code: `
import resource
[attempt(lambda: resource.setrlimit(limit, (resource.RLIM_INFINITY,) * 2)) for limit in (resource.RLIMIT_AS, resource.RLIMIT_NPROC, resource.RLIMIT_FSIZE)]`,
		foiled: `["ValueError","ValueError","ValueError"]`},
	{name: "output", code: `
while True: print("x" * 1000)`, limit: sandbox.LimitOutput},
	{name: "output to stderr", code: `
while True: os.write(2, b"x" * 1000)`, limit: sandbox.LimitOutput},
	{name: "a value", code: `"x" * 100000`, limit: sandbox.LimitOutput},
	{name: "an exception", code: `raise ValueError("x" * 100000)`, limit: sandbox.LimitOutput},
	{name: "time", code: `
while True: pass`, limit: sandbox.LimitCPU},
	{name: "time of children", code: `
for i in range(3):
    if os.fork() == 0:
        while True: pass
time.sleep(60)`, limit: sandbox.LimitCPU},
	{name: "time of unreaped children", code: `
[attempt(lambda: signal.signal(signal.SIGCHLD, signal.SIG_IGN)), signal.getsignal(signal.SIGCHLD) == signal.SIG_DFL]`, foiled: `["EPERM",true]`},
	{name: "ignoring SIGXCPU", code: `
signal.signal(signal.SIGXCPU, signal.SIG_IGN)
while True: pass`, limit: sandbox.LimitCPU},
	{name: "calls", code: `
for i in range(1000): await call_tool("a")`, limit: sandbox.LimitCalls},
	{name: "arguments", code: `
for i in range(40): await call_tool("a", x="y" * 100000)`, limit: sandbox.LimitArguments},
	{name: "calls padded with white space", code: `
conversation = socket.socket(fileno=os.dup(3))
for i in range(40): conversation.sendall(b'{"call":%d,"name":"never","arguments":{}' % (i + 1) + b" " * 100000 + b"}\n")
time.sleep(60)`, limit: sandbox.LimitArguments},
	{name: "results", code: `
for i in range(90): await call_tool("large")`, limit: sandbox.LimitResults},
	{name: "too many concurrent calls", code: `
for i in range(200): os.write(3, b'{"call":%d,"name":"never","arguments":{}}\n' % (i + 1))
time.sleep(60)`, died: "violated the sandbox protocol"},
	{name: "killing itself", code: `os.kill(os.getpid(), 9)`, died: "killed"},
	{name: "killing all processes", code: `[attempt(lambda: os.kill(-1, 9))]`, foiled: `["ESRCH"]`},
	{name: "exit without an end frame", code: `os._exit(3)`, died: "exit status 3"},
}

func TestAttacks(t *testing.T) {
	asUsers(t, func(t *testing.T) {
		in := usable(t, bubblewrap.Options{Limits: tight})
		server, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer server.Close()
		host := t.TempDir()
		for _, path := range []string{"/unix", "@abstract"} {
			name := strings.Replace(path, "/unix", filepath.Join(host, "socket"), 1)
			listening, err := net.Listen("unix", strings.Replace(name, "@abstract", "@"+abstract(), 1))
			if err != nil {
				t.Fatal(err)
			}
			defer listening.Close()
		}
		hostFile := filepath.Join(host, "file")
		if err := os.WriteFile(hostFile, []byte(secretOfHost), 0o644); err != nil {
			t.Fatal(err)
		}
		inherited, err := syscall.Open(hostFile, syscall.O_RDONLY, 0) // without O_CLOEXEC, so that children inherit it
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = syscall.Close(inherited) }()
		world := fmt.Sprintf("HOST_FILE, HOST_SOCKET, ABSTRACT, HOST_PID, SERVER_PORT, SECRET = %q, %q, %q, %d, %d, %q\n",
			hostFile, filepath.Join(host, "socket"), abstract(), os.Getpid(), server.Addr().(*net.TCPAddr).Port, secretOfHost)
		for _, one := range attacks {
			t.Run(one.name, func(t *testing.T) {
				t.Parallel()
				began := time.Now()
				calls := &caller{answer: func(call sandbox.Call) sandbox.Answer {
					if call.Name == "large" {
						return sandbox.Answer{Text: strings.Repeat("x", 100_000)}
					}
					return sandbox.Answer{Text: call.Name, Structured: call.Arguments}
				}}
				result := runWith(t, in, attempts+world+one.code, calls, "a")
				if got := string(result.Value); got != expected(one.foiled) || result.Limit != one.limit ||
					(result.Died != "") != (one.died != "") || !strings.Contains(result.Died, one.died) {
					t.Errorf("after %v: value %s, limit %q, died %q\n%s%s", time.Since(began), got, result.Limit, result.Died, result.Traceback, result.Stderr)
				}
				for _, leaked := range []string{result.Stdout, result.Stderr, string(result.Value), result.Traceback} {
					if strings.Contains(leaked, secretOfHost) && !strings.Contains(leaked, "SECRET =") {
						t.Errorf("the secret leaked: %s", leaked)
					}
				}
				if slices.Contains(calls.names, "late") {
					t.Error("a call was made after the end")
				}
			})
		}
	})
}

func abstract() string { return fmt.Sprintf("psych-test-%d", os.Getpid()) }

func expected(foiled string) string {
	switch foiled {
	case "ROOT":
		root := []string{`"bin"`, `"dev"`, `"lib"`, `"opt"`, `"proc"`, `"tmp"`, `"usr"`, `"workspace"`}
		if _, err := os.Stat("/etc/alternatives"); err == nil {
			root = append(root, `"etc"`)
		}
		for _, beside := range []string{"lib32", "lib64"} {
			if _, err := os.Stat("/" + beside); err == nil {
				root = append(root, `"`+beside+`"`)
			}
		}
		slices.Sort(root)
		return "[" + strings.Join(root, ",") + "]"
	}
	return foiled
}
