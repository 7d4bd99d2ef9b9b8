package docker

import (
	"cmp"
	"context"
	"maps"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// jsonFile is the engine's default log driver, and the only built-in driver whose files grow without a limit.
const jsonFile = "json-file"

// The default log rotation keeps at most 60 MB for each container.
const (
	defaultLogSize  = "20m"
	defaultLogFiles = "3"
)

// labelLogProbe marks a container that exists only to show the engine's default log options.
const labelLogProbe = "com.shoal.log-probe"

// rotated returns the log settings for a task's container, with rotation if its log would grow without a limit.
func (lg *Logs) rotated(ctx context.Context, c client.ContainerAPIClient, task *container.Config, logs container.LogConfig) (container.LogConfig, error) {
	if logs.Type != "" && logs.Type != jsonFile || logs.Config["max-size"] != "" {
		return logs, nil
	}
	defaults, err := lg.engineDefaults(ctx, c, task)
	switch {
	case err == nil:
		return withRotation(logs, defaults.LogConfig), nil
	case errdefs.IsUnavailable(err) || ctx.Err() != nil:
		return logs, err
	}
	lg.log.Info("cannot read the engine's log options; a container gets no log rotation", zap.Error(err))
	return logs, nil
}

// withRotation adds the limits that neither the requested settings nor the engine's defaults have.
func withRotation(logs, defaults container.LogConfig) container.LogConfig {
	var inherited map[string]string
	if defaults.Type == jsonFile {
		inherited = defaults.Config
	}
	if cmp.Or(logs.Type, defaults.Type) != jsonFile || cmp.Or(logs.Config["max-size"], inherited["max-size"]) != "" {
		return logs
	}
	options := map[string]string{}
	maps.Copy(options, logs.Config)
	options["max-size"] = defaultLogSize
	options["max-file"] = cmp.Or(options["max-file"], inherited["max-file"], defaultLogFiles)
	return container.LogConfig{Type: jsonFile, Config: options}
}

// engineDefaults returns the engine's defaults for containers (log-opts and default-ulimits in daemon.json). The API shows
// these options only in a container that has inherited them. So this creates a container from a task's image, and
// removes it without starting it.
func (lg *Logs) engineDefaults(ctx context.Context, c client.ContainerAPIClient, task *container.Config) (container.HostConfig, error) {
	lg.probing.Lock()
	defer lg.probing.Unlock()
	if known := lg.conn.hostDefaults.Load(); known != nil {
		return *known, nil
	}
	probe := &container.Config{
		Image:  task.Image,
		Cmd:    []string{"never-started"},
		Labels: map[string]string{labelCluster: task.Labels[labelCluster], labelLogProbe: "true"},
	}
	made, err := createContainer(ctx, c, "shoal-log-probe-"+api.NewID(), probe, &container.HostConfig{NetworkMode: "none"}, nil)
	if err != nil {
		return container.HostConfig{}, translateError(err)
	}
	defer removeLogProbe(ctx, c, made.ID)
	in, err := c.ContainerInspect(ctx, made.ID)
	if err != nil || in.ContainerJSONBase == nil || in.HostConfig == nil {
		return container.HostConfig{}, translateError(err)
	}
	lg.conn.hostDefaults.Store(in.HostConfig)
	return *in.HostConfig, nil
}

func removeLogProbe(ctx context.Context, c client.ContainerAPIClient, id string) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), cleanupTimeout)
	defer cancel()
	_ = c.ContainerRemove(ctx, id, container.RemoveOptions{RemoveVolumes: true}) // After an error, sweepLogProbes tries again.
}

// sweepLogProbes removes the probe containers that a crash of the daemon or the engine has left.
func (lg *Logs) sweepLogProbes(ctx context.Context, listed []container.Summary) {
	for _, found := range listed {
		// A task's container could inherit the label from its image.
		isProbe := found.Labels[labelLogProbe] != "" && found.Labels[labelTaskID] == ""
		if !isProbe || !lg.probing.TryLock() {
			continue
		}
		if c, err := lg.conn.engine(ctx); err == nil {
			removeLogProbe(ctx, c, found.ID)
		}
		lg.probing.Unlock()
	}
}
