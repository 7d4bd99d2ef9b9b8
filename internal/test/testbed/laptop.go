package testbed

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// Laptop is a user on the testbed's client host who has an SSH key. The user's ssh reads neither the keys nor the
// configuration of the real machine.
type Laptop struct {
	// Home is the user's home directory, in which commands run. Only the client host has it.
	Home string

	t     testing.TB
	host  *Host
	shoal string
}

// NewLaptop creates a user who runs the given shoal binary.
func NewLaptop(t testing.TB, bed *Bed, shoal string) *Laptop {
	t.Helper()
	l := &Laptop{Home: "/var/lib/laptop", t: t, host: bed.Client(), shoal: shoal}
	ssh, err := exec.LookPath("ssh")
	if err != nil {
		t.Fatal(err)
	}
	// ssh finds ~/.ssh through /etc/passwd, not through HOME.
	l.Write("bin/ssh", []byte(fmt.Sprintf("#!/bin/sh\nexec %s -F %s/ssh_config \"$@\"\n", ssh, l.Home)))
	l.Write("ssh_config", []byte(strings.ReplaceAll(laptopSSHConfig, "~", l.Home)))
	Must(t, l.Run("", "ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-f", "key"))
	return l
}

const laptopSSHConfig = `IdentityFile ~/key
IdentitiesOnly yes
IdentityAgent none
UserKnownHostsFile ~/known_hosts
StrictHostKeyChecking accept-new
BatchMode yes
LogLevel ERROR
`

// Write writes an executable file below the home directory.
func (l *Laptop) Write(name string, content []byte) {
	l.t.Helper()
	path := l.host.file(filepath.Join(l.Home, name))
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
		l.t.Fatal(err)
	}
	if err := os.WriteFile(path, content, 0o755); err != nil {
		l.t.Fatal(err)
	}
}

// Authorize lets the laptop's key log in as a user of a machine from StartMachines. It creates a missing user.
func (l *Laptop) Authorize(machine *Host, user string) {
	l.t.Helper()
	if machine.supervisor == 0 {
		l.t.Fatalf("%s shares its users with the real machine", machine.Name)
	}
	const script = `id "$0" || useradd --create-home "$0"
		runuser -u "$0" -- sh -c 'umask 077; mkdir -p ~/.ssh; cat >>~/.ssh/authorized_keys'`
	key := Must(l.t, l.Run("", "cat", "key.pub"))
	Must(l.t, machine.RunInput(l.t.Context(), strings.NewReader(key), "/bin/sh", "-euc", script, user))
}

// Run runs a command with the given standard input.
func (l *Laptop) Run(input string, argv ...string) Result {
	ctx, cancel := context.WithTimeout(l.t.Context(), 15*time.Minute) // A command may install Docker on several machines.
	defer cancel()
	env := []string{
		"env", "--chdir", l.Home, "HOME=" + l.Home, "PWD=" + l.Home, "PATH=" + l.Home + "/bin:" + l.host.path(),
		"DOCKER_HOST=unix://" + l.host.EngineSocket(), // The client host has no engine.
	}
	return l.host.RunInput(ctx, strings.NewReader(input), append(env, argv...)...)
}

// Shoal runs a shoal command.
func (l *Laptop) Shoal(args ...string) Result {
	return l.Run("", append([]string{l.shoal}, args...)...)
}
