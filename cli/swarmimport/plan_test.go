package swarmimport

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
)

// example returns the state of a three-node swarm with a database on node n2.
func example() State {
	node := func(id, name string, role swarm.NodeRole) swarm.Node {
		return swarm.Node{
			ID: id, Spec: swarm.NodeSpec{Role: role, Availability: swarm.NodeAvailabilityActive},
			Description: swarm.NodeDescription{Hostname: name, Platform: swarm.Platform{OS: "linux"}}, Status: swarm.NodeStatus{State: swarm.NodeStateReady},
		}
	}
	overlay := func(id, name, subnet string) network.Inspect {
		return network.Inspect{
			ID: id, Name: name, Scope: "swarm", Driver: "overlay", Options: map[string]string{vniOption: "4097", "encrypted": ""},
			IPAM: network.IPAM{Driver: "default", Config: []network.IPAMConfig{{Subnet: subnet}}},
		}
	}
	return State{
		Self: swarm.Info{NodeID: "id2"}, Cluster: swarm.Swarm{ClusterInfo: swarm.ClusterInfo{ID: "c1", SubnetSize: 24}},
		Nodes: []swarm.Node{node("id1", "n1", swarm.NodeRoleWorker), node("id2", "n2", swarm.NodeRoleManager), node("id3", "n3", swarm.NodeRoleManager)},
		Networks: []network.Inspect{
			overlay("net1", "back", "10.0.1.0/24"), overlay("net2", "fixed", "192.168.7.0/24"),
			{ID: "net3", Name: "ingress", Scope: "swarm", Ingress: true},
			{ID: "net4", Name: "host", Scope: "swarm", Driver: "host"},
		},
		Secrets:  []swarm.Secret{{ID: "sec1", Spec: swarm.SecretSpec{Annotations: swarm.Annotations{Name: "password"}}}},
		Services: []swarm.Service{service("s-api", "api", 3, "net1"), service("s-db", "db", 1, "net1"), service("s-web", "web", 3, "net4")},
		Tasks:    []swarm.Task{{ServiceID: "s-db", NodeID: "id2", DesiredState: swarm.TaskStateRunning}},
	}
}

func service(id, name string, replicas uint64, networks ...string) swarm.Service {
	s := swarm.Service{ID: id, Spec: swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Name: name},
		TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "image"}},
		Mode:         swarm.ServiceMode{Replicated: &swarm.ReplicatedService{Replicas: &replicas}},
	}}
	for _, n := range networks {
		s.Spec.TaskTemplate.Networks = append(s.Spec.TaskTemplate.Networks, swarm.NetworkAttachmentConfig{Target: n})
	}
	return s
}

func volume(name string) mount.Mount {
	return mount.Mount{Type: mount.TypeVolume, Source: name, Target: "/data"}
}

func nfs(name string) mount.Mount {
	m := volume(name)
	m.VolumeOptions = &mount.VolumeOptions{DriverConfig: &mount.Driver{Name: "local", Options: map[string]string{"type": "nfs"}}}
	return m
}

// accept returns validation checks that accept every object unless its name contains "bad".
func accept() Checks {
	check := func(name string) error {
		if strings.Contains(name, "bad") {
			return errors.New("it is bad")
		}
		return nil
	}
	return Checks{
		Service: func(s swarm.ServiceSpec) error { return check(s.Name) },
		Network: func(n network.CreateRequest) error { return check(n.Name) },
		Secret:  func(s swarm.SecretSpec) error { return check(s.Name) },
		Config:  func(s swarm.ConfigSpec) error { return check(s.Name) },
		Cluster: func(r swarm.InitRequest) error {
			if r.SubnetSize > 29 || r.Spec.Dispatcher.HeartbeatPeriod == time.Millisecond {
				return errors.New("the cluster is bad")
			}
			if d := r.Spec.TaskDefaults.LogDriver; d != nil {
				return check(d.Name)
			}
			return nil
		},
		Together: func(swarm.InitRequest, []string, []network.CreateRequest, []swarm.ServiceSpec) (map[string]error, error) {
			return nil, nil
		},
	}
}

func (p Plan) change(t *testing.T, kind, name string) Change {
	t.Helper()
	i := slices.IndexFunc(p.Changes, func(c Change) bool { return c.Kind == kind && c.Name == name })
	if i < 0 {
		t.Fatalf("the plan has no %s %s: %+v", kind, name, p.Changes)
	}
	return p.Changes[i]
}

func (p Plan) planned(t *testing.T, name string) Service {
	t.Helper()
	i := slices.IndexFunc(p.Objects.Services, func(s Service) bool { return s.Spec.Name == name })
	if i < 0 {
		t.Fatalf("service %s is not created", name)
	}
	return p.Objects.Services[i]
}

// TestServices modifies the service db of the example swarm in different ways, and checks how the migration
// plan handles each variant.
func TestServices(t *testing.T) {
	for name, c := range map[string]struct {
		edit   func(s *swarm.Service)
		action string
		says   string // Text that must appear in one of the plan's notes.
		home   string
		check  func(swarm.ServiceSpec) bool
	}{
		"nothing special": {func(*swarm.Service) {}, Same, "", "", func(s swarm.ServiceSpec) bool { return s.TaskTemplate.Networks[0].Target == "back" }},
		"data on a node": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("pgdata")}
		}, Stops, "moves with node n2, which has its data (pgdata)", "n2", func(s swarm.ServiceSpec) bool {
			return slices.Equal(s.TaskTemplate.Placement.Constraints, []string{"node.hostname==n2"})
		}},
		"shared data": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{nfs("pgdata")}
		}, Stops, "must not use pgdata at the same time", "n2", func(s swarm.ServiceSpec) bool { return s.TaskTemplate.Placement == nil }},
		"a socket is no data": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeBind, Source: "/var/run/docker.sock", Target: "/s"}}
		}, Differs, "mount /run/shoal.sock at /s", "", nil},
		"many replicas with data": {func(s *swarm.Service) {
			s.Spec.Mode.Replicated.Replicas = new(uint64(3))
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("cache")}
		}, Differs, "each node has its own data, currently on n2", "", nil},
		"a node by ID": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id == id3", "node.id!=gone"}}
		}, Stops, "becomes node.hostname==n3", "", func(s swarm.ServiceSpec) bool {
			return slices.Equal(s.TaskTemplate.Placement.Constraints, []string{"node.hostname==n3", "node.id!=gone"})
		}},
		"a label of one node": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.labels.disk == ssd"}}
		}, Stops, "only node n3 meets the service's constraints", "", nil},
		"an unknown node": {func(s *swarm.Service) {
			s.Spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.id==gone"}}
		}, Refused, "no such node", "", nil},
		"an unknown network": {func(s *swarm.Service) { s.Spec.TaskTemplate.Networks[0].Target = "gone" }, Refused, "does not exist any more", "", nil},
		"a job": {func(s *swarm.Service) {
			s.Spec.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
		}, Again, "would run it again", "", nil},
		"a refused name": {func(s *swarm.Service) { s.Spec.Name = "bad" }, Refused, "it is bad", "", nil},
		"a chosen port": {func(s *swarm.Service) {
			s.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 80, PublishMode: "ingress"}}}
			s.Endpoint.Ports = []swarm.PortConfig{{Protocol: "udp", TargetPort: 80, PublishedPort: 30001}, {Protocol: "tcp", TargetPort: 80, PublishedPort: 30002}}
		}, Same, "", "", func(s swarm.ServiceSpec) bool { return s.EndpointSpec.Ports[0].PublishedPort == 30002 }},
		"an update under way": {func(s *swarm.Service) {
			s.UpdateStatus = &swarm.UpdateStatus{State: swarm.UpdateStatePaused}
		}, Differs, "not complete (paused)", "", nil},
		"a volume with an ID": {func(s *swarm.Service) {
			s.Spec.Mode = swarm.ServiceMode{Global: &swarm.GlobalService{}}
			s.Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("data-{{ .Node.ID }}")}
		}, Differs, "stays under the old name", "", nil},
	} {
		t.Run(name, func(t *testing.T) {
			state := example()
			state.Nodes[2].Spec.Labels = map[string]string{"disk": "ssd"}
			db := &state.Services[1]
			c.edit(db)
			plan := newPlan(state, accept())
			got := plan.change(t, "service", db.Spec.Name)
			if got.Action != c.action || !strings.Contains(strings.Join(got.Notes, "\n"), c.says) {
				t.Errorf("got %+v, want %s, %q", got, c.action, c.says)
			}
			if c.action == Refused || c.action == Again {
				if slices.ContainsFunc(plan.Objects.Services, func(s Service) bool { return s.Spec.Name == db.Spec.Name }) {
					t.Error("it is created nevertheless")
				}
				return
			}
			s := plan.planned(t, db.Spec.Name)
			if s.Home != c.home || c.check != nil && !c.check(s.Spec) {
				t.Errorf("home %q, want %q; spec %+v", s.Home, c.home, s.Spec)
			}
		})
	}
}

func TestDependencies(t *testing.T) {
	state := example()
	state.Services[1].Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("pgdata")}
	plan := newPlan(state, accept())
	if after := plan.planned(t, "api").After; !slices.Equal(after, []string{"n2"}) {
		t.Errorf("api shares a network with db, and waits for %q", after)
	}
	if after := plan.planned(t, "web").After; after != nil {
		t.Errorf("web has nothing to do with db, and waits for %q", after)
	}
}

func TestRefusedParts(t *testing.T) {
	state := example()
	state.Secrets[0].Spec.Name = "bad"
	state.Services[0].Spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "sec1", SecretName: "bad"}}
	plan := newPlan(state, accept())
	if got := plan.Refused(); !slices.Equal(got, []string{"secret bad", "service api"}) {
		t.Errorf("refused: %q", got)
	}
	if len(plan.Objects.Secrets) != 0 || len(plan.Objects.Services) != 2 {
		t.Errorf("created: %+v", plan.Objects)
	}
}

func TestNetworks(t *testing.T) {
	state := example()
	state.Attachments = []swarm.Task{{
		NodeID: "id3", Status: swarm.TaskStatus{State: swarm.TaskStateRunning},
		Spec: swarm.TaskSpec{Networks: []swarm.NetworkAttachmentConfig{{Target: "net1"}}},
	}}
	plan := newPlan(state, accept())
	if len(plan.Objects.Networks) != 2 {
		t.Fatalf("created: %+v", plan.Objects.Networks)
	}
	fixed, back := plan.Objects.Networks[0], plan.Objects.Networks[1]
	if fixed.Name != "fixed" || len(back.IPAM.Config) != 1 || len(fixed.IPAM.Config) != 1 {
		t.Errorf("subnets are kept, and those first that only the user can have chosen: %+v, %+v", fixed.IPAM, back.IPAM)
	}
	if _, encrypted := back.Options["encrypted"]; !encrypted || len(back.Options) != 1 {
		t.Errorf("options: %v", back.Options)
	}
	if c := plan.change(t, "network", "back"); c.Action != Differs || !strings.Contains(c.Notes[0], "standalone containers use this network on n3") {
		t.Errorf("standalone containers: %+v", c)
	}
}

func TestOrderOfNodes(t *testing.T) {
	state := example()
	state.Nodes[0].Status.State = swarm.NodeStateDown
	var names []string
	plan := newPlan(state, accept())
	for _, n := range plan.Nodes {
		names = append(names, n.Name)
	}
	if !slices.Equal(names, []string{"n2", "n3", "n1"}) {
		t.Errorf("order: %q", names)
	}
	if notes := plan.Nodes[2].Notes; len(notes) != 1 || !strings.Contains(notes[0], "the node is down") {
		t.Errorf("a lost node: %q", notes)
	}
}

func TestUnknownHome(t *testing.T) {
	for name, c := range map[string]struct {
		tasks []swarm.Task
		home  string
		says  string
	}{
		"between two attempts": {[]swarm.Task{
			{ID: "a", ServiceID: "s-db", NodeID: "id2", DesiredState: swarm.TaskStateShutdown},
			{ID: "b", ServiceID: "s-db", NodeID: "id2", DesiredState: swarm.TaskStateReady},
		}, "n2", ""},
		"it has ended": {[]swarm.Task{
			{ID: "a", ServiceID: "s-db", NodeID: "id1", DesiredState: swarm.TaskStateShutdown},
			{ID: "b", ServiceID: "s-db", NodeID: "id3", DesiredState: swarm.TaskStateShutdown, Meta: swarm.Meta{CreatedAt: time.Unix(9, 0)}},
		}, "n3", ""},
		"it never ran": {nil, "", "the service has not run on any node"},
		"two tasks": {[]swarm.Task{
			{ID: "a", ServiceID: "s-db", NodeID: "id1", DesiredState: swarm.TaskStateRunning},
			{ID: "b", ServiceID: "s-db", NodeID: "id2", DesiredState: swarm.TaskStateRunning},
		}, "", "the service is changing nodes (n1, n2)"},
	} {
		state := example()
		state.Services[1].Spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{volume("pgdata")}
		state.Tasks = c.tasks
		plan := newPlan(state, accept())
		if c.says != "" {
			if got := plan.change(t, "service", "db"); got.Action != Refused || !strings.Contains(got.Notes[0], c.says) {
				t.Errorf("%s: %+v", name, got)
			}
		} else if home := plan.planned(t, "db").Home; home != c.home {
			t.Errorf("%s: home %q, want %q", name, home, c.home)
		}
	}
}

func TestTemplateSecret(t *testing.T) {
	state := example()
	state.Secrets[0].Spec.Templating = &swarm.Driver{Name: "golang"}
	if got := newPlan(state, accept()).change(t, "secret", "password"); got.Action != Refused || !strings.Contains(got.Notes[0], "--template-driver") {
		t.Errorf("got %+v", got)
	}
}

func TestClusterSettings(t *testing.T) {
	state := example()
	state.Cluster.DefaultAddrPool, state.Cluster.SubnetSize = []string{"10.0.0.0/8"}, 30
	state.Cluster.Spec.Dispatcher.HeartbeatPeriod, state.Cluster.Spec.CAConfig.NodeCertExpiry = time.Millisecond, time.Hour
	plan := newPlan(state, accept())
	got := plan.Objects.Cluster
	if got.SubnetSize != 29 || len(got.DefaultAddrPool) != 1 || got.Spec.Dispatcher.HeartbeatPeriod != 0 || got.Spec.CAConfig.NodeCertExpiry != time.Hour {
		t.Errorf("got %+v", got)
	}
	if len(plan.Notes) != 2 || !strings.Contains(plan.Notes[0], "new networks will get /29") {
		t.Errorf("notes: %q", plan.Notes)
	}
}

func TestDefaultLogDriver(t *testing.T) {
	state := example()
	state.Cluster.Spec.TaskDefaults.LogDriver = &swarm.Driver{Name: "journald", Options: map[string]string{"tag": "shop"}}
	plan := newPlan(state, accept())
	if d := plan.Objects.Cluster.Spec.TaskDefaults.LogDriver; d == nil || d.Name != "journald" || d.Options["tag"] != "shop" || len(plan.Notes) > 0 {
		t.Errorf("a valid driver: got %v, notes %q", d, plan.Notes)
	}
	state.Cluster.Spec.TaskDefaults.LogDriver = &swarm.Driver{Name: "bad"}
	plan = newPlan(state, accept())
	if d := plan.Objects.Cluster.Spec.TaskDefaults.LogDriver; d != nil || len(plan.Notes) != 1 || !strings.Contains(plan.Notes[0], "it is bad") {
		t.Errorf("an invalid driver: got %v, notes %q", d, plan.Notes)
	}
}

func TestTogether(t *testing.T) {
	checks := accept()
	checks.Together = func(_ swarm.InitRequest, _ []string, networks []network.CreateRequest, services []swarm.ServiceSpec) (map[string]error, error) {
		if len(networks) != 2 || len(services) != 3 {
			t.Errorf("%d networks, %d services", len(networks), len(services))
		}
		return map[string]error{"network fixed": errors.New("it overlaps"), "service web": errors.New("the port is taken")}, nil
	}
	plan := newPlan(example(), checks)
	if got := plan.Refused(); !slices.Equal(got, []string{"service web"}) || len(plan.Objects.Services) != 2 {
		t.Errorf("refused: %q", got)
	}
	if got := plan.change(t, "network", "fixed"); got.Action != Differs || len(plan.Objects.Networks[1].IPAM.Config) != 0 {
		t.Errorf("got %+v, %+v", got, plan.Objects.Networks[1])
	}
}
