package e2e

import (
	"context"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPackageReadme runs the README's commands in their order, as an ordinary user on a new machine. The three servers
// have neither Docker nor shoal. Then the login must survive the loss of the first server.
func TestPackageReadme(t *testing.T) {
	if os.Getenv(packagesEnv) == "" {
		t.Skip("installs on new machines: make test-packages")
	}
	reader := newReadmeReader(t)
	for _, command := range readmeCommands(t) {
		reader.follow(t, command)
	}
	contains(t, reader.must(t, "shoal node ls"), "h1", "h2", "h3")
	reader.laptop.sh(t, "test ! -e /run/shoal.sock")

	if err := reader.bed.Host(0).LinkDown(); err != nil {
		t.Fatal(err)
	}
	contains(t, reader.must(t, "shoal node ls"), "using ssh://root@h2")
	if out := reader.must(t, "shoal stack history"); strings.Contains(out, "ssh") {
		t.Errorf("the next command has tried the lost server again:\n%s", out)
	}
}

// readmeCommands returns the commands before the list of features, except for those that start testbeds themselves.
func readmeCommands(t *testing.T) (commands []string) {
	page, err := os.ReadFile("../../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	start, _, _ := strings.Cut(string(page), "## Features")
	for _, match := range regexp.MustCompile(`(?m)^    ([^#\n]+)`).FindAllStringSubmatch(start, -1) {
		if command := strings.TrimSpace(match[1]); command != "make demo" && command != "make test" {
			commands = append(commands, command)
		}
	}
	return commands
}

// readmeReader is the user ann on the machine h4.
type readmeReader struct {
	bed     *testbed.Bed
	servers []*testbed.Host
	laptop  machine
	// session has the commands whose effect a shell would keep.
	session string
}

func newReadmeReader(t *testing.T) *readmeReader {
	bare, err := testbed.MakeBareSystem(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	clone := installation(t, testbed.Binary(t))
	output(t, "cp", "-r", examplesDir, clone)
	r := &readmeReader{bed: testbed.Start(t, 4, testbed.WithoutEngines())}
	for i, system := range []testbed.Debian{bare, bare, bare, newDebian(t)} {
		h, err := r.bed.Host(i).StartSystem(t.Context(), r.bed.Host(i).Name, system, clone)
		if err != nil {
			t.Fatal(err)
		}
		r.servers = append(r.servers, h)
	}
	r.laptop = machine{Host: r.servers[3], client: r.bed.Client()}
	r.servers = r.servers[:3]
	r.laptop.sh(t, fmt.Sprintf(`useradd --create-home ann; cd /home/ann; cp -r %q shoal; rm -f shoal/examples/shop/.env
		mkdir .ssh; ssh-keygen -q -t ed25519 -N '' -f .ssh/id_ed25519; echo 'BatchMode yes' >.ssh/config; chown -R ann: .`, clone))
	key := strings.TrimSpace(r.laptop.sh(t, "cat /home/ann/.ssh/id_ed25519.pub"))
	// The binary is built already, so make runs "true" instead of Go.
	r.session = tutorialBucket(t, r.bed).exports() + "export MAKEFLAGS=GO=true DOCKER_HOST=unix:///no-engine.sock; cd shoal; "
	for _, h := range r.servers {
		machine{Host: h}.sh(t, fmt.Sprintf("mkdir -p /root/.ssh; echo %q >/root/.ssh/authorized_keys", key))
		// ssh knows the servers only by their names.
		r.must(t, fmt.Sprintf(`printf 'Host %[1]s\nHostName %[2]s\nHostKeyAlias %[1]s\n' >>~/.ssh/config
			ssh -o StrictHostKeyChecking=accept-new root@%[1]s true`, h.Name, h.IP))
	}
	return r
}

// run uses a new login shell, which has ~/.local/bin in its PATH once that directory exists.
func (r *readmeReader) run(t *testing.T, command string) testbed.Result {
	ctx, cancel := context.WithTimeout(t.Context(), 15*time.Minute) // A command may install Docker on several machines.
	defer cancel()
	return r.laptop.Run(ctx, "/sbin/runuser", "--login", "ann", "--command", r.session+command)
}

func (r *readmeReader) must(t *testing.T, command string) string {
	t.Helper()
	result := r.run(t, command)
	out := testbed.Must(t, result) + result.Stderr
	t.Logf("$ %s\n%s", command, out)
	return out
}

// follow runs a command of the README, with the reader's own domain and bucket.
func (r *readmeReader) follow(t *testing.T, command string) {
	command = strings.NewReplacer("shop.example.com", "readme.test", "s3://bucket/shop", `"$TARGET"`).Replace(command)
	switch {
	case strings.HasPrefix(command, "cd "):
		r.session += command + "; "
	case strings.HasPrefix(command, "shoal node add "):
		r.must(t, command)
		importPublicImages(t, r.servers...)
	case strings.HasPrefix(command, "curl "):
		r.must(t, "shoal http ca >~/ca.pem")
		command += " --cacert ~/ca.pem --connect-to ::" + r.servers[1].IP.String()
		shown(t, func() testbed.Result { return r.run(t, command) }, "Hello! Orders shipped: 0")
	case strings.HasSuffix(command, " logs -f"):
		logs := r.must(t, "timeout 15 "+command+"; test $? = 124")
		if !strings.Contains(logs, "ready to accept connections") || strings.Contains(logs, "does not exist") {
			t.Error("the logs must show the database's start, and no errors of its health check")
		}
	default:
		before := r.sshLogins(t)
		r.must(t, command)
		if logins := r.sshLogins(t) - before; strings.HasPrefix(command, "shoal ") && logins != 1 {
			t.Errorf("%s has opened %d SSH connections", command, logins)
		}
	}
}

func (r *readmeReader) sshLogins(t *testing.T) int {
	return strings.Count(machine{Host: r.servers[0]}.sh(t, "journalctl --sync; journalctl --unit ssh"), "Accepted publickey")
}
