package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// rsyncDir holds the SSH keys and configuration on both hosts, and the copied data on the destination host.
const rsyncDir = "/var/lib/rsync"

// rsyncCipher is the same cipher that shoal uses. On CPUs with AES instructions it is faster than OpenSSH's default.
const rsyncCipher = "aes128-gcm@openssh.com"

// rsync copies directories from one host to another with Debian's rsync.
type rsync struct {
	debian   testbed.Debian
	from, to *testbed.Host
}

func newRsync(ctx context.Context, from, to *testbed.Host) (rsync, error) {
	debian, err := testbed.MakeSSH(ctx)
	r := rsync{debian, from, to}
	if err != nil {
		return r, err
	}
	here, there := filepath.Join(from.Dir(), rsyncDir), filepath.Join(to.Dir(), rsyncDir)
	if err := errors.Join(os.RemoveAll(here), os.MkdirAll(here, 0o700), os.MkdirAll(there, 0o700)); err != nil {
		return r, err
	}
	if err := from.Run(ctx, debian.CommandWith(rsyncDir, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", rsyncDir+"/key")...).Err(); err != nil {
		return r, err
	}
	private, err1 := os.ReadFile(here + "/key")
	public, err2 := os.ReadFile(here + "/key.pub")
	return r, errors.Join(
		err1,
		err2,
		// The same key is used as the user key and the host key.
		os.WriteFile(here+"/known_hosts", append([]byte("* "), public...), 0o600),
		os.WriteFile(there+"/key", private, 0o600),
		os.WriteFile(there+"/key.pub", public, 0o600),
		os.WriteFile(
			there+"/sshd_config",
			fmt.Appendf(nil, "HostKey %s/key\nAuthorizedKeysFile %[1]s/key.pub\nAuthenticationMethods publickey\nStrictModes no\n", rsyncDir),
			0o600,
		),
		os.WriteFile(
			there+"/rsyncd.conf",
			fmt.Appendf(nil, "[copy]\npath = %s/copy\nread only = no\nuid = 0\ngid = 0\nuse chroot = no\nreverse lookup = no\n", rsyncDir),
			0o600,
		),
	)
}

func (r rsync) copyDir() string { return filepath.Join(r.to.Dir(), rsyncDir, "copy") }

// copy copies a directory below /var with rsync, waits until the data is on disk, and returns the CPU time
// used on both hosts.
func (r rsync) copy(ctx context.Context, dir string, encrypted bool) (time.Duration, error) {
	ctx, cancel := context.WithTimeout(ctx, copyTime)
	defer cancel()
	if err := os.MkdirAll(r.copyDir(), 0o755); err != nil {
		return 0, err
	}
	listener, err := r.to.Listen("tcp", r.to.IP.String()+":0")
	if err != nil {
		return 0, err
	}
	defer listener.Close()
	serve := []string{"rsync", "--daemon", "--config", rsyncDir + "/rsyncd.conf"}
	send := []string{"rsync", "-a", dir + "/", "rsync://" + listener.Addr().String() + "/copy"}
	if encrypted {
		serve = []string{testbed.SSHD, "-i", "-f", rsyncDir + "/sshd_config"}
		ssh := fmt.Sprintf(
			"ssh -p %d -c %s -i %s/key -o UserKnownHostsFile=%[3]s/known_hosts -o BatchMode=yes",
			listener.Addr().(*net.TCPAddr).Port,
			rsyncCipher,
			rsyncDir,
		)
		send = []string{"rsync", "-a", "-e", ssh, dir + "/", r.to.IP.String() + ":" + rsyncDir + "/copy"}
	}
	server, client := r.to.Command(ctx, r.debian.CommandWith(rsyncDir, serve...)...), r.from.Command(ctx, r.debian.CommandWith(dir, send...)...)
	var said strings.Builder
	client.Stderr = &said
	if err := r.from.StartOn(client); err != nil {
		return 0, err
	}
	served := make(chan error, 1)
	go func() { served <- serveOnce(r.to, listener, server) }()
	if err = client.Wait(); err != nil {
		err = fmt.Errorf("%s: %w\n%s", strings.Join(send, " "), err, &said)
		cancel()
	}
	_ = listener.Close() // Closing the listener unblocks the server in case the client never connected.
	if err = errors.Join(err, <-served); err != nil {
		return 0, err
	}
	// One sync at the end is faster than rsync's --fsync, which waits for each file.
	sync := r.to.Command(ctx, "sync", "--file-system", rsyncDir)
	if err := r.to.StartOn(sync); err != nil {
		return 0, err
	}
	err = sync.Wait()
	return processorTime(client) + processorTime(server) + processorTime(sync), err
}

// serveOnce passes a single connection to a server process, as inetd does. The server therefore exits when
// the copy is done, and its CPU time can be measured.
func serveOnce(h *testbed.Host, listener net.Listener, server *exec.Cmd) error {
	conn, err := listener.Accept()
	if err != nil {
		return err
	}
	socket, err := conn.(*net.TCPConn).File()
	_ = conn.Close()
	if err != nil {
		return err
	}
	server.Stdin, server.Stdout = socket, socket
	err = h.StartOn(server)
	_ = socket.Close()
	if err == nil {
		// sshd always exits with an error when its client disconnects. The client's result shows whether the
		// copy worked.
		_ = server.Wait()
	}
	return err
}

func processorTime(ended *exec.Cmd) time.Duration {
	return ended.ProcessState.UserTime() + ended.ProcessState.SystemTime()
}
