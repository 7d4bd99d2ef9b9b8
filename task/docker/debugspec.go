package docker

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// labelDebug marks a debug container. Its value is the container's name.
const labelDebug = "com.shoal.debug"

// debugConfig returns the configuration of a debug container for the container of a task.
func debugConfig(task *container.InspectResponse, o api.DebugOptions, name string, imageLabels map[string]string) *container.Config {
	labels := map[string]string{}
	for label := range imageLabels {
		// A container inherits the labels of its image, which must not make it look like a task.
		if strings.HasPrefix(label, labelPrefix) || strings.HasPrefix(label, "com.docker.swarm.") {
			labels[label] = ""
		}
	}
	labels[labelDebug] = name
	pid := 1
	if task.HostConfig.PidMode.IsHost() {
		pid = task.State.Pid
	}
	return &container.Config{
		Image: o.Image, Entrypoint: o.Cmd, User: o.User, Labels: labels,
		Env: append([]string{fmt.Sprintf("TASK_ROOT=/proc/%d/root", pid)}, o.Env...),
		Tty: o.TTY, OpenStdin: o.Stdin, StdinOnce: o.Stdin,
		Healthcheck: &container.HealthConfig{Test: []string{"NONE"}},
	}
}

// debugHostConfig gives a debug container the namespaces and the restrictions of a task's container.
func debugHostConfig(task *container.InspectResponse, o api.DebugOptions) *container.HostConfig {
	of := task.HostConfig
	host := &container.HostConfig{
		NetworkMode: container.NetworkMode("container:" + task.ID),
		PidMode:     container.PidMode("container:" + task.ID),
		UsernsMode:  of.UsernsMode,
		Runtime:     of.Runtime,
		Privileged:  of.Privileged,
		CapAdd:      of.CapAdd,
		CapDrop:     of.CapDrop,
		SecurityOpt: of.SecurityOpt,
		Resources:   container.Resources{NanoCPUs: of.NanoCPUs, Memory: of.Memory, MemorySwap: of.MemorySwap, PidsLimit: of.PidsLimit, Ulimits: of.Ulimits},
		AutoRemove:  true,
		LogConfig:   container.LogConfig{Type: "none"}, // The output may contain secrets, and is meant only for the client.
		ConsoleSize: [2]uint{o.Size.Height, o.Size.Width},
	}
	// The debug image does not have the group names of the task's image.
	host.GroupAdd = slices.DeleteFunc(slices.Clone(of.GroupAdd), func(group string) bool { return strings.Trim(group, "0123456789") != "" })
	if o.Privileged {
		host.CapAdd, host.CapDrop = []string{"ALL"}, nil
	}
	// The engine would share these files writable, even if they are read-only in the task or belong to the node.
	for _, m := range []mount.Mount{
		{Source: task.HostsPath, Target: "/etc/hosts"},
		{Source: task.HostnamePath, Target: "/etc/hostname"},
		{Source: task.ResolvConfPath, Target: "/etc/resolv.conf"},
	} {
		if m.Source != "" {
			m.Type, m.ReadOnly = mount.TypeBind, true
			host.Mounts = append(host.Mounts, m)
		}
	}
	return host
}

// processUser returns "UID:GID" of a container's main process. Without CAP_SYS_PTRACE, only this user can open the
// process's root directory. It often differs from the configured user, because entrypoints drop privileges.
func processUser(task *container.InspectResponse) string {
	read := func(file string) string {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", task.State.Pid, file)) // An empty text has no IDs.
		return string(text)
	}
	status := read("status")
	uid, gid := idInContainer(status, "Uid:", read("uid_map")), idInContainer(status, "Gid:", read("gid_map"))
	if uid == "" || gid == "" || !inContainer(task.State.Pid, task.ID) {
		return task.Config.User
	}
	return uid + ":" + gid
}

// idInContainer reads an ID from a process's status, and translates it to the process's user namespace. It returns "" if
// the ID is missing or not mapped.
func idInContainer(status, field, idMap string) string {
	_, values, _ := strings.Cut(status, "\n"+field)
	var id uint64
	if _, err := fmt.Sscan(values, &id); err != nil {
		return ""
	}
	for line := range strings.Lines(idMap) {
		var inside, outside, count uint64
		if _, err := fmt.Sscan(line, &inside, &outside, &count); err == nil && id >= outside && id-outside < count {
			return strconv.FormatUint(inside+id-outside, 10)
		}
	}
	return ""
}
