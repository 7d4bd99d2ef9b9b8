// Package backupservers starts servers that tests use as backup targets. The servers stop when the test ends.
package backupservers

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/elliptic"
	"crypto/rand"
	"encoding/pem"
	"net"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"golang.org/x/crypto/ssh"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// SSHServer is an OpenSSH server that offers only SFTP, and only to the current user.
type SSHServer struct {
	Config   target.Config // configuration of the backup target, without a host key
	Address  string
	Dir      string   // directory in which the backups are stored
	HostKeys []string // the server's Ed25519 and ECDSA host keys
}

// SSH starts an SSH server at an address such as 127.0.0.1:0.
func SSH(t testing.TB, address string) SSHServer {
	t.Helper()
	testenv.Need(t, testenv.Request)
	me, err := user.Current()
	check(t, err)
	_, userKey, _ := ed25519.GenerateKey(nil)
	_, edKey, _ := ed25519.GenerateKey(nil)
	ecKey, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	check(t, err)

	etc := t.TempDir()
	command := sshd(t, etc)
	write := func(name string, data []byte) string {
		check(t, os.WriteFile(filepath.Join(etc, name), data, 0o600))
		return filepath.Join(etc, name)
	}
	listener, err := net.Listen("tcp", address)
	check(t, err)
	s := SSHServer{Address: listener.Addr().String(), Dir: t.TempDir()}
	private, public := encodeKey(t, userKey)
	s.Config = target.Config{URL: "ssh://" + me.Username + "@" + s.Address + s.Dir, SSHKey: secret.NewBytes(private)}
	config := "AuthorizedKeysFile " + write("authorized_keys", []byte(public)) + `
AuthenticationMethods publickey
StrictModes no
DisableForwarding yes
Subsystem sftp internal-sftp
ForceCommand internal-sftp
`
	for i, key := range []crypto.PrivateKey{edKey, ecKey} {
		private, public := encodeKey(t, key)
		config += "HostKey " + write("host"+strconv.Itoa(i), private) + "\n"
		s.HostKeys = append(s.HostKeys, public)
	}
	serveEach(t, listener, command[0], append(command[1:], "-i", "-f", write("sshd_config", []byte(config)))...)
	return s
}

// sshd returns the command line of an SSH server that can access dir and the test's other temporary
// directories. It uses the machine's own sshd if one is installed. Otherwise it runs Debian's sshd in a
// separate root file system that contains the sshd user and helper programs.
func sshd(t testing.TB, dir string) []string {
	t.Helper()
	if testbed.HasSSHD() {
		if os.Geteuid() == 0 { // sshd needs the directory /run/sshd, which normally only the sshd system service creates
			check(t, os.MkdirAll("/run/sshd", 0o755))
		}
		return []string{testbed.SSHD}
	}
	testenv.Need(t, testenv.Root, testenv.Programs("apt-get"))
	debian, err := testbed.MakeSSH(t.Context())
	check(t, err)
	return debian.CommandWith(dir, testbed.SSHD)
}

// serveEach runs a program for each connection, as inetd does. This way the port is open from the start, and
// no other process can take the port.
func serveEach(t testing.TB, listener net.Listener, program string, args ...string) {
	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer conn.Close()
				socket, err := conn.(*net.TCPConn).File()
				if err != nil {
					t.Error(err)
					return
				}
				defer socket.Close()
				// The program's child processes also hold the socket, and they exit when the socket is shut down.
				defer conn.(*net.TCPConn).CloseRead()
				cmd := exec.CommandContext(t.Context(), program, args...)
				cmd.Stdin, cmd.Stdout = socket, socket
				_ = cmd.Run() // ignore the error, because the program fails whenever a client disconnects abruptly
			})
		}
	})
	t.Cleanup(func() {
		listener.Close()
		wg.Wait()
	})
}

func encodeKey(t testing.TB, key crypto.PrivateKey) (private []byte, public string) {
	block, err := ssh.MarshalPrivateKey(key, "")
	check(t, err)
	signer, err := ssh.NewSignerFromKey(key)
	check(t, err)
	return pem.EncodeToMemory(block), strings.TrimSpace(string(ssh.MarshalAuthorizedKey(signer.PublicKey())))
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
