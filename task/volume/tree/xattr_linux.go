package tree

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// ErrXattrsNotStored means that Put has done all its work except for some extended attributes,
// which the file system does not support or has no room for. ACLs are never left out.
var ErrXattrsNotStored = errors.New("the file system cannot store all extended attributes")

// xattrNames returns the sorted names of a file's attributes, without its SELinux label:
// that belongs to the host, which gives one to every new file and refuses to remove it.
//
// Linux cannot list more than 64 KiB of names. The result is then not complete, and has only the
// names that decide about access, which the file may or may not have.
func (h *handle) xattrNames() (names []string, complete bool, err error) {
	size, err := unix.Listxattr(h.proc(), nil)
	if err == unix.ENOTSUP || err == nil && size == 0 {
		return nil, true, nil
	}
	list := make([]byte, maxXattrValue) // the kernel's limit, as the list may have grown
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

// isAbsent reports whether an error means that a file does not have an attribute.
func isAbsent(err error) bool { return err == unix.ENODATA || err == unix.ENOTSUP }

// hasNoXattrs reports whether an open file is known to have no attributes. Asking a handle takes a
// path through /proc, which costs more than reading a small file.
func hasNoXattrs(fd int) bool {
	size, err := unix.Flistxattr(fd, nil)
	return err == nil && size == 0
}

// readMetadata adds what stat does not say: attributes, and the target of a symlink. It reports
// whether all attributes fit into the entry. Capabilities and ACLs sort before those of users.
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
		if isAbsent(err) { // removed meanwhile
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

// setXattrs sets the attributes and removes all others, such as an inherited ACL. If the error is
// ErrXattrsNotStored, it has set all that the file system accepts.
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
		// Without its ACL, a file could be open to more users than before.
		if !refused || strings.HasPrefix(x.Name, "system.") {
			return fmt.Errorf("attribute %q: %w", x.Name, err)
		}
		if notStored == nil {
			notStored = fmt.Errorf("%w: %.60q with %d bytes: %w", ErrXattrsNotStored, x.Name, len(x.Value), err)
		}
	}
	return notStored
}
