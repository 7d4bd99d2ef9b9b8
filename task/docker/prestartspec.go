package docker

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// labelPreStart marks a task's container that has pre_start hooks. Its value is "TASK/NUMBER OF HOOKS". The task's ID
	// keeps the label from having an effect if an image was committed from such a container.
	labelPreStart = "com.shoal.pre-start"
	// labelHookOf marks the container of a pre_start hook. Its value is the ID of the task.
	labelHookOf = "com.shoal.pre-start.task"
)

// markPreStart records on a task's container how many pre_start hooks must succeed before it may start.
func markPreStart(labels map[string]string, hooks []api.LifecycleHook) {
	if len(hooks) > 0 {
		labels[labelPreStart] = labels[labelTaskID] + "/" + strconv.Itoa(len(hooks))
	}
}

// preStartNames returns the names of the containers of a task's pre_start hooks, given the labels of its own container.
func preStartNames(labels map[string]string) (names []string) {
	taskID, number, _ := strings.Cut(labels[labelPreStart], "/")
	if taskID == "" || taskID != labels[labelTaskID] {
		return nil
	}
	count, _ := strconv.Atoi(number)
	for i := range min(count, api.MaxLifecycleHooks) {
		names = append(names, labels[labelTaskName]+".pre-start-"+strconv.Itoa(i+1))
	}
	return names
}

// hookOwner returns the ID of the task to whose pre_start hook a container belongs, or "".
func hookOwner(labels map[string]string) string {
	if labels[labelTaskID] != "" {
		return "" // A task's container could inherit the label from its image.
	}
	return labels[labelHookOf]
}

// preStartConfig returns the configuration of a hook's container, given that of the task's container.
func preStartConfig(
	of *container.Config, hook api.LifecycleHook, s *api.NodeState, a *api.Assignment,
) (*container.Config, error) {
	config := *of
	config.Image = cmp.Or(hook.Image, of.Image)
	config.User = cmp.Or(hook.User, of.User)
	config.WorkingDir = cmp.Or(hook.Dir, of.WorkingDir)
	if len(hook.Entrypoint) > 0 {
		config.Entrypoint = hook.Entrypoint
	}
	if len(hook.Command) > 0 {
		config.Cmd = hook.Command
	}
	config.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	config.Tty, config.OpenStdin, config.ExposedPorts = false, false, nil
	// Without the task's labels, neither shoal nor a reverse proxy takes the hook for the task.
	config.Labels = map[string]string{labelCluster: s.ClusterID, labelHookOf: a.Task.ID, labelTaskID: ""}
	config.Env = overrideEnv(of.Env, hook.Env)
	written := overrideEnv(a.Revision.Spec.TaskTemplate.ContainerSpec.Env, hook.Env)
	return &config, setSecretVariables(&config, written, s, a)
}

// overrideEnv returns the variables own, followed by the inherited variables that have other names.
func overrideEnv(inherited, own []string) []string {
	isOwn := map[string]bool{}
	for _, pair := range own {
		name, _, _ := strings.Cut(pair, "=")
		isOwn[name] = true
	}
	env := slices.Clone(own)
	for _, pair := range inherited {
		if name, _, _ := strings.Cut(pair, "="); !isOwn[name] {
			env = append(env, pair)
		}
	}
	return env
}

// preStartHostConfig gives a hook the limits and mounts of the task's container, which has been created.
func preStartHostConfig(
	of *container.HostConfig, created *container.InspectResponse, hook api.LifecycleHook,
) *container.HostConfig {
	host := *of
	host.Privileged = of.Privileged || hook.Privileged
	host.PortBindings = nil
	host.Mounts = slices.Clone(of.Mounts)
	for _, point := range created.Mounts {
		if point.Type != mount.TypeVolume {
			continue
		}
		// Anonymous volumes are shared by the name that they have by now. Only the task's own image may fill a volume.
		shared := mount.Mount{Type: mount.TypeVolume, Source: point.Name, Target: point.Destination, ReadOnly: !point.RW}
		shared.VolumeOptions = &mount.VolumeOptions{}
		i := slices.IndexFunc(host.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == point.Destination })
		if i >= 0 {
			shared.VolumeOptions = api.Clone(cmp.Or(host.Mounts[i].VolumeOptions, shared.VolumeOptions))
			host.Mounts = slices.Delete(host.Mounts, i, i+1)
		}
		shared.VolumeOptions.NoCopy = true
		host.Mounts = append(host.Mounts, shared)
	}
	// With SELinux, the task's secrets are readable only at its level. A label is "user:role:type:level".
	if label := strings.SplitN(created.ProcessLabel, ":", 4); len(label) == 4 {
		host.SecurityOpt = append(slices.Clip(of.SecurityOpt), "label=level:"+label[3])
	}
	return &host
}
