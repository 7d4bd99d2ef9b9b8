package docker

import (
	"io"
	"net/http"
	"path"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// testPreparation checks that a task that is prepared but not yet started is rejected for problems that would
// prevent it from starting, and for no other reason.
func testPreparation(t *testing.T, b *bench) {
	w, _ := b.work(t, "")
	command := func(program string, env ...string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			c := s.TaskTemplate.ContainerSpec
			c.Command, c.Env, c.Dir = []string{program}, env, "/bin"
		}
	}
	user := func(name string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.User = name }
	}
	label := func(key, value string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{key: value} }
	}
	bind := func(source, program string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) {
			command(program)(s)
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: source, Target: "/opt", ReadOnly: true}}
		}
	}
	logs := func(name string, options map[string]string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.TaskTemplate.LogDriver = &swarm.Driver{Name: name, Options: options} }
	}
	for name, c := range map[string]struct {
		change func(*swarm.ServiceSpec)
		want   string // part of the expected error; "" if the task becomes ready
	}{
		"bind source":         {bind("/no/such/folder", "sh"), "bind source path does not exist"},
		"runtime":             {label(api.RuntimeLabel, "nosuch"), "nosuch"},
		"log driver":          {logs("nosuch", nil), "nosuch"},
		"log option":          {logs("json-file", map[string]string{"nosuch": "1"}), "nosuch"},
		"device":              {label(api.DevicesLabel, "/dev/nosuch"), "device /dev/nosuch does not exist"},
		"command":             {command("nosuch"), `exec: "nosuch": executable file not found in $PATH`},
		"command with a path": {command("/bin/nosuch"), `exec: "/bin/nosuch": no such file or directory`},
		"command not in PATH": {command("sh", "PATH=/usr/bin"), "not found in $PATH"},
		"user":                {user("nosuch"), "unable to find user nosuch"},
		"group":               {user("root:nosuch"), "unable to find group nosuch"},

		"good device":        {label(api.DevicesLabel, "/dev/null"), ""},
		"good command":       {command("sh"), ""},
		"relative command":   {command("./sh"), ""},
		"command in a mount": {bind("/usr", "/opt/later"), ""},
		"good user":          {user("root"), ""},
		"numbers":            {user("1234:1234"), ""},
	} {
		t.Run(name, func(t *testing.T) {
			s, a := b.state("true", func(s *swarm.ServiceSpec, task *api.Task) {
				task.DesiredState = swarm.TaskStateReady
				c.change(s)
			})
			w.Set(s)
			if c.want == "" {
				b.await(t, a.Task.ID, swarm.TaskStateReady)
			} else if st := b.await(t, a.Task.ID, swarm.TaskStateRejected); !strings.Contains(st.Err, c.want) {
				t.Errorf("rejected with %q, want %q", st.Err, c.want)
			}
		})
	}
}

func TestSafeToRead(t *testing.T) {
	hostRoot := mount.Mount{Type: mount.TypeBind, Source: "/", Target: "/host"}
	volume := mount.Mount{Type: mount.TypeVolume, Source: "data", Target: "/data"}
	disk := volume
	disk.VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: map[string]string{"type": "ext4", "device": "/dev/sdb"}}}
	for name, c := range map[string]struct {
		mount      mount.Mount
		driver     string
		apiVersion string
		want       bool
	}{
		"local volume":         {volume, "local", "1.41", true},
		"volume of a plugin":   {volume, "ebs", "1.47", false},
		"volume on a device":   {disk, "local", "1.47", false},
		"bind on engine 20.10": {hostRoot, "", "1.41", false},
		"plain directory":      {mount.Mount{Type: mount.TypeBind, Source: t.TempDir()}, "", "1.41", true},
		"bind on engine 24":    {hostRoot, "", "1.43", true},
	} {
		in := &container.InspectResponse{Mounts: []container.MountPoint{{Type: c.mount.Type, Driver: c.driver}}}
		if got := safeToRead(in, []mount.Mount{c.mount}, c.apiVersion); got != c.want {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// TestMayMountDevice tests pre-existing volumes, whose options only the engine knows.
func TestMayMountDevice(t *testing.T) {
	e := fakeEngineAt(t, "1.47", func(w http.ResponseWriter, r *http.Request) {
		switch path.Base(r.URL.Path) {
		case "plain":
			_, _ = io.WriteString(w, `{"Driver": "local"}`)
		case "disk":
			_, _ = io.WriteString(w, `{"Driver": "local", "Options": {"type": "ext4", "device": "/dev/sdb"}}`)
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	})
	c, err := e.Conn.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	for name, want := range map[string]bool{"plain": false, "disk": true, "broken": true} {
		in := &container.InspectResponse{Mounts: []container.MountPoint{{Type: mount.TypeBind}, {Type: mount.TypeVolume, Name: name}}}
		if got := mayMountDevice(t.Context(), c, in); got != want {
			t.Errorf("%s: %v, want %v", name, got, want)
		}
	}
}

func TestPortsOfOtherTasks(t *testing.T) {
	assign := func(id, service string, state swarm.TaskState, port uint32) *api.Assignment {
		r := &api.Revision{}
		r.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{
			{Protocol: "tcp", TargetPort: 80, PublishedPort: port, PublishMode: swarm.PortConfigPublishModeHost},
		}}
		return &api.Assignment{Revision: r, Task: &api.Task{Meta: api.Meta{ID: id}, ServiceID: service, Slot: 1, Status: swarm.TaskStatus{State: state}}}
	}
	next := assign("next", "web", swarm.TaskStateAssigned, 8080)
	for name, c := range map[string]struct {
		other   *api.Assignment
		checked bool
	}{
		"the old task has the port":       {assign("old", "web", swarm.TaskStateRunning, 8080), false},
		"the old task has another port":   {assign("old", "web", swarm.TaskStateRunning, 8081), true},
		"an earlier attempt was rejected": {assign("old", "web", swarm.TaskStateRejected, 8080), true},
		"another service had the port":    {assign("old", "db", swarm.TaskStateShutdown, 8080), true},
	} {
		s := &api.NodeState{Tasks: map[string]*api.Assignment{"next": next, "old": c.other}}
		rest := withoutPortsOfTasks(hostModePorts(&next.Revision.Spec), s, next.Task)
		if checked := len(boundPorts(rest)) > 0; checked != c.checked {
			t.Errorf("%s: port checked: %v, want %v", name, checked, c.checked)
		}
	}
}
