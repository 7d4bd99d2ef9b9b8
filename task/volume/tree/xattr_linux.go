package tree

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrXattrsNotStored means that Put succeeded except for some extended attributes that the file system does
// not support or has no room for. ACLs are never skipped in this way.
var ErrXattrsNotStored = errors.New("the file system cannot store all extended attributes")

// xattrNames returns the sorted names of a file's extended attributes. It omits the SELinux label, which is
// specific to the host: the host labels every new file and does not allow removing the label.
//
// Linux cannot list more than 64 KiB of attribute names. In that case complete is false, and the result has
// only the names of the capability and ACL attributes, whether or not the file has them.
func (h *handle) xattrNames() (names []string, complete bool, err error) {
	size, err := unix.Listxattr(h.proc(), nil)
	if err == unix.ENOTSUP || err == nil && size == 0 {
		return nil, true, nil
	}
	// Allocate the kernel's maximum size, because the list may have grown since the first call.
	list := make([]byte, maxXattrValue)
	size, err = unix.Listxattr(h.proc(), list)
	if err == unix.E2BIG {
		return []string{"security.capability", "system.posix_acl_access", "system.posix_acl_default"}, false, nil
	} else if err != nil {
		return nil, false, fmt.Errorf("list attributes: %w", err)
	}
	names = strings.Split(string(list[:size]), "\x00")
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || name == "security.selinux" }), true, nil
}

// isAbsent reports whether err means that a file does not have the requested extended attribute.
func isAbsent(err error) bool { return err == unix.ENODATA || err == unix.ENOTSUP }

// hasNoXattrs reports whether an open file is known to have no extended attributes. This is a fast path: the
// same query on an O_PATH handle goes through /proc, which costs more than reading a small file.
func hasNoXattrs(fd int) bool {
	size, err := unix.Flistxattr(fd, nil)
	return err == nil && size == 0
}

// readMetadata reads the metadata that stat does not return: extended attributes and the target of a symlink.
// It reports whether all attributes fit into the entry. Capabilities and ACLs sort before user attributes, so
// they are read first.
func (h *handle) readMetadata() (complete bool, err error) {
	names, complete, err := h.xattrNames()
	if err != nil || len(names) == 0 && h.Kind != Symlink {
		return complete, err
	}
	buf := getBuffer(maxXattrValue)
	defer buffers.Put(buf)
	total := 0
	for _, name := range names {
		n, err := unix.Getxattr(h.proc(), name, *buf)
		if isAbsent(err) { // The attribute was removed after it was listed.
			continue
		} else if err != nil {
			return false, fmt.Errorf("attribute %q: %w", name, err)
		}
		total += len(name) + n + 8
		if total > maxXattrs {
			complete = false
			break
		}
		h.Xattrs = append(h.Xattrs, Xattr{name, bytes.Clone((*buf)[:n])})
	}
	if h.Kind == Symlink {
		n, err := unix.Readlinkat(h.fd, "", *buf)
		if err != nil {
			return false, err
		}
		h.Target = string((*buf)[:n])
	}
	return complete, nil
}

// setXattrs sets the extended attributes in want and removes all other attributes, such as an inherited ACL.
// If it returns ErrXattrsNotStored, it has still set every attribute that the file system accepts.
func (h *handle) setXattrs(want []Xattr) error {
	names, _, err := h.xattrNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(want, func(x Xattr) bool { return x.Name == name }) {
			if err := unix.Removexattr(h.proc(), name); err != nil && !isAbsent(err) {
				return fmt.Errorf("remove attribute %q: %w", name, err)
			}
		}
	}
	var notStored error
	for _, x := range want {
		err := unix.Setxattr(h.proc(), x.Name, x.Value, 0)
		if err == nil {
			continue
		}
		refused := err == unix.ENOSPC || err == unix.E2BIG || err == unix.ERANGE || err == unix.ENOTSUP
		// Failing to set an ACL is a hard error, because without its ACL a file could be accessible to more
		// users than before.
		if !refused || strings.HasPrefix(x.Name, "system.") {
			return fmt.Errorf("attribute %q: %w", x.Name, err)
		}
		if notStored == nil {
			notStored = fmt.Errorf("%w: %.60q with %d bytes: %w", ErrXattrsNotStored, x.Name, len(x.Value), err)
		}
	}
	return notStored
}
