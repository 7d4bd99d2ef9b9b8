package testbed

import (
	"context"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"
)

// Project is a folder on one host that no other host can see, like a folder on a developer's laptop. A directory from
// t.TempDir cannot show whether files reach the nodes, because all hosts share the machine's temporary directory.
type Project struct {
	// Dir is the folder's path on its host.
	Dir string

	t       testing.TB
	on      *Host
	manager *Host
}

// NewProject creates an empty folder on the bed's client host. Commands in the folder use the given manager.
// The last element of name is the folder's name, from which shoal up derives the project name.
func NewProject(t testing.TB, manager *Host, name string) *Project {
	t.Helper()
	p := &Project{Dir: path.Join("/var/lib/projects", name), t: t, on: manager.bed.Client(), manager: manager}
	if err := os.MkdirAll(p.Path("."), 0o755); err != nil {
		t.Fatal(err)
	}
	return p
}

// ConnectedTo returns the same folder, with commands that use another manager.
func (p *Project) ConnectedTo(manager *Host) *Project {
	connected := *p
	connected.manager = manager
	return &connected
}

// Path returns the path at which the test's own process finds a file of the project.
func (p *Project) Path(name string) string {
	return p.on.file(strings.TrimPrefix(path.Join(p.Dir, name), "/"))
}

// Write writes a file with mode 0644, and creates its parent directories.
func (p *Project) Write(name, content string) {
	p.t.Helper()
	p.WriteMode(name, content, 0o644)
}

// WriteMode is like Write, but sets the file's mode.
func (p *Project) WriteMode(name, content string, mode fs.FileMode) {
	p.t.Helper()
	file := p.Path(name)
	if err := os.MkdirAll(filepath.Dir(file), 0o755); err != nil {
		p.t.Fatal(err)
	}
	if err := os.WriteFile(file, []byte(content), mode); err != nil {
		p.t.Fatal(err)
	}
	if err := os.Chmod(file, mode); err != nil {
		p.t.Fatal(err)
	}
}

// Shoal runs a shoal command in the folder.
func (p *Project) Shoal(args ...string) Result {
	return p.run(append([]string{p.manager.ShoalBinary()}, args...)...)
}

// Shell runs a shell script in the folder. In the script, shoal is the manager's binary.
func (p *Project) Shell(script string) Result {
	return p.run("sh", "-c", `shoal() { "$0" "$@"; }; `+script, p.manager.ShoalBinary())
}

func (p *Project) run(args ...string) Result {
	ctx, cancel := context.WithTimeout(context.Background(), commandTime)
	defer cancel()
	socket := "unix://" + p.manager.Socket()
	argv := []string{"env", "--chdir", p.Dir, "PWD=" + p.Dir, "DOCKER_HOST=" + socket, "SHOAL_HOST=" + socket}
	return p.on.Run(ctx, append(argv, args...)...)
}
