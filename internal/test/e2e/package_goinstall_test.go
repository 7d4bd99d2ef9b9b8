package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	shoalrelease "github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestPackageGoInstall installs the last commit with the manual's commands. That binary alone must then set up three
// machines, which have neither Go nor a checkout, for the main job.
func TestPackageGoInstall(t *testing.T) {
	if os.Getenv(packagesEnv) == "" {
		t.Skip("installs on new machines: make test-packages")
	}
	binary, commit := goInstall(t)
	shared := t.TempDir()
	bed, nodes := testbed.StartMachines(t, 3, newDebian(t), shared)
	laptop := testbed.NewLaptop(t, bed, binary)
	for _, h := range nodes {
		laptop.Authorize(h, "root")
		testbed.Eventually(t, patience, func() error { return h.EngineDocker("version").Err() })
		testbed.AddImages(t, h)
	}
	testbed.Must(t, laptop.Shoal("node", "add", "root@h1", "root@h2", "root@h3"))
	for _, h := range nodes {
		machine{Host: h}.daemon(t)
	}

	const format = `{{.Client.Version}} {{.Client.GitCommit}}, ` +
		`{{range .Server.Components}}{{if eq .Name "shoal"}}{{.Version}} {{.Details.GitCommit}}{{end}}{{end}}`
	got := strings.TrimSpace(testbed.Must(t, laptop.Shoal("version", "--format", format)))
	if want := shoalrelease.Number + " " + commit; got != want+", "+want {
		t.Errorf("shoal version shows %q, want %q for the client and the daemon", got, want)
	}
	runMainJob(t, bed, nodes, shared)
}

// goInstall runs the manual's commands for a repository without tags, and then deletes all source that they have
// downloaded. It returns the binary and the abbreviated commit.
func goInstall(t *testing.T) (binary, commit string) {
	t.Helper()
	settings := lines(output(t, "go", "env", "GOMOD", "GOMODCACHE", "GOCACHE"))
	root, downloads, buildCache := filepath.Dir(settings[0]), filepath.Join(settings[1], "cache", "download"), settings[2]
	home, bin := t.TempDir(), t.TempDir()
	origin := filepath.Join(home, "shoal.git")
	output(t, "git", "clone", "--quiet", "--bare", "--no-tags", root, origin)
	commit = output(t, "git", "-C", origin, "rev-parse", "HEAD")[:7]

	// A new module cache has no earlier state of the repository. The dependencies come from the usual module cache, and
	// with -trimpath, the build cache has them compiled already.
	run(t, root, "go", "list", "-deps", ".")
	run(t, home, "env", "-i", "PATH="+os.Getenv("PATH"), "HOME="+home, "URL=file://"+origin, "GOBIN="+bin, "GOCACHE="+buildCache,
		"GOPROXY=file://"+downloads, "GOSUMDB=off", "GOFLAGS=-trimpath -modcacherw", "sh", "-euc", goInstallCommands(t))
	if err := os.RemoveAll(home); err != nil {
		t.Fatal(err)
	}
	return filepath.Join(bin, "shoal"), commit
}

// goInstallCommands returns the commands in the manual's section about go install.
func goInstallCommands(t *testing.T) string {
	t.Helper()
	page, err := os.ReadFile("../../../docs/reference/installing.md")
	if err != nil {
		t.Fatal(err)
	}
	_, section, _ := strings.Cut(string(page), "\n## With go install\n")
	section, _, _ = strings.Cut(section, "\n## ")
	commands := strings.Join(regexp.MustCompile(`(?m)^    .+\n`).FindAllString(section, -1), "")
	contains(t, commands, "go install ")
	return commands
}
