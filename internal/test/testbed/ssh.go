package testbed

import (
	"context"
	_ "embed"
	"os"
)

//go:embed ssh.sh
var sshScript string

// SSHD is the path of OpenSSH's server, both on the machine and in the result of MakeSSH.
const SSHD = "/usr/sbin/sshd"

// MakeSSH downloads and unpacks OpenSSH and rsync. Installing them would start a server that
// accepts logins to the machine.
func MakeSSH(ctx context.Context) (Debian, error) {
	return unpack(ctx, sshScript, []string{"openssh-server", "openssh-client", "rsync", "dash"})
}

// HasSSHD reports whether the machine has an SSH server of its own.
func HasSSHD() bool {
	_, err := os.Stat(SSHD)
	return err == nil
}
