package privatefile

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/windows"
)

// Restrict replaces the permissions that a file has inherited from its directory. Afterwards only this process's user, the
// file's owner, administrators and the system can open it. Call it before writing to a new file.
//
// It leaves a file unchanged if inheritance is already disabled, so that a user can still share the file on purpose. It
// also does nothing on a file system without permissions, such as FAT.
func Restrict(path string) error {
	err := restrict(path)
	if err == nil || errors.Is(err, errors.ErrUnsupported) || errors.Is(err, windows.ERROR_INVALID_FUNCTION) {
		return nil
	}
	return &fs.PathError{Op: "restrict", Path: path, Err: err}
}

func restrict(path string) error {
	current, err := windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.DACL_SECURITY_INFORMATION)
	if err != nil || current == nil {
		return err
	}
	control, _, err := current.Control()
	if err != nil || control&windows.SE_DACL_PROTECTED != 0 {
		return err
	}
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	// Each entry allows (A) full access (FA). OW is the owner, BA the administrators, and SY the system.
	private, err := windows.SecurityDescriptorFromString("D:P(A;;FA;;;" + user.User.Sid.String() + ")(A;;FA;;;OW)(A;;FA;;;BA)(A;;FA;;;SY)")
	if err != nil {
		return err
	}
	list, _, err := private.DACL()
	if err != nil {
		return err
	}
	const withoutInheritance = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	return windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, withoutInheritance, nil, nil, list, nil)
}
