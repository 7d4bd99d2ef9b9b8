//go:build unix

package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cli/login"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
)

// fakeSSH is a host that does not share connections, and logs its name. The host "lost" fails, "foreign" belongs to
// another cluster, and "retired" to none. Every request gets the host's name.
const fakeSSH = `#!/bin/sh
id=ours
while [ "$1" != -- ]; do shift; done
echo "$2" >>"$0.log"
case $2 in lost) exit 255 ;; foreign) id=other ;; retired) id= ;; esac
while read -r method path rest; do
	while read -r header && [ ${#header} -gt 1 ]; do :; done
	body='["'$2'"]'
	printf 'HTTP/1.1 200 OK\r\nShoal-Manager-Of: %s\r\nContent-Length: %d\r\n\r\n' "$id" ${#body}
	[ "$method" = HEAD ] || printf %s "$body"
done
`

// newSSHLogin returns a login for the first of the hosts.
func newSSHLogin(t *testing.T, hosts ...string) *login.Login {
	l := &login.Login{Dir: t.TempDir(), Host: "ssh://" + hosts[0]}
	managers := login.Managers{ClusterID: "ours"}
	for _, host := range hosts {
		managers = managers.WithDestinations(login.Destination{URL: "ssh://" + host, NodeID: host, IsManager: true})
	}
	if err := errors.Join(os.WriteFile(filepath.Join(l.Dir, "ssh"), []byte(fakeSSH), 0o700), l.StoreManagers(managers)); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", l.Dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	return l
}

// answeringHost sends a request, and returns the host that has answered, or "", and the messages for the user.
func answeringHost(t *testing.T, l *login.Login, options ...func(*CLI)) (host, messages string) {
	errs, err := os.Create(filepath.Join(l.Dir, "stderr")) // ssh writes to it, too, so it cannot be a buffer.
	if err != nil {
		t.Fatal(err)
	}
	cli := New(t.Context(), build.Info{}, nil, errs, errs)
	cli.UseLogin(l)
	for _, option := range options {
		option(cli)
	}
	names, failure := cli.Cluster().ManagerAddresses(t.Context())
	failure = cli.ReportExaminedHost(failure)
	cli.Close()
	said, err := os.ReadFile(errs.Name())
	if err := errors.Join(err, errs.Close()); err != nil {
		t.Fatal(err)
	}
	if failure != nil {
		return "", failure.Error()
	}
	return names[0], string(said)
}

func TestLoginOverSSHUsesAnotherManager(t *testing.T) {
	l := newSSHLogin(t, "retired", "lost", "foreign", "healthy")
	if host, said := answeringHost(t, l); host != "healthy" || !strings.Contains(said, "using ssh://healthy") {
		t.Errorf("the first command reached %q, and printed %q", host, said)
	}
	for _, option := range []func(*CLI){(*CLI).StayAtHost, (*CLI).PreferHost} {
		if host, said := answeringHost(t, l, option); host != "retired" {
			t.Errorf("a command for one daemon reached %q, and printed %q", host, said)
		}
	}
	if host, said := answeringHost(t, l); host != "healthy" || said != "" {
		t.Errorf("a later command reached %q, and printed %q", host, said)
	}
	log, err := os.ReadFile(filepath.Join(l.Dir, "ssh.log"))
	want := []string{"retired", "lost", "foreign", "healthy", "retired", "retired", "healthy"}
	if diff := cmp.Diff(want, strings.Fields(string(log))); err != nil || diff != "" {
		t.Errorf("%v; SSH connections (-want +got):\n%s", err, diff)
	}
	if host, _ := answeringHost(t, newSSHLogin(t, "lost", "healthy"), (*CLI).StayAtHost); host != "" {
		t.Errorf("a command for a lost daemon reached %q", host)
	}
}

func TestLoginOverSSHMeetsAnotherCluster(t *testing.T) {
	l := newSSHLogin(t, "foreign", "lost")
	if host, said := answeringHost(t, l); host != "foreign" {
		t.Errorf("a cluster that was rebuilt on the login's server is not used: %s", said)
	}
	if err := l.RememberHost("ssh://lost"); err != nil {
		t.Fatal(err)
	}
	if host, said := answeringHost(t, l); host != "" || !strings.Contains(said, "shoal login") {
		t.Errorf("after its server has retired, the login reached %q, and printed %q", host, said)
	}
}

func TestCheckStaysAtARetiredServer(t *testing.T) {
	l := newSSHLogin(t, "retired", "healthy")
	if err := l.StoreManagers(l.Managers().WithDestinations(login.Destination{URL: l.Host, NodeID: "retired"})); err != nil {
		t.Fatal(err)
	}
	if host, said := answeringHost(t, l, (*CLI).ExamineHost); host != "retired" || !strings.Contains(said, "ssh://healthy") {
		t.Errorf("the command reached %q, and printed %q", host, said)
	}
}

func TestSSHFailuresExpireTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pool := New(t.Context(), build.Info{}, nil, nil, nil).ssh
		pool.recordFailure("first", sshError("refused"))
		time.Sleep(connectTimeout)
		pool.recordFailure("second", sshError("timed out"))
		if pool.recentFailure("first") == nil {
			t.Error("the first host is tried again at once")
		}
		time.Sleep(2 * sshRetryDelay)
		if err := pool.recentFailure("first"); err != nil {
			t.Errorf("a command that waits does not try again: %v", err)
		}
	})
}

func TestCommandStaysAtAServerThatHasJoinedAgain(t *testing.T) {
	l := newSSHLogin(t, "healthy")
	managers := l.Managers().WithDestinations(login.Destination{URL: l.Host, NodeID: "former", Addr: "192.0.2.1"})
	managers.Addrs = []string{"192.0.2.1"}
	if err := l.StoreManagers(managers); err != nil {
		t.Fatal(err)
	}
	if host, said := answeringHost(t, l, (*CLI).ExamineHost); host != "healthy" || said != "" {
		t.Errorf("the command reached %q, and printed %q", host, said)
	}
}
