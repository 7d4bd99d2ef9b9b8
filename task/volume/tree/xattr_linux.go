package tree

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// xattrNames returns the sorted names of a file's attributes, without its SELinux label:
// that belongs to the host, which gives one to every new file and refuses to remove it.
func (h *handle) xattrNames() ([]string, error) {
	size, err := unix.Listxattr(h.proc(), nil)
	if err == unix.ENOTSUP || err == nil && size == 0 {
		return nil, nil
	}
	list := make([]byte, maxXattrValue) // the kernel's limit, as the list may have grown
	if size, err = unix.Listxattr(h.proc(), list); err != nil {
		return nil, fmt.Errorf("list attributes: %w", err)
	}
	names := strings.Split(string(list[:size]), "\x00")
	slices.Sort(names)
	return slices.DeleteFunc(names, func(name string) bool { return name == "" || name == "security.selinux" }), nil
}

// hasNoXattrs reports whether an open file is known to have no attributes. Asking a handle takes a
// path through /proc, which costs more than reading a small file.
func hasNoXattrs(fd int) bool {
	size, err := unix.Flistxattr(fd, nil)
	return err == nil && size == 0
}

// readMetadata adds what stat does not say: attributes, and the target of a symlink.
func (h *handle) readMetadata() error {
	names, err := h.xattrNames()
	if err != nil || len(names) == 0 && h.Kind != Symlink {
		return err
	}
	buf := getBuffer(maxXattrValue)
	defer buffers.Put(buf)
	total := 0
	for _, name := range names {
		n, err := unix.Getxattr(h.proc(), name, *buf)
		if err == unix.ENODATA { // removed meanwhile
			continue
		} else if err != nil {
			return fmt.Errorf("attribute %q: %w", name, err)
		}
		if total += len(name) + n + 8; total > maxXattrs {
			return fmt.Errorf("its attributes have more than %d bytes", maxXattrs)
		}
		h.Xattrs = append(h.Xattrs, Xattr{name, bytes.Clone((*buf)[:n])})
	}
	if h.Kind == Symlink {
		n, err := unix.Readlinkat(h.fd, "", *buf)
		if err != nil {
			return err
		}
		h.Target = string((*buf)[:n])
	}
	return nil
}

// setXattrs sets the attributes and removes all others, such as an inherited ACL.
func (h *handle) setXattrs(want []Xattr) error {
	names, err := h.xattrNames()
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(want, func(x Xattr) bool { return x.Name == name }) {
			if err := unix.Removexattr(h.proc(), name); err != nil {
				return fmt.Errorf("remove attribute %q: %w", name, err)
			}
		}
	}
	for _, x := range want {
		if err := unix.Setxattr(h.proc(), x.Name, x.Value, 0); err != nil {
			return fmt.Errorf("attribute %q: %w", x.Name, err)
		}
	}
	return nil
}
