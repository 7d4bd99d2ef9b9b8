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
	"slices"
	"strconv"
	"strings"
	"time"
)

//go:embed system.sh
var systemScript string

//go:embed reboot.sh
var rebootScript string

//go:embed baresystem.sh
var bareSystemScript string

// barePackages lists the packages of a newly rented server.
const barePackages = "systemd-sysv,dbus,openssh-server,sudo"

// systemPackages lists the packages of a typical machine with a Docker engine, plus the packages that `make
// install` and RPM packages need.
const systemPackages = barePackages + ",docker.io,nftables,iproute2,iptables,procps,curl,ca-certificates,make,git,rpm"

// ThisSystem returns a root file system for StartSystem that is a copy of this machine, with its software but
// without its data and services.
func ThisSystem() Debian { return Debian{"/"} }

// MakeSystem installs the machine's release of Debian, with systemd and an engine,
// for StartSystem. The result is cached for the next test.
func MakeSystem(ctx context.Context) (Debian, error) { return makeSystem(ctx, systemPackages) }

// MakeBareSystem is like MakeSystem, but installs only systemd, sshd and sudo. In the booted system,
// apt can install Docker.
func MakeBareSystem(ctx context.Context) (Debian, error) {
	return makeSystem(ctx, barePackages, "docker.io", "ca-certificates", "apparmor")
}

func makeSystem(ctx context.Context, packages string, installable ...string) (Debian, error) {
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
	key := sha256.Sum256([]byte(string(release) + packages + strings.Join(installable, ",")))
	d := Debian{filepath.Join(cache, "shoal-testbed", fmt.Sprintf("system-%x", key[:6]))}
	if _, err := os.Stat(d.dir); err == nil {
		return d, nil
	}
	part := d.dir + ".part"
	if err := errors.Join(os.RemoveAll(part), os.MkdirAll(filepath.Dir(d.dir), 0o755)); err != nil {
		return Debian{}, err
	}
	cmd := exec.CommandContext(ctx, "mmdebstrap", "--mode=root", "--format=directory", "--variant=minbase",
		"--include="+packages, string(release), part)
	cmd.Env = append(os.Environ(), "DPKG_FORCE=unsafe-io") // otherwise dpkg syncs each file
	if out, err := cmd.CombinedOutput(); err != nil {
		return Debian{}, fmt.Errorf("install Debian: %w\n%s", err, out[max(0, len(out)-2000):])
	}
	if len(installable) > 0 {
		cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", bareSystemScript, "bare", part}, installable...)...)
		if out, err := cmd.CombinedOutput(); err != nil {
			return Debian{}, fmt.Errorf("download %s: %w\n%s", strings.Join(installable, ", "), err, out)
		}
	}
	return d, os.Rename(part, d.dir)
}

// systemStart is a timeout that is long enough for systemd and an engine to start on a busy machine.
const systemStart = 3 * time.Minute

// StartSystem boots Debian with systemd on the host, from the file system in root, which it does not modify.
// It returns a Host with the same IP address, but with its own file system, processes and services, so
// anything that should run there must be installed there. The shared directories of this machine are also
// visible in the system.
//
// "systemctl reboot" in the system boots it again. The Host stays valid, but its commands fail while the
// system is down, and paths such as Socket change with each boot.
func (h *Host) StartSystem(ctx context.Context, name string, root Debian, shared ...string) (*Host, error) {
	ctx, cancel := context.WithTimeout(ctx, systemStart)
	defer cancel()
	dir, group := filepath.Join(h.Dir(), name), filepath.Join(h.cgroup(), name)
	argv := []string{"/bin/sh", "-c", rebootScript, "reboot", systemScript, root.dir, dir, group, name}
	d, err := h.startDaemon(name+".log", append(argv, shared...)...)
	if err != nil {
		return nil, err
	}
	s := &Host{Name: name, IP: h.IP, bed: h.bed, pid: h.pid, supervisor: d.pid, root: root.dir, shoal: "/usr/bin/shoal"}
	return s, d.await(ctx, s.Booted)
}

// Booted returns nil if the host's systemd has finished booting.
func (h *Host) Booted(ctx context.Context) error {
	// "degraded" is fine: some of Debian's units cannot work here.
	r := h.Run(ctx, "/bin/systemctl", "is-system-running")
	if state := strings.TrimSpace(r.Stdout); state != "running" && state != "degraded" {
		return fmt.Errorf("systemd has not booted: %w", r.Err())
	}
	return nil
}

// BootID returns a value that changes with each boot of a host with systemd. It fails while the host is down.
func (h *Host) BootID() (string, error) {
	id, err := os.ReadFile(h.file("proc/sys/kernel/random/boot_id"))
	return strings.TrimSpace(string(id)), err
}

// initPID returns the PID of the host's current init process, or 0 if the host is down.
func (h *Host) initPID() int {
	if h.supervisor == 0 {
		return h.pid
	}
	if !slices.Contains(cmdline(h.supervisor), rebootScript) {
		return 0
	}
	pid := firstChild(firstChild(h.supervisor)) // unshare is between the two
	// Until the process has become systemd, it may still see the files of the real machine.
	if name, _ := os.ReadFile(fmt.Sprintf("/proc/%d/comm", pid)); string(name) != "systemd\n" {
		return 0
	}
	return pid
}

// firstChild returns the PID of a child of the process, or 0 if it has none.
func firstChild(pid int) int {
	children, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%[1]d/children", pid))
	first, _, _ := strings.Cut(string(children), " ")
	child, _ := strconv.Atoi(first)
	return child
}
