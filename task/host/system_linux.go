package host

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

const (
	daemonUnit    = "shoal.service"
	installerUnit = "shoal-upgrade.service"
	// systemdDir exists if the host was booted with systemd.
	systemdDir = "/run/systemd/system"
	// maxOutput limits how much of a program's output an error quotes.
	maxOutput = 400
)

// runner runs a program and returns its output. Tests replace it.
type runner func(ctx context.Context, program string, args ...string) (string, error)

func runProgram(ctx context.Context, program string, args ...string) (string, error) {
	cmd := exec.CommandContext(ctx, program, args...)
	// The packages' scripts read SHOAL_NO_RESTART. The daemon's own environment is not meant for these programs.
	cmd.Env = []string{"PATH=" + os.Getenv("PATH"), "LC_ALL=C", "DEBIAN_FRONTEND=noninteractive", "SHOAL_NO_RESTART=1"}
	cmd.WaitDelay = time.Second
	var stderr bytes.Buffer
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		text := strings.Join(strings.Fields(stderr.String()), " ")
		err = fmt.Errorf("%s %s: %w: %.*s", program, args[0], err, maxOutput, text)
	}
	return strings.TrimSpace(string(out)), err
}

func (run runner) systemctl(ctx context.Context, args ...string) error {
	_, err := run(ctx, "systemctl", args...)
	return err
}

func (run runner) property(ctx context.Context, unit, name string) (string, error) {
	return run(ctx, "systemctl", "show", "--value", "--property", name, unit)
}

// IsShuttingDown reports whether systemd is stopping or rebooting the host. It is false on a host without systemd.
func IsShuttingDown(ctx context.Context) bool {
	if _, err := os.Stat(systemdDir); err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	state, _ := runProgram(ctx, "systemctl", "is-system-running") // The command fails for every state but "running".
	return state == "stopping"
}

// daemonPID returns the ID of the daemon's process, or "" if systemd runs none.
func (run runner) daemonPID(ctx context.Context) string {
	pid, err := run.property(ctx, daemonUnit, "MainPID")
	if err != nil || pid == "0" {
		return ""
	}
	return pid
}

// daemonLog returns the end of the daemon's log, for an error.
func (run runner) daemonLog(ctx context.Context) string {
	lines, _ := run(ctx, "journalctl", "--quiet", "--no-pager", "--output", "cat", "--lines", "5", "_SYSTEMD_UNIT="+daemonUnit)
	if lines == "" {
		return `see "journalctl -u shoal"`
	}
	return "its log ends with:\n" + lines + "\n"
}

var errNoUnit = errors.New("its daemon does not run as the systemd unit " + daemonUnit)

// checkUnit returns errNoUnit unless this process is the host's daemon. A daemon that was started by hand or in a
// container would not come back after a restart, and the host may not be its own.
func checkUnit(ctx context.Context, run runner) error {
	if !exists(systemdDir) || os.Getppid() != 1 {
		return errNoUnit
	}
	pid, err := run.property(ctx, daemonUnit, "MainPID")
	if err == nil && pid != strconv.Itoa(os.Getpid()) {
		return errNoUnit
	}
	return err
}

// bootID identifies the current boot. It includes the start time of process 1, because a system container reboots
// without its kernel.
func bootID() (string, error) {
	kernel, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return "", err
	}
	stat, err := os.ReadFile("/proc/1/stat")
	if err != nil {
		return "", err
	}
	const startTime = 19 // counted from the field after the program's name; see proc_pid_stat(5)
	fields := bytes.Fields(stat[bytes.LastIndexByte(stat, ')')+1:])
	if len(fields) <= startTime {
		return "", fmt.Errorf("/proc/1/stat has no start time: %q", stat)
	}
	return fmt.Sprintf("%s/%s", bytes.TrimSpace(kernel), fields[startTime]), nil
}
