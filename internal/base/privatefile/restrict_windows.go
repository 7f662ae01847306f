package privatefile

import (
	"errors"
	"io/fs"

	"golang.org/x/sys/windows"
)

// Restrict replaces the permissions of a file that inherits them from its directory. Afterwards only this process's user,
// the file's owner, administrators and the system can open it. Call it before writing to a new file.
//
// It leaves a file unchanged if inheritance is already disabled, so that a user can still share the file on purpose. So
// it does if another account owns the file, or if permissions cannot be set, as on FAT and many network shares.
func Restrict(path string) error {
	return pathError(path, restrict(path))
}

// RestrictLike gives a file the permissions of the file model, if that does not inherit its own. It has the exceptions of
// [Restrict].
func RestrictLike(path, model string) error {
	descriptor, isProtected, err := readPermissions(model)
	if err == nil && isProtected {
		err = replaceInherited(path, descriptor)
	}
	return pathError(path, err)
}

// pathError returns nil if err is nil, or means that this process cannot set the file's permissions. A share that grants
// "Change" and not "Full Control" denies that even to a file's owner.
func pathError(path string, err error) error {
	switch {
	case err == nil,
		errors.Is(err, errors.ErrUnsupported),
		errors.Is(err, windows.ERROR_INVALID_FUNCTION),
		errors.Is(err, windows.ERROR_NO_SECURITY_ON_OBJECT),
		errors.Is(err, windows.ERROR_ACCESS_DENIED):
		return nil
	default:
		return &fs.PathError{Op: "restrict", Path: path, Err: err}
	}
}

func restrict(path string) error {
	user, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	// Each entry allows (A) full access (FA). OW is the owner, BA the administrators, and SY the system.
	private, err := windows.SecurityDescriptorFromString("D:P(A;;FA;;;" + user.User.Sid.String() + ")(A;;FA;;;OW)(A;;FA;;;BA)(A;;FA;;;SY)")
	if err != nil {
		return err
	}
	return replaceInherited(path, private)
}

// readPermissions returns a file's owner and permissions, and reports whether its inheritance is disabled.
func readPermissions(path string) (descriptor *windows.SECURITY_DESCRIPTOR, isProtected bool, err error) {
	descriptor, err = windows.GetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION|windows.DACL_SECURITY_INFORMATION)
	if err != nil {
		return nil, false, err
	}
	if descriptor == nil {
		return nil, false, errors.ErrUnsupported
	}
	control, _, err := descriptor.Control()
	return descriptor, control&windows.SE_DACL_PROTECTED != 0, err
}

// replaceInherited gives a file the permissions in wanted, if it inherits its own and belongs to this process's account.
// Another account's file may be in use by a third, such as a service, which would lose its access.
func replaceInherited(path string, wanted *windows.SECURITY_DESCRIPTOR) error {
	current, isProtected, err := readPermissions(path)
	if err != nil || isProtected {
		return err
	}
	owner, _, err := current.Owner()
	if err != nil || owner == nil {
		return err
	}
	// The owner may be a group: the files of an elevated process belong to the administrators. Token 0 is the caller's.
	isOurs, err := windows.Token(0).IsMember(owner)
	if err != nil || !isOurs {
		return err
	}
	list, _, err := wanted.DACL()
	if err != nil {
		return err
	}
	const withoutInheritance = windows.DACL_SECURITY_INFORMATION | windows.PROTECTED_DACL_SECURITY_INFORMATION
	return windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, withoutInheritance, nil, nil, list, nil)
}
