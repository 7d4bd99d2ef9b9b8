package testbed

import (
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"time"
)

//go:embed system.sh
var systemScript string

// systemPackages lists the packages of a typical machine with a Docker engine, plus the packages that `make
// install` and RPM packages need.
const systemPackages = "systemd-sysv,dbus,docker.io,nftables,iproute2,iptables,procps,curl,ca-certificates,make,git,rpm"

// ThisSystem returns a root file system for StartSystem that is a copy of this machine, with its software but
// without its data and services.
func ThisSystem() Debian { return Debian{"/"} }

// MakeSystem installs the machine's release of Debian, with systemd and an engine,
// for StartSystem. The result is cached for the next test.
func MakeSystem(ctx context.Context) (Debian, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return Debian{}, err
	}
	release, err := exec.CommandContext(ctx, "sh", "-c", `. /etc/os-release; printf %s "$VERSION_CODENAME"`).Output()
	if err != nil {
		return Debian{}, fmt.Errorf("read /etc/os-release: %w", err)
	}
	if len(release) == 0 {
		return Debian{}, errors.New("/etc/os-release has no VERSION_CODENAME: use a release of Debian")
	}
	key := sha256.Sum256(append(release, systemPackages...))
	d := Debian{filepath.Join(cache, "shoal-testbed", fmt.Sprintf("system-%x", key[:6]))}
	if _, err := os.Stat(d.dir); err == nil {
		return d, nil
	}
	part := d.dir + ".part"
	if err := errors.Join(os.RemoveAll(part), os.MkdirAll(filepath.Dir(d.dir), 0o755)); err != nil {
		return Debian{}, err
	}
	cmd := exec.CommandContext(ctx, "mmdebstrap", "--mode=root", "--format=directory", "--variant=minbase", "--include="+systemPackages, string(release), part)
	cmd.Env = append(os.Environ(), "DPKG_FORCE=unsafe-io") // otherwise dpkg syncs each file
	if out, err := cmd.CombinedOutput(); err != nil {
		return Debian{}, fmt.Errorf("install Debian: %w\n%s", err, out[max(0, len(out)-2000):])
	}
	return d, os.Rename(part, d.dir)
}

// systemStart is a timeout that is long enough for systemd and an engine to start on a busy machine.
const systemStart = 3 * time.Minute

// StartSystem boots Debian with systemd on the host, from the file system in root, which it does not modify.
// It returns a Host with the same IP address, but with its own file system, processes and services, so
// anything that should run there must be installed there. The shared directories of this machine are also
// visible in the system.
func (h *Host) StartSystem(ctx context.Context, name string, root Debian, shared ...string) (*Host, error) {
	ctx, cancel := context.WithTimeout(ctx, systemStart)
	defer cancel()
	dir := filepath.Join(h.Dir(), name)
	d, err := h.startDaemon(
		name+".log",
		append([]string{"/bin/sh", "-c", systemScript, "system", root.dir, dir, filepath.Join(h.cgroup(), name), name}, shared...)...)
	if err != nil {
		return nil, err
	}
	s := &Host{Name: name, IP: h.IP, bed: h.bed, root: root.dir, shoal: "/usr/bin/shoal"}
	return s, d.await(ctx, func(ctx context.Context) error {
		if s.pid, err = firstChild(d.pid); err != nil {
			return err
		}
		// "degraded" is fine: some of Debian's units cannot work here.
		r := s.Run(ctx, "/bin/systemctl", "is-system-running")
		if state := strings.TrimSpace(r.Stdout); state != "running" && state != "degraded" {
			return fmt.Errorf("systemd is %s%s", state, r.Stderr)
		}
		return nil
	})
}

func firstChild(pid int) (int, error) {
	raw, err := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	if err != nil {
		return 0, err
	}
	children := strings.Fields(string(raw))
	if len(children) == 0 {
		return 0, errors.New("its process 1 has not started")
	}
	return strconv.Atoi(children[0])
}
