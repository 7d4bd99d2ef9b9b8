package testbed

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"path/filepath"
)

//go:embed firewalld.sh
var firewalldScript string

// Firewalld is a running firewalld, the firewall of Red Hat's and SUSE's
// systems, on one host.
type Firewalld struct {
	host *Host
	root Debian
}

// shareHost is a script that gives programs in the unpacked Debian file system access to the host's
// processes, devices and sockets. It also gives the host a private copy of the firewalld configuration.
const shareHost = `set -eu
mkdir -p /run/dbus /var/lib/firewalld.etc
cp -a "$1/etc/firewalld/." /var/lib/firewalld.etc
for d in run proc sys dev; do mount --rbind "/$d" "$1/$d"; done
mount --bind /var/lib/firewalld.etc "$1/etc/firewalld"`

func makeFirewalld(ctx context.Context) (Debian, error) {
	return unpack(ctx, firewalldScript, []string{"firewalld", "iptables", "dbus-daemon", "dash"})
}

// StartFirewalld starts Debian's firewalld with the given ports open (such as
// "2377/tcp"), and its D-Bus, in the host's namespaces.
func (h *Host) StartFirewalld(ctx context.Context, ports ...string) (*Firewalld, error) {
	root, err := makeFirewalld(ctx)
	if err != nil {
		return nil, err
	}
	f := &Firewalld{host: h, root: root}
	if err := h.Run(ctx, "/bin/sh", "-c", shareHost, "share", root.dir).Err(); err != nil {
		return nil, fmt.Errorf("prepare firewalld on %s: %w", h.Name, err)
	}
	open := root.Command("firewall-offline-cmd")
	for _, p := range ports {
		open = append(open, "--add-port="+p)
	}
	if err := h.Run(ctx, open...).Err(); err != nil {
		return nil, err
	}
	d, err := h.startDaemon("dbus.log", root.Command("dbus-daemon", "--system", "--nofork", "--nopidfile")...)
	if err != nil {
		return nil, err
	}
	if err := d.await(ctx, func(context.Context) error {
		_, err := os.Stat(filepath.Join(h.Dir(), "run/dbus/system_bus_socket"))
		return err
	}); err != nil {
		return nil, err
	}
	d, err = h.startDaemon("firewalld.log", root.Command("firewalld", "--nofork", "--nopid")...)
	if err != nil {
		return nil, err
	}
	return f, d.await(ctx, func(context.Context) error {
		if out := f.Cmd("--state"); out.Err() != nil {
			return errors.New(out.Stderr)
		}
		return nil
	})
}

// Cmd runs firewall-cmd.
func (f *Firewalld) Cmd(args ...string) Result {
	return f.host.Run(context.Background(), f.root.Command(append([]string{"firewall-cmd"}, args...)...)...)
}
