package testenv

import (
	"os/exec"
	"sync"
	"syscall"
)

// tryNamespaces starts a process in new network and mount namespaces. Go remounts the root directory there, so this
// also tests the right to mount.
var tryNamespaces = sync.OnceValue(func() error {
	cmd := exec.Command("/bin/sh", "-c", ":")
	cmd.SysProcAttr = &syscall.SysProcAttr{Unshareflags: syscall.CLONE_NEWNET | syscall.CLONE_NEWNS}
	return cmd.Run()
})
