package engine

import (
	"context"
	"io"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/docker"
)

// oneTask returns the state of a node with the task t1, which has a volume, a published port and a cluster network.
func oneTask(app string) (*api.NodeState, *api.Assignment) {
	network := &api.Network{VNI: 4097, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.0.1.0/24")}}}
	network.ID = "n1"
	network.Spec.Name = "backend"
	revision := &api.Revision{ServiceID: "s1"}
	revision.ID = "r1"
	revision.Spec.Name = "web"
	revision.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishedPort: 8080}}}
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{
		Image: testImage, Env: []string{AppVariable + "=" + app}, Mounts: withVolume("data").Mounts,
	}
	t := &api.Task{ServiceID: "s1", Slot: 1, DesiredState: swarm.TaskStateReady}
	t.ID = "t1"
	t.Networks = []api.Attachment{{NetworkID: "n1", Addr: netip.MustParsePrefix("10.0.1.7/24")}}
	a := &api.Assignment{Task: t, Revision: revision}
	return &api.NodeState{
		ClusterID: "c1", Node: &api.Node{}, Tasks: map[string]*api.Assignment{"t1": a}, Networks: map[string]*api.Network{"n1": network},
	}, a
}

// watchHints returns a channel with the tasks that the executor wants to be inspected.
func watchHints(t *testing.T, x *docker.Engine) <-chan string {
	ctx, cancel := context.WithCancel(t.Context())
	hints, up, done := make(chan string, 100), make(chan struct{}), make(chan error, 1)
	go func() { done <- x.Tasks.Watch(ctx, func() { close(up) }, func(id string) { hints <- id }) }()
	select {
	case <-up:
	case err := <-done:
		t.Fatal(err)
	}
	t.Cleanup(func() {
		cancel()
		<-done
	})
	return hints
}

func TestExecutorRunsATask(t *testing.T) {
	h, x := newSocketHost(t, nil)
	ctx := t.Context()
	state, a := oneTask("ready=20ms,stop=5ms")
	hints := watchHints(t, x)
	description, err := x.Conn.Describe(ctx)
	h.must(err)
	if description.Hostname != "node1" || description.Resources.MemoryBytes != HostMemory {
		t.Errorf("the node is %+v", description)
	}

	id, _, err := x.Tasks.Create(ctx, state, a)
	h.must(err)
	if again, _, err := x.Tasks.Create(ctx, state, a); err != nil || again != id {
		t.Fatalf("the second Create returned %q and %v, want the first container", again, err)
	}
	h.must(x.Tasks.Start(ctx, id))
	// Like the worker, this inspects only after a hint, so a missing event or probe result ends in a timeout.
	awaitTask := func(what string, holds func(*task.Container) bool) (c *task.Container) {
		t.Helper()
		c, err := x.Tasks.Inspect(ctx, id)
		h.must(err)
		for !holds(c) {
			h.eventually(what, func() bool { return len(hints) > 0 })
			<-hints
			c, err = x.Tasks.Inspect(ctx, id)
			h.must(err)
		}
		return c
	}
	c := awaitTask("the task is ready", func(c *task.Container) bool { return c.Health != task.Starting })
	if c.Phase != task.Running || c.Listening == nil || !slices.Equal(c.Listening.Open, []uint16{80}) || !slices.Equal(c.Writes, []string{"data"}) {
		t.Errorf("the ready container is %+v", c)
	}
	if at, ok := h.At(netip.MustParseAddr("10.0.1.7")); !ok || at.ID != id || !at.Serving {
		t.Errorf("the container at the task's IP address is %+v", at)
	}
	if users, err := x.Volumes.VolumeUsers(ctx, "data"); err != nil || len(users) != 1 || users[0].TaskID != "t1" || !users[0].Writes {
		t.Errorf("the volume's users are %+v, %v", users, err)
	}
	h.must(x.Commands.Shell(ctx, "t1", "echo fine"))
	if err := x.Commands.Shell(ctx, "t1", "echo broken; exit 3"); err == nil || err.Error() != "exit code 3: broken" {
		t.Errorf("a failing command returned %v", err)
	}
	withoutNetwork := func() *api.NodeState { return &api.NodeState{ClusterID: "c1"} }
	if inUse, err := x.Tasks.SyncNetworks(ctx, withoutNetwork); err != nil || !inUse {
		t.Errorf("SyncNetworks returned %v and %v while the container runs", inUse, err)
	}

	logs, _, err := x.Logs.Logs(ctx, "t1", api.LogOptions{Stdout: true, Follow: true})
	h.must(err)
	defer logs.Close()
	h.must(x.Tasks.Stop(ctx, id))
	if c := awaitTask("the exit is known", func(c *task.Container) bool { return c.Signalled }); c.Phase != task.Exited || c.ExitCode != 0 {
		t.Errorf("the stopped container is %+v", c)
	}
	var output strings.Builder
	_, err = stdcopy.StdCopy(&output, io.Discard, logs)
	if want := "web starts\nlistening on port 80\nshutting down\n"; err != nil || output.String() != want {
		t.Errorf("the logs are %q, %v", output.String(), err)
	}

	h.wantError(x.Volumes.RemoveVolume(ctx, "data"), errdefs.ErrConflict, "volume is in use")
	h.must(x.Tasks.Remove(ctx, id))
	h.must(x.Volumes.RemoveVolume(ctx, "data"))
	_, err = x.Tasks.Inspect(ctx, id)
	h.wantError(err, errdefs.ErrNotFound, "No such container")
	if inUse, err := x.Tasks.SyncNetworks(ctx, withoutNetwork); err != nil || inUse {
		t.Errorf("SyncNetworks returned %v and %v after the removal", inUse, err)
	}
	_, err = x.Disk.DiskUsage(ctx)
	h.must(err)

	// The first container only shows the default log options of the engine.
	want := []Kind{Created, Removed, VolumeCreated, Created, Started, Serving, StopRequested, Exited, Removed, VolumeRemoved}
	var got []Kind
	for _, event := range h.observed(append(want, Unsupported)...) {
		got = append(got, event.Kind)
	}
	if !slices.Equal(got, want) {
		t.Errorf("the events are %v, want %v", got, want)
	}
}

func TestExecutorChecksTheCommandAndTheUser(t *testing.T) {
	h, x := newSocketHost(t, nil)
	state, a := oneTask("")
	spec := a.Revision.Spec.TaskTemplate.ContainerSpec
	spec.Command = []string{"missing"}
	_, _, err := x.Tasks.Create(t.Context(), state, a)
	h.wantError(err, errdefs.ErrInvalidArgument, "executable file not found")
	spec.Command = nil
	spec.User = "stranger"
	_, _, err = x.Tasks.Create(t.Context(), state, a)
	h.wantError(err, errdefs.ErrInvalidArgument, "unable to find user stranger")
	spec.User = "postgres"
	_, _, err = x.Tasks.Create(t.Context(), state, a)
	h.must(err)
}

func TestExecutorAttachesToAJob(t *testing.T) {
	h, x := newSocketHost(t, nil)
	state, a := oneTask("kind=job,run=5ms,exit=4")
	id, _, err := x.Tasks.Create(t.Context(), state, a)
	h.must(err)
	attached, err := x.Commands.Attach(t.Context(), "t1", api.ExecOptions{})
	h.must(err)
	defer attached.Close()
	h.must(x.Tasks.Start(t.Context(), id))
	var output strings.Builder
	h.must(attached.Output(&output, io.Discard))
	if code := h.state(id).ExitCode; output.String() != "job starts\n" || code != 4 {
		t.Errorf("the job wrote %q and exited with %d", output.String(), code)
	}
}

func TestExecutorSeesARestartOfTheEngine(t *testing.T) {
	h, x := newSocketHost(t, nil)
	id := h.run("", withVolume("data"))
	up, watched := make(chan struct{}), make(chan error)
	go func() { watched <- x.Tasks.Watch(t.Context(), func() { close(up) }, func(string) {}) }()
	<-up
	h.Stop()
	h.wantError(<-watched, errdefs.ErrUnavailable, "")
	h.wantError(x.Conn.Ping(t.Context()), errdefs.ErrUnavailable, "")

	h.must(h.Start())
	if state := h.state(id); state.Status != container.StateExited || state.ExitCode != 255 {
		t.Errorf("after the restart, the container is %+v", state)
	}
	_, err := x.Volumes.Volume(t.Context(), "data")
	h.must(err)
	h.must(x.Tasks.Start(t.Context(), id))
}
