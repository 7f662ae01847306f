package procgroup

import (
	"os/exec"
	"unsafe"

	"golang.org/x/sys/windows"
)

// Group is a job object. Windows kills its processes when the runtime's handle closes.
type Group struct{ job windows.Handle }

// Start starts cmd in a new group.
func Start(cmd *exec.Cmd) (*Group, error) {
	job, err := windows.CreateJobObject(nil, nil)
	if err != nil {
		return nil, err
	}
	g := &Group{job}
	if err := g.start(cmd); err != nil {
		g.Close()
		return nil, err
	}
	return g, nil
}

// jobLimits is a package variable because its address is passed as an integer and must not move.
var jobLimits = windows.JOBOBJECT_EXTENDED_LIMIT_INFORMATION{
	BasicLimitInformation: windows.JOBOBJECT_BASIC_LIMIT_INFORMATION{LimitFlags: windows.JOB_OBJECT_LIMIT_KILL_ON_JOB_CLOSE},
}

func (g *Group) start(cmd *exec.Cmd) error {
	if _, err := windows.SetInformationJobObject(g.job, windows.JobObjectExtendedLimitInformation,
		uintptr(unsafe.Pointer(&jobLimits)), uint32(unsafe.Sizeof(jobLimits))); err != nil {
		return err
	}
	if err := cmd.Start(); err != nil {
		return err
	}
	process, err := windows.OpenProcess(windows.PROCESS_SET_QUOTA|windows.PROCESS_TERMINATE, false, uint32(cmd.Process.Pid))
	if err == nil {
		err = windows.AssignProcessToJobObject(g.job, process)
		_ = windows.CloseHandle(process)
	}
	if err != nil {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}
	return err
}

// Terminate is the same as [Group.Kill], because Windows has no SIGTERM.
func (g *Group) Terminate() { g.Kill() }

// Kill kills the processes of the group.
func (g *Group) Kill() { _ = windows.TerminateJobObject(g.job, 1) }

// Close kills the remaining processes of the group, and releases it.
func (g *Group) Close() { _ = windows.CloseHandle(g.job) }
