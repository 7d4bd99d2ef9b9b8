//go:build unix

package command

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"shoal/cli/login"
	"shoal/cluster/lib/build"
)

// fakeSSH fails for 192.0.2.1. The host 192.0.2.2 belongs to another cluster. Other requests than /info get an empty list.
const fakeSSH = `#!/bin/sh
id=ours
case "$*" in *192.0.2.1*) exit 255 ;; *192.0.2.2*) id=other ;; esac
while read -r method path rest; do
	while read -r header && [ ${#header} -gt 1 ]; do :; done
	case $path in
	/info) body='{"Swarm":{"Cluster":{"ID":"'$id'"}}}' ;;
	*) body='[]' ;;
	esac
	printf 'HTTP/1.1 200 OK\r\nContent-Length: %d\r\n\r\n' ${#body}
	[ "$method" = HEAD ] || printf %s "$body"
done
`

func TestLoginOverSSHUsesAnotherManager(t *testing.T) {
	l := &login.Login{Dir: t.TempDir(), Host: "ssh://root@192.0.2.1/run/shoal.sock"}
	if err := os.WriteFile(filepath.Join(l.Dir, "ssh"), []byte(fakeSSH), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := l.StoreManagers("ours", []string{"192.0.2.1", "192.0.2.2", "192.0.2.3"}); err != nil {
		t.Fatal(err)
	}
	t.Setenv("PATH", l.Dir+string(os.PathListSeparator)+os.Getenv("PATH"))
	for _, stays := range []bool{false, true} {
		errs, err := os.Create(filepath.Join(l.Dir, "stderr")) // ssh writes to it, too, so it cannot be a buffer.
		if err != nil {
			t.Fatal(err)
		}
		cli := New(t.Context(), build.Info{}, nil, errs, errs)
		cli.UseLogin(l)
		if stays {
			cli.StayAtHost()
		}
		_, err = cli.Cluster().ManagerAddresses(t.Context())
		cli.Close()
		said, readErr := os.ReadFile(errs.Name())
		if err := errors.Join(readErr, errs.Close()); err != nil {
			t.Fatal(err)
		}
		if hasSwitched := strings.Contains(string(said), "using ssh://root@192.0.2.3"); (err != nil) != stays || hasSwitched == stays {
			t.Errorf("with StayAtHost %t, got %v and %q", stays, err, said)
		}
	}
}
