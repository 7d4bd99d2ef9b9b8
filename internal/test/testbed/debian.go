package testbed

import (
	"bytes"
	"context"
	"crypto/sha256"
	_ "embed"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
)

//go:embed debian.sh
var debianScript string

//go:embed servers.sh
var serversScript string

// debianPackages lists the Debian packages of nginx, Redis, PostgreSQL and clients for these servers. Tests
// use the versions that Debian ships.
var debianPackages = []string{
	"nginx", "redis-server", "redis-tools", "postgresql", "sqlite3", "wrk", "curl", // servers under test, and clients
	"dash", "busybox-static", "util-linux", // a shell, small tools, and setpriv
}

// Debian is a directory with a root file system of unpacked Debian packages, with which tests run real software.
type Debian struct{ dir string }

// Fetch downloads all Debian packages that tests use, so that no test has to wait for a download.
func Fetch(ctx context.Context) error {
	// Download sequentially, because two processes cannot update apt's package lists at the same time.
	all := []func(context.Context) (Debian, error){MakeBIND, makeFirewalld, MakeClients, MakeDebian}
	if !HasSSHD() {
		all = slices.Insert(all, 0, MakeSSH) // Download the SSH server first, because the tests that need it run first.
	}
	for _, get := range all {
		if _, err := get(ctx); err != nil {
			return err
		}
	}
	return nil
}

// MakeDebian downloads and unpacks Debian's packages, which takes a while the
// first time. The result is cached for the next test.
func MakeDebian(ctx context.Context) (Debian, error) {
	return unpack(ctx, serversScript, debianPackages)
}

func unpack(ctx context.Context, finish string, packages []string, env ...string) (Debian, error) {
	if _, err := exec.LookPath("apt-get"); err != nil {
		return Debian{}, errors.New("real software comes from Debian's packages, and this machine has no apt-get")
	}
	cache, err := os.UserCacheDir()
	if err != nil {
		return Debian{}, err
	}
	release, err := os.ReadFile("/etc/os-release")
	if err != nil {
		return Debian{}, err
	}
	key := sha256.Sum256(fmt.Append(release, debianScript, finish, packages))
	d := Debian{filepath.Join(cache, "shoal-testbed", fmt.Sprintf("debian-%x", key[:6]))}
	if err := os.MkdirAll(filepath.Dir(d.dir), 0o755); err != nil {
		return Debian{}, err
	}
	cmd := exec.CommandContext(ctx, "/bin/sh", append([]string{"-c", debianScript, "debian", d.dir, finish}, packages...)...)
	cmd.Env = slices.Concat(os.Environ(), env, []string{"DEBIAN_FRONTEND=noninteractive", "LC_ALL=C"})
	if out, err := cmd.CombinedOutput(); err != nil {
		return Debian{}, fmt.Errorf("unpack %s: %w\n%s", strings.Join(packages, " "), err, out)
	}
	return d, nil
}

// These are the names of the images that Import creates. As for the test image, nothing listens at the
// registry address in these names.
const (
	debianBase = "127.0.0.1:9/debian"
	Nginx      = "127.0.0.1:9/nginx"
	Redis      = "127.0.0.1:9/redis"
	Postgres   = "127.0.0.1:9/postgres"
)

// servers holds the default commands and settings of the server images. They match the images with the same
// names in the public registry.
var servers = map[string][]string{
	Nginx: {`CMD ["nginx","-g","daemon off;"]`, "EXPOSE 80/tcp"},
	Redis: {`CMD ["redis-server","--protected-mode","no"]`, "EXPOSE 6379/tcp", "WORKDIR /data", "VOLUME /data"},
	Postgres: {
		`ENTRYPOINT ["postgres-entrypoint"]`, `CMD ["postgres"]`, "EXPOSE 5432/tcp",
		"ENV PGDATA=/var/lib/postgresql/data", "VOLUME /var/lib/postgresql/data",
	},
}

// Import adds the nginx, Redis and PostgreSQL images to a host's Docker engine.
func (d Debian) Import(ctx context.Context, h *Host) error {
	return d.importImages(ctx, h, debianBase, servers)
}

// importImages imports the file system under the name base, and derives images with other settings from it.
func (d Debian) importImages(ctx context.Context, h *Host, base string, images map[string][]string) error {
	engine, err := h.Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	if err := d.importBase(ctx, engine, base); err != nil {
		return fmt.Errorf("import %s on %s: %w", base, h.Name, err)
	}
	// Committing a container with other settings is cheaper than importing the
	// same files again.
	made, err := engine.ContainerCreate(ctx, &container.Config{Image: base, Cmd: []string{"true"}}, nil, nil, nil, "")
	if err != nil {
		return fmt.Errorf("derive images on %s: %w", h.Name, err)
	}
	for name, changes := range images {
		if _, err := engine.ContainerCommit(ctx, made.ID, container.CommitOptions{Reference: name, Changes: changes}); err != nil {
			return fmt.Errorf("derive %s on %s: %w", name, h.Name, err)
		}
	}
	return engine.ContainerRemove(ctx, made.ID, container.RemoveOptions{})
}

func (d Debian) importBase(ctx context.Context, engine *client.Client, name string) error {
	tar := exec.CommandContext(ctx, "tar", "-C", d.dir, "-c", ".")
	var told bytes.Buffer
	tar.Stderr = &told
	files, err := tar.StdoutPipe()
	if err != nil {
		return err
	}
	if err := tar.Start(); err != nil {
		return err
	}
	source := image.ImportSource{Source: files, SourceName: "-"}
	changes := []string{"ENV PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"}
	body, err := engine.ImageImport(ctx, source, name, image.ImportOptions{Changes: changes})
	if err == nil {
		defer body.Close()
		err = drain(body)
	}
	_ = files.Close() // lets tar end if the engine stopped reading
	if err = errors.Join(err, tar.Wait()); err != nil {
		return fmt.Errorf("%w\n%s", err, &told)
	}
	return nil
}

// Command returns a command line that runs a program from the unpacked Debian packages on any testbed host.
func (d Debian) Command(argv ...string) []string {
	return append([]string{"chroot", d.dir}, argv...)
}

// CommandWith is like Command, but the program can also access a directory of its host under the same
// absolute path. The bind mount is private to the program and disappears when the program exits. The mount
// covers the top-level directory of the path, such as /tmp, so that the cached Debian file system does not
// gain a new directory for each test.
func (d Debian) CommandWith(dir string, argv ...string) []string {
	const script = `mkdir -p "$0$1"; mount --rbind "$1" "$0$1"; shift; PATH=$PATH:/usr/sbin exec chroot "$0" "$@"`
	top, _, _ := strings.Cut(strings.TrimPrefix(dir, "/"), "/")
	return append([]string{"unshare", "--mount", "/bin/sh", "-euc", script, d.dir, "/" + top}, argv...)
}
