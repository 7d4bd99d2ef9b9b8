package engine

import (
	"io"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/system"
)

const (
	dockerVersion = "28.5.2"
	apiVersion    = "1.51"
	minAPIVersion = "1.24"
	kernelVersion = "6.12.0"
)

// Every simulated host has these resources.
const (
	HostCPUs   = 4
	HostMemory = 8 << 30
)

func logDrivers() []string {
	return []string{"awslogs", "fluentd", "gcplogs", "gelf", "journald", "json-file", "local", "splunk", "syslog"}
}

func servePing(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Builder-Version", "1") // Only the classic builder is simulated.
	w.Header().Set("Swarm", "inactive")
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	_, _ = io.WriteString(w, "OK") // An error means that the client has left.
}

func (e *Engine) version(*call) (any, error) {
	return types.Version{
		Components:    []types.ComponentVersion{{Name: "Engine", Version: dockerVersion}},
		Version:       dockerVersion,
		APIVersion:    apiVersion,
		MinAPIVersion: minAPIVersion,
		Os:            "linux",
		Arch:          runtime.GOARCH,
		KernelVersion: kernelVersion,
	}, nil
}

func (e *Engine) info(r *call) (any, error) {
	if err := e.work(r.Context(), 0.4); err != nil {
		return nil, err
	}
	info := system.Info{
		ID:              e.cfg.Hostname,
		Name:            e.cfg.Hostname,
		ServerVersion:   dockerVersion,
		KernelVersion:   kernelVersion,
		OperatingSystem: "Simulated Linux",
		OSType:          "linux",
		Architecture:    kernelArchitecture(),
		NCPU:            HostCPUs,
		MemTotal:        HostMemory,
		Driver:          "vfs",
		DockerRootDir:   e.cfg.Root,
		LoggingDriver:   "json-file",
		CgroupDriver:    "cgroupfs",
		CgroupVersion:   "2",
		DefaultRuntime:  "runc",
		Runtimes:        map[string]system.RuntimeWithStatus{"runc": {}, "io.containerd.runc.v2": {}},
		SecurityOptions: []string{"name=seccomp,profile=builtin"},
		IPv4Forwarding:  true,
		MemoryLimit:     true,
		SwapLimit:       true,
		SystemTime:      time.Now().Format(time.RFC3339Nano),
		Swarm:           swarm.Info{LocalNodeState: swarm.LocalNodeStateInactive},
		Plugins: system.PluginsInfo{
			Volume:  []string{"local"},
			Network: []string{"bridge", "host", "ipvlan", "macvlan", "null", "overlay"},
			Log:     logDrivers(),
		},
		Containers: len(e.containers),
		Images:     len(e.images.list()),
	}
	for _, c := range e.containers {
		switch c.status() {
		case container.StateRunning:
			info.ContainersRunning++
		case container.StatePaused:
			info.ContainersPaused++
		default:
			info.ContainersStopped++
		}
	}
	return info, nil
}

func kernelArchitecture() string {
	switch runtime.GOARCH {
	case "amd64":
		return "x86_64"
	case "arm64":
		return "aarch64"
	}
	return runtime.GOARCH
}

func (e *Engine) diskUsage(r *call) (any, error) {
	if err := e.work(r.Context(), 2); err != nil {
		return nil, err
	}
	kinds := r.URL.Query()["type"]
	wants := func(kind types.DiskUsageObject) bool { return len(kinds) == 0 || slices.Contains(kinds, string(kind)) }
	var usage types.DiskUsage
	if wants(types.ImageObject) {
		for _, img := range e.images.list() {
			summary := img.summary()
			summary.SharedSize = 0
			summary.Containers = 0
			for _, c := range e.containers {
				if c.imageID == img.ID {
					summary.Containers++
				}
			}
			usage.Images = append(usage.Images, &summary)
			usage.LayersSize += summary.Size
		}
	}
	if wants(types.ContainerObject) {
		for _, c := range e.containers {
			usage.Containers = append(usage.Containers, new(c.summary()))
		}
	}
	if wants(types.VolumeObject) {
		usage.Volumes = e.measureVolumes()
	}
	return usage, nil
}
