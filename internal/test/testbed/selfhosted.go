package testbed

import (
	"archive/tar"
	"bytes"
	"context"
	"embed"
	"fmt"
	"io/fs"
	"os/exec"
	"runtime"
	"strings"

	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/empty"
	"github.com/google/go-containerregistry/pkg/v1/mutate"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/static"
	"github.com/google/go-containerregistry/pkg/v1/types"
)

//go:embed selfhosted.sh
var selfHostedScript string

//go:embed python.sh
var pythonScript string

//go:embed selfhosted
var selfHostedFiles embed.FS

// The Python packages have their own small file system, because images that are built on it go into backups.
var (
	selfHostedPackages = []string{
		"wordpress", "wordpress-theme-twentytwentythree", "apache2", "libapache2-mod-php", "php-mysql", "mariadb-server",
		"redmine", "redmine-pgsql", "puma", "postgresql", "rabbitmq-server",
		"curl", "dash", "bash", "busybox-static", "util-linux", "grep", "sed", "coreutils", "tzdata",
	}
	pythonPackages = []string{"python3-django", "python3-celery", "celery", "python3-psycopg2", "gunicorn", "dash", "busybox-static", "tzdata"}
)

// selfHostedImages has the settings of the images with the same names in the public registry.
var selfHostedImages = map[string]v1.Config{
	"wordpress": {
		Entrypoint: []string{"wordpress-entrypoint"}, Cmd: []string{"apache2-foreground"}, StopSignal: "SIGWINCH",
		WorkingDir: "/var/www/html", Volumes: setOf("/var/www/html"), ExposedPorts: setOf("80/tcp"),
	},
	"mariadb": {
		Entrypoint: []string{"mariadb-entrypoint"}, Cmd: []string{"mariadbd"},
		Volumes: setOf("/var/lib/mysql"), ExposedPorts: setOf("3306/tcp"),
	},
	"redmine": {
		Entrypoint: []string{"redmine-entrypoint"}, Cmd: []string{"rails", "server", "-b", "0.0.0.0"},
		Env:        []string{"RAILS_ENV=production", "RAILS_LOG_TO_STDOUT=true", "HOME=/usr/src/redmine"},
		WorkingDir: "/usr/src/redmine", Volumes: setOf("/usr/src/redmine/files"), ExposedPorts: setOf("3000/tcp"),
	},
	"postgres": {
		Entrypoint: []string{"postgres-entrypoint"}, Cmd: []string{"postgres"}, StopSignal: "SIGINT",
		Env:     []string{"PGDATA=/var/lib/postgresql/data"},
		Volumes: setOf("/var/lib/postgresql/data"), ExposedPorts: setOf("5432/tcp"),
	},
	"rabbitmq": {
		Entrypoint: []string{"rabbitmq-entrypoint"}, Cmd: []string{"rabbitmq-server"},
		Env:     []string{"HOME=/var/lib/rabbitmq", "RABBITMQ_LOGS=-"},
		Volumes: setOf("/var/lib/rabbitmq"), ExposedPorts: setOf("4369/tcp", "5672/tcp", "25672/tcp"),
	},
	"python": {Cmd: []string{"python3"}},
}

func setOf(keys ...string) map[string]struct{} {
	set := map[string]struct{}{}
	for _, key := range keys {
		set[key] = struct{}{}
	}
	return set
}

// SelfHosted is a registry for images of WordPress, Redmine, MariaDB, PostgreSQL, RabbitMQ and Python. Fetch leaves out
// their packages. The layers are not compressed, which saves the hosts most of the CPU time of a pull.
type SelfHosted struct {
	// Registry is the prefix of the image names.
	Registry string

	client                       *Host
	servers, entrypoints, python v1.Layer
	// firstWithServers is an image that has the large layer, so that other repositories need no upload.
	firstWithServers name.Reference
}

// StartSelfHosted downloads and unpacks the packages, unless they are cached, and starts the bed's registry.
// The registry has no images until Publish is called.
func (b *Bed) StartSelfHosted(ctx context.Context) (*SelfHosted, error) {
	s := &SelfHosted{client: b.client}
	var err error
	if s.servers, err = debianLayer(ctx, selfHostedScript, selfHostedPackages); err != nil {
		return nil, err
	}
	if s.python, err = debianLayer(ctx, pythonScript, pythonPackages); err != nil {
		return nil, err
	}
	if s.entrypoints, err = entrypointLayer(); err != nil {
		return nil, fmt.Errorf("pack the entrypoints: %w", err)
	}
	if s.Registry, err = b.StartRegistry(ctx); err != nil {
		return nil, err
	}
	return s, nil
}

// Publish pushes an image such as "wordpress:6". Its version is in a variable such as WORDPRESS_VERSION, and is all that
// distinguishes the images of one program. Publish must not be called concurrently.
func (s *SelfHosted) Publish(ctx context.Context, image, version string) error {
	program, _, _ := strings.Cut(image, ":")
	config, ok := selfHostedImages[program]
	if !ok {
		return fmt.Errorf("publish %s: unknown program %q", image, program)
	}
	config.Env = append([]string{
		"PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "LANG=C.UTF-8", strings.ToUpper(program) + "_VERSION=" + version,
	}, config.Env...)
	ref, err := name.ParseReference(s.Registry+"/"+image, name.Insecure)
	if err != nil {
		return err
	}

	layers := []v1.Layer{s.servers, s.entrypoints}
	switch {
	case program == "python":
		layers = []v1.Layer{s.python}
	case s.firstWithServers == nil:
		s.firstWithServers = ref
	default:
		layers[0] = &remote.MountableLayer{Layer: s.servers, Reference: s.firstWithServers}
	}
	file := &v1.ConfigFile{OS: "linux", Architecture: runtime.GOARCH, Config: config, RootFS: v1.RootFS{Type: "layers"}}
	img, err := mutate.ConfigFile(empty.Image, file)
	if err == nil {
		img, err = mutate.AppendLayers(img, layers...)
	}
	if err == nil {
		err = remote.Write(ref, img, remote.WithContext(ctx), remote.WithTransport(s.client.HTTP().Transport))
	}
	if err != nil {
		return fmt.Errorf("publish %s: %w", image, err)
	}
	return nil
}

func debianLayer(ctx context.Context, finish string, packages []string) (v1.Layer, error) {
	debian, err := unpack(ctx, finish, packages)
	if err != nil {
		return nil, err
	}
	archive, err := exec.CommandContext(ctx, "tar", "-C", debian.dir, "--numeric-owner", "-c", ".").Output()
	if err != nil {
		return nil, fmt.Errorf("pack %s: %w", debian.dir, err)
	}
	return static.NewLayer(archive, types.DockerUncompressedLayer), nil
}

// entrypointLayer packs the folder selfhosted. Embedded files have no modes, so all files become executable.
func entrypointLayer() (v1.Layer, error) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	err := fs.WalkDir(selfHostedFiles, "selfhosted", func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := selfHostedFiles.ReadFile(path)
		if err != nil {
			return err
		}
		header := &tar.Header{Name: strings.TrimPrefix(path, "selfhosted/"), Mode: 0o755, Size: int64(len(content))}
		if err := w.WriteHeader(header); err != nil {
			return err
		}
		_, err = w.Write(content)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return static.NewLayer(archive.Bytes(), types.DockerUncompressedLayer), nil
}
