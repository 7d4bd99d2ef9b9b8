package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// remoteRoundTrip is the round trip between a laptop and a server in another country.
const remoteRoundTrip = 50 * time.Millisecond

// sshDir has the keys and settings of both ends. The server's chroot also finds the binary and the daemon's socket there.
const sshDir = "/var/lib/bench-ssh"

// sshLogin runs commands on the client host, which reaches shoal's host through OpenSSH over a slow link.
type sshLogin struct {
	client *testbed.Host
	url    string
}

// script returns a command line that runs a shell script in dir. The script's "shoal" uses the login.
func (s sshLogin) script(dir, script string) []string {
	return []string{"env", "--chdir", dir, "SHOAL_HOST=" + s.url, "sh", "-ec", "PATH=" + sshDir + ":$PATH; " + script}
}

// withSSHLogin serves SSH on shoal's host, and slows the client's link down, while run runs.
func (l *lab) withSSHLogin(ctx context.Context, run func(sshLogin) error) (err error) {
	debian, err := testbed.MakeSSH(ctx)
	if err != nil {
		return err
	}
	if err := l.writeSSHFiles(ctx); err != nil {
		return err
	}
	const share = `cd "$0"; touch shoal shoal.sock; mount --bind "$1" shoal; mount --bind /run/shoal.sock shoal.sock`
	if err := l.shoal.Run(ctx, "sh", "-ec", share, sshDir, l.shoal.ShoalBinary()).Err(); err != nil {
		return err
	}
	defer func() {
		err = errors.Join(err, l.shoal.Run(ctx, "umount", sshDir+"/shoal", sshDir+"/shoal.sock").Err())
	}()
	listener, err := l.shoal.Listen("tcp", l.shoal.IP.String()+":0")
	if err != nil {
		return err
	}
	var serving sync.WaitGroup
	defer serving.Wait()
	defer func() { _ = listener.Close() }()
	serving.Go(func() {
		sshd := debian.CommandWith(sshDir, testbed.SSHD, "-i", "-f", sshDir+"/sshd_config")
		for serveOnce(l.shoal, listener, l.shoal.Command(ctx, sshd...)) == nil { // The client reports a server that does not start.
		}
	})
	if err := l.client.Slow(testbed.Link{Delay: remoteRoundTrip / 2}); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.client.Slow(testbed.Link{})) }()
	return run(sshLogin{client: l.client, url: fmt.Sprintf("ssh://root@%s:%d", l.shoal.IP, listener.Addr().(*net.TCPAddr).Port)})
}

// writeSSHFiles uses one key for the user and for the host.
func (l *lab) writeSSHFiles(ctx context.Context) error {
	here, there := filepath.Join(l.client.Dir(), sshDir), filepath.Join(l.shoal.Dir(), sshDir)
	if err := errors.Join(os.RemoveAll(here), os.MkdirAll(here, 0o700), os.MkdirAll(there, 0o700)); err != nil {
		return err
	}
	if err := l.client.Run(ctx, "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", sshDir+"/key").Err(); err != nil {
		return err
	}
	private, privateErr := os.ReadFile(here + "/key")
	public, publicErr := os.ReadFile(here + "/key.pub")
	const client = `#!/bin/sh
exec /usr/bin/ssh -F none -i %[1]s/key -o UserKnownHostsFile=%[1]s/known_hosts -o BatchMode=yes "$@"
`
	const server = `HostKey %[1]s/key
AuthorizedKeysFile %[1]s/key.pub
AuthenticationMethods publickey
StrictModes no
ForceCommand %[1]s/shoal --host unix://%[1]s/shoal.sock system dial-stdio
`
	return errors.Join(
		privateErr,
		publicErr,
		os.WriteFile(here+"/known_hosts", append([]byte("* "), public...), 0o600),
		os.WriteFile(here+"/ssh", fmt.Appendf(nil, client, sshDir), 0o700),
		os.Symlink(l.shoal.ShoalBinary(), here+"/shoal"),
		os.WriteFile(there+"/key", private, 0o600),
		os.WriteFile(there+"/key.pub", public, 0o600),
		os.WriteFile(there+"/sshd_config", fmt.Appendf(nil, server, sshDir), 0o600),
	)
}
