package projects

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// mountKind is a way to mount the application's data.
type mountKind string

const (
	namedVolume     mountKind = "volume"
	anonymousVolume mountKind = "anonymous"
	absolutePath    mountKind = "path"
	boundVolume     mountKind = "bound"
	dataDirectory   mountKind = "directory"
	projectFiles    mountKind = "files"
)

var mountKinds = []mountKind{namedVolume, anonymousVolume, absolutePath, boundVolume, dataDirectory, projectFiles}

// project is the state of the operator's Compose file. The numbers are parts of names and variables.
type project struct {
	kind                     mountKind
	service, source, release int
	// hasReader adds a second service that mounts the data read-only.
	hasReader bool
	// isCleanCheckout is true for the folder of a teammate, which has no untracked files.
	isCleanCheckout bool
	// dataSet counts how often the operator has agreed to start without the earlier data.
	dataSet int
}

func (p project) writerKey() string { return fmt.Sprint("app", p.service) }

// write saves the project in its checkout, and returns the path of the Compose file.
func (p project) write(r *play.Run) string {
	dir := r.Dir(fmt.Sprintf("%s-clean-%t", stack, p.isCleanCheckout))
	name := fmt.Sprint(p.kind, p.source)
	hostPath := filepath.Join(engine.LocalPaths, stack, name)
	source, volumes := name+":", ""
	switch p.kind {
	case namedVolume:
		volumes = name + ": {}"
	case anonymousVolume:
		source = ""
	case absolutePath:
		source = hostPath + ":"
	case boundVolume:
		volumes = fmt.Sprintf("%s: {driver_opts: {type: none, o: bind, device: %s}}", name, hostPath)
		for _, h := range r.Hosts() {
			_ = os.MkdirAll(h.Engine.HostPath(hostPath), 0o755) // On a full disk, the task fails to start.
		}
	case dataDirectory, projectFiles:
		source = "./" + source
	}
	if (p.kind == projectFiles || p.kind == dataDirectory) && !p.isCleanCheckout {
		world.Must(os.MkdirAll(filepath.Join(dir, name), 0o755))
		world.Must(os.WriteFile(filepath.Join(dir, name, "settings"), fmt.Append(nil, p.release), 0o644))
	}
	service := func(key, image, labels, mounts string) string {
		return fmt.Sprintf("  %s: {image: %q, restart: always, environment: {RELEASE: %d}, labels: {%s: '%d', %s}, volumes: [%s]}\n",
			key, r.Image(image), p.release, dataSetLabel, p.dataSet, labels, mounts)
	}
	text := "volumes: {" + volumes + "}\nservices:\n" + service(p.writerKey(), "db:1", "", strconv.Quote(source+dataTarget))
	if p.hasReader && p.kind != anonymousVolume {
		// The disposable cache must not keep the reader from following the data.
		mounts := fmt.Sprintf("%q, %q", source+dataTarget+":ro", filepath.Join(engine.LocalPaths, "cache")+":/cache")
		text += service("reader", "web:1", api.NoHomeLabel+": /cache", mounts)
	}
	if p.kind == dataDirectory && !p.isCleanCheckout {
		text += "x-shoal-paths: {./" + name + ": copy}\n"
	}
	file := filepath.Join(dir, "compose.yaml")
	world.Must(os.WriteFile(file, []byte(text), 0o644))
	return file
}
