package dns01

import (
	"io/fs"
	"os"
	"os/exec"
	"syscall"
)

// cancelWithChildren makes the end of a command's context also kill the programs that a script has started.
func cancelWithChildren(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	cmd.Cancel = func() error { return syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL) }
}

// othersCanWrite reports whether a user other than root and the daemon's user can change a file.
func othersCanWrite(info fs.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return !ok || info.Mode()&0o022 != 0 || stat.Uid != 0 && int(stat.Uid) != os.Geteuid()
}
