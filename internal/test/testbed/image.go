package testbed

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"time"

	"github.com/docker/docker/api/types/image"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"
)

// Web is the name of the test image, without a tag. Nothing listens at the registry address in this name, so
// a pull fails immediately instead of timing out, both inside and outside a testbed.
const Web = "127.0.0.1:9/web"

// Three versions of the test image, which differ only in the version that they
// report.
const (
	WebV1 = Web + ":v1"
	WebV2 = Web + ":v2"
	WebV3 = Web + ":v3"
)

// busybox provides the image's shell, wget, nc and so on, if it is installed.
const busybox = "/usr/bin/busybox"

// Image is the root file system of the test image.
type Image struct {
	tar   []byte
	built time.Time
}

// BuildImage compiles the web server and packs it. source is a directory in the
// module. Only the Go toolchain is needed.
func BuildImage(ctx context.Context, source string) (Image, error) {
	temp, err := os.MkdirTemp("", "shoal-webapp-")
	if err != nil {
		return Image{}, err
	}
	defer os.RemoveAll(temp)
	binary := filepath.Join(temp, "webapp")
	if err := goBuild(ctx, source, binary, "github.com/shoal-cluster/shoal/internal/test/testbed/cmd/webapp"); err != nil {
		return Image{}, err
	}
	server, err := os.ReadFile(binary)
	if err != nil {
		return Image{}, err
	}
	box, err := os.ReadFile(busybox)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return Image{}, err
	}
	raw, err := pack(ctx, server, box)
	if err != nil {
		return Image{}, fmt.Errorf("pack the test image: %w", err)
	}
	return Image{tar: raw, built: time.Now().UTC()}, nil
}

// goBuild compiles a static binary, regardless of the caller's CGO_ENABLED.
func goBuild(ctx context.Context, source, out, pkg string) error {
	cmd := exec.CommandContext(ctx, "go", "build", "-buildvcs=false", "-trimpath", "-ldflags=-s -w", "-o", out, pkg)
	cmd.Dir = source
	cmd.Env = append(os.Environ(), "CGO_ENABLED=0")
	if output, err := cmd.CombinedOutput(); err != nil {
		return fmt.Errorf("build %s: %w\n%s", pkg, err, output)
	}
	return nil
}

// pack creates the root file system of the test image as a tar archive. It contains the web server, and
// busybox with a link for each busybox command.
func pack(ctx context.Context, server, box []byte) ([]byte, error) {
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for _, d := range []string{"bin/", "etc/", "tmp/"} {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeDir, Name: d, Mode: 0o755}); err != nil {
			return nil, err
		}
	}
	files := map[string][]byte{
		"bin/webapp": server,
		"etc/passwd": []byte("root:x:0:0:root:/:/bin/sh\nnobody:x:65534:65534:nobody:/:/bin/sh\n"),
		"etc/group":  []byte("root:x:0:\nnogroup:x:65534:\n"),
	}
	if box != nil {
		files["bin/busybox"] = box
	}
	for name, content := range files {
		h := &tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o755, Size: int64(len(content))}
		if err := w.WriteHeader(h); err != nil {
			return nil, err
		}
		if _, err := w.Write(content); err != nil {
			return nil, err
		}
	}
	if box != nil {
		names, err := exec.CommandContext(ctx, busybox, "--list").Output()
		if err != nil {
			return nil, fmt.Errorf("list busybox commands: %w", err)
		}
		for _, name := range strings.Fields(string(names)) {
			if name == "busybox" {
				continue
			}
			h := &tar.Header{Typeflag: tar.TypeSymlink, Name: "bin/" + name, Linkname: "busybox", Mode: 0o777}
			if err := w.WriteHeader(h); err != nil {
				return nil, err
			}
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// Import creates an image with the given name. version is what its server
// reports; changes are further Dockerfile instructions.
//
// The server is the image's command, not its entrypoint, so that a service can
// run any other command, even one that does not exist.
func (i Image) Import(ctx context.Context, engine *client.Client, name, version string, changes ...string) error {
	changes = append([]string{
		"ENV PATH=/bin",
		"ENV VERSION=" + version,
		`CMD ["webapp"]`,
		"EXPOSE 80/tcp 80/udp",
		"LABEL shoal.testbed=webapp",
	}, changes...)
	source := image.ImportSource{Source: bytes.NewReader(i.tar), SourceName: "-"}
	body, err := engine.ImageImport(ctx, source, name, image.ImportOptions{Changes: changes})
	if err != nil {
		return fmt.Errorf("import %s: %w", name, err)
	}
	defer body.Close()
	if err := drain(body); err != nil {
		return fmt.Errorf("import %s: %w", name, err)
	}
	return nil
}

// drain reads the engine's stream of progress messages to the end, and returns any error in it. The engine
// reports failures in this stream even after a successful HTTP status.
func drain(body io.Reader) error {
	for dec := json.NewDecoder(body); ; {
		var msg struct {
			Error string `json:"error"`
		}
		if err := dec.Decode(&msg); errors.Is(err, io.EOF) {
			return nil
		} else if err != nil {
			return err
		}
		if msg.Error != "" {
			return errors.New(msg.Error)
		}
	}
}

// ImportWeb adds the three versions of the test image to the host's engine. The images have the same IDs on
// all hosts, as they would after a pull. If the IDs differed, the nodes would copy the images from each
// other.
func (h *Host) ImportWeb(ctx context.Context, img Image) error {
	engine, err := h.Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	archive, err := img.archive(WebV1, WebV2, WebV3)
	if err != nil {
		return err
	}
	resp, err := engine.ImageLoad(ctx, bytes.NewReader(archive), client.ImageLoadWithQuiet(true))
	if err != nil {
		return fmt.Errorf("host %s: load the test image: %w", h.Name, err)
	}
	defer resp.Body.Close()
	if err := drain(resp.Body); err != nil {
		return fmt.Errorf("host %s: load the test image: %w", h.Name, err)
	}
	return nil
}

// archive returns an archive for `docker load` with one test image per name. The images differ only in the
// version that their web server reports.
func (i Image) archive(names ...string) ([]byte, error) {
	layer := fmt.Sprintf("%x", sha256.Sum256(i.tar))
	files := map[string][]byte{layer + ".tar": i.tar}
	var index []any
	for _, name := range names {
		config, err := json.Marshal(map[string]any{
			"architecture": runtime.GOARCH, "os": "linux", "created": i.built,
			"config": map[string]any{
				"Env": []string{"PATH=/bin", "VERSION=" + name[strings.LastIndexByte(name, ':')+1:]}, "Cmd": []string{"webapp"},
				"ExposedPorts": map[string]any{"80/tcp": struct{}{}, "80/udp": struct{}{}}, "Labels": map[string]string{"shoal.testbed": "webapp"},
			},
			"rootfs":  map[string]any{"type": "layers", "diff_ids": []string{"sha256:" + layer}},
			"history": []any{map[string]any{"created": i.built, "comment": "the testbed's web server"}},
		})
		if err != nil {
			return nil, err
		}
		file := fmt.Sprintf("%x.json", sha256.Sum256(config))
		files[file] = config
		index = append(index, map[string]any{"Config": file, "RepoTags": []string{name}, "Layers": []string{layer + ".tar"}})
	}
	manifest, err := json.Marshal(index)
	if err != nil {
		return nil, err
	}
	files["manifest.json"] = manifest
	var out bytes.Buffer
	w := tar.NewWriter(&out)
	for name, content := range files {
		if err := w.WriteHeader(&tar.Header{Typeflag: tar.TypeReg, Name: name, Mode: 0o644, Size: int64(len(content))}); err != nil {
			return nil, err
		}
		if _, err := w.Write(content); err != nil {
			return nil, err
		}
	}
	if err := w.Close(); err != nil {
		return nil, err
	}
	return out.Bytes(), nil
}

// ImportWeb builds the test image and adds it to every host's engine.
func (b *Bed) ImportWeb(ctx context.Context, source string) error {
	img, err := BuildImage(ctx, source)
	if err != nil {
		return err
	}
	return b.importWeb(ctx, img)
}

func (b *Bed) importWeb(ctx context.Context, img Image) error {
	group, ctx := errgroup.WithContext(ctx)
	for _, h := range b.hosts {
		group.Go(func() error { return h.ImportWeb(ctx, img) })
	}
	return group.Wait()
}
