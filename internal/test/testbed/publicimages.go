package testbed

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sync/errgroup"
)

// alpineScript fills the directory $0 with a substitute for Alpine Linux. It already has the programs that the
// examples install, so its apk does nothing. It is small, because nodes send built images to each other.
const alpineScript = `cd "$0"
psql=/usr/local/bin/psql
for file in /bin/busybox /etc/passwd /etc/group $psql $(LD_TRACE_LOADED_OBJECTS=1 $psql | grep -o '/[^ ]*'); do
	mkdir -p ".${file%/*}"
	cp -L "$file" ".$file"
done
for program in sh chown gzip head httpd mkdir mktemp mv pidof sha256sum sleep wget; do ln -s busybox "bin/$program"; done
echo '#!/bin/sh' >bin/apk
chmod 755 . bin/apk`

// ImportPublicImages gives the hosts substitutes for the images from Docker Hub that the examples name.
func ImportPublicImages(ctx context.Context, hosts ...*Host) error {
	debian, err := MakeDebian(ctx)
	if err != nil {
		return err
	}
	alpine, err := alpineArchive(ctx, debian)
	if err != nil {
		return fmt.Errorf("make the substitute for Alpine Linux: %w", err)
	}
	imports, ctx := errgroup.WithContext(ctx)
	for _, h := range hosts {
		imports.Go(func() error {
			imported := h.RunInput(ctx, bytes.NewReader(alpine), "docker", "-H", "unix:///run/docker.sock", "import", "-", "alpine:3.22")
			if err := errors.Join(imported.Err(), debian.Import(ctx, h)); err != nil {
				return err
			}
			return h.TagPublicImages(ctx)
		})
	}
	return imports.Wait()
}

func alpineArchive(ctx context.Context, debian Debian) (archive []byte, err error) {
	dir, err := os.MkdirTemp("", "alpine")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	fill := debian.CommandWith(dir, "sh", "-euc", alpineScript, dir)
	if output, err := exec.CommandContext(ctx, fill[0], fill[1:]...).CombinedOutput(); err != nil {
		return nil, fmt.Errorf("%w: %s", err, output)
	}
	return exec.CommandContext(ctx, "tar", "-C", dir, "-cf", "-", ".").Output()
}

// TagPublicImages gives the images of Debian the names that they have on Docker Hub.
func (h *Host) TagPublicImages(ctx context.Context) error {
	engine, err := h.Engine()
	if err != nil {
		return err
	}
	return errors.Join(engine.ImageTag(ctx, Nginx, "nginx:1.28"), engine.ImageTag(ctx, Postgres, "postgres:17"), engine.Close())
}
