package docker

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-connections/nat"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestTakenPort checks the error of a task whose port is in use. The error must name the port's owner if the
// owner can be found, and must otherwise be the engine's error.
func TestTakenPort(t *testing.T) {
	const failed = "driver failed programming external connectivity on endpoint web.1.t1 (%s): "
	hex := strings.Repeat("0123456789abcdef", 4)
	for _, c := range []struct {
		name, engine, neighbor string
		owner                  string // the process that owns port 18090/tcp
		want                   string
	}{
		{"a process, engine 20", failed + "Error starting userland proxy: listen tcp4 0.0.0.0:18090: bind: address already in use", "", "python3 (pid 7)", "port 18090/tcp is already in use on node h1 by python3 (pid 7)"},
		{"a process, engine 28", "failed to set up container networking: " + failed + "failed to bind host port for 0.0.0.0:18090:172.17.0.2:80/tcp: address already in use", "", "python3 (pid 7)", "port 18090/tcp is already in use on node h1 by python3 (pid 7)"},
		{"a container", failed + "Bind for 0.0.0.0:18090 failed: port is already allocated", "stray", "docker-proxy (pid 8)", "port 18090/tcp is already in use on node h1 by container stray"},
		{"who has gone", failed + "Bind for 0.0.0.0:18090 failed: port is already allocated", "", "", "driver failed programming external connectivity on endpoint web.1.t1 (0123456789ab): Bind for 0.0.0.0:18090 failed: port is already allocated"},
		{"another port", failed + "Bind for 0.0.0.0:18091 failed: port is already allocated", "", "python3 (pid 7)", "driver failed programming external connectivity on endpoint web.1.t1 (0123456789ab): Bind for 0.0.0.0:18091 failed: port is already allocated"},
		{"another reason", "no space left on device: %s:18090", "", "python3 (pid 7)", "no space left on device: " + hex[:12] + ":18090"},
	} {
		t.Run(c.name, func(t *testing.T) {
			engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				w.Header().Set("API-Version", "1.41")
				w.Header().Set("Content-Type", "application/json")
				switch path := r.URL.Path; {
				case strings.HasSuffix(path, "/_ping"):
				case strings.HasSuffix(path, "/start"):
					w.WriteHeader(http.StatusInternalServerError)
					_ = json.NewEncoder(w).Encode(map[string]string{"message": fmt.Sprintf(c.engine, hex)})
				case strings.HasSuffix(path, "/containers/c1/json"):
					_, _ = fmt.Fprint(w, `{"Id":"c1","HostConfig":{"PortBindings":{"80/tcp":[{"HostPort":"18090"}],"81/tcp":[{"HostPort":"18091"}]}}}`)
				case strings.HasSuffix(path, "/containers/json"):
					var others []container.Summary
					if c.neighbor != "" {
						others = append(others, container.Summary{Names: []string{"/" + c.neighbor}, Ports: []container.Port{{PublicPort: 18090, Type: "tcp"}}})
					}
					_ = json.NewEncoder(w).Encode(others)
				case strings.HasSuffix(path, "/info"):
					_, _ = fmt.Fprint(w, `{"Name":"h1"}`)
				default:
					http.NotFound(w, r)
				}
			}))
			defer engine.Close()
			e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir(), PortOwner: func(p api.Port) (string, error) {
				if p.Protocol == "tcp" && p.Published == 18090 {
					return c.owner, nil
				}
				return "", nil
			}})
			defer func() { _ = e.Close() }()
			if err := e.Tasks.Start(t.Context(), "c1"); err == nil || err.Error() != c.want {
				t.Errorf("got  %v\nwant %s", err, c.want)
			}
		})
	}
}

// TestPortOfStandaloneContainer checks that a task on the engine's bridge network is not created if the
// routing mesh already forwards the task's port to a standalone container. The engine would not detect this
// conflict. Conflicts with ports that the engine knows about are left to the engine.
func TestPortOfStandaloneContainer(t *testing.T) {
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("API-Version", "1.41")
		w.Header().Set("Content-Type", "application/json")
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/_ping"):
		case strings.HasSuffix(path, "/containers/json"):
			_ = json.NewEncoder(w).Encode([]container.Summary{
				{Names: []string{"/plain"}, Ports: []container.Port{{PublicPort: 8130, Type: "tcp"}}},
				{Names: []string{"/m2"}, NetworkSettings: &container.NetworkSettingsSummary{Networks: map[string]*network.EndpointSettings{"net1": {IPAddress: "10.1.0.5"}}}},
			})
		case strings.HasSuffix(path, "/containers/create"):
			w.WriteHeader(http.StatusCreated)
			_, _ = fmt.Fprint(w, `{"Id":"c1"}`)
		case strings.HasSuffix(path, "/info"):
			_, _ = fmt.Fprint(w, `{"Name":"h1"}`)
		default:
			http.NotFound(w, r)
		}
	}))
	defer engine.Close()
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir(), Published: func(at netip.Addr) []api.Port {
		if at != netip.MustParseAddr("10.1.0.5") {
			return nil
		}
		return []api.Port{{Protocol: "tcp", Target: 80, Published: 8131}, {Protocol: "tcp", Target: 80, Published: 8132, HostIPs: []netip.Addr{netip.MustParseAddr("127.0.0.1")}}}
	}})
	defer func() { _ = e.Close() }()
	for _, c := range []struct {
		port     uint32
		protocol swarm.PortConfigProtocol
		on, want string
	}{
		{8131, "tcp", "", "port 8131/tcp is already in use on node h1 by container m2"},
		{8131, "udp", "", ""},
		{8132, "tcp", "", "port 8132/tcp is already in use on node h1 by container m2"},
		{8132, "tcp", "10.0.0.1", ""},
		{8130, "tcp", "", ""},
		{0, "tcp", "", ""},
	} {
		spec := swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "hm2", Labels: map[string]string{}},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Image: "web@sha256:" + strings.Repeat("0", 64)}},
			EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: c.protocol, TargetPort: 80, PublishedPort: c.port, PublishMode: swarm.PortConfigPublishModeHost}}},
		}
		if c.on != "" {
			spec.Labels[api.HostIPLabel] = c.on
		}
		a := &api.Assignment{Task: &api.Task{Meta: api.Meta{ID: "t1"}}, Revision: &api.Revision{Spec: spec}}
		id, _, err := e.Tasks.Create(t.Context(), &api.NodeState{Node: &api.Node{}}, a)
		if c.want == "" && (err != nil || id != "c1") || c.want != "" && (err == nil || err.Error() != c.want) {
			t.Errorf("%d/%s on %q: %q, %v; want %q", c.port, c.protocol, c.on, id, err, c.want)
		}
	}
}

// TestChosenPorts checks that an automatically chosen host port is not a port that the routing mesh, a
// process, another container or the task itself uses, and that the chosen ports can be read back later.
func TestChosenPorts(t *testing.T) {
	var neighbors []container.Summary
	engine := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("API-Version", "1.41")
		w.Header().Set("Content-Type", "application/json")
		switch path := r.URL.Path; {
		case strings.HasSuffix(path, "/_ping"):
		case strings.HasSuffix(path, "/containers/json"):
			_ = json.NewEncoder(w).Encode(neighbors)
		default:
			http.NotFound(w, r)
		}
	}))
	defer engine.Close()
	asked := map[string]bool{}
	e := New(Config{Host: "tcp://" + engine.Listener.Addr().String(), FilesDir: t.TempDir(), PortOwner: func(p api.Port) (string, error) {
		// The first port of each protocol is in use; further ones are free.
		if first := !asked[p.Protocol]; first {
			asked[p.Protocol] = true
			return "python3 (pid 7)", nil
		}
		return "", nil
	}})
	defer func() { _ = e.Close() }()
	cc := &compiled{config: &container.Config{Labels: map[string]string{}}, host: &container.HostConfig{PortBindings: nat.PortMap{
		"80/tcp": {{}, {HostPort: "8080"}, {}}, "80/udp": {{}},
	}}}
	made, err := e.Ports.choosePorts(t.Context(), &api.NodeState{}, cc)
	if err != nil {
		t.Fatal(err)
	}
	made()
	chosen := strings.Split(cc.config.Labels[labelPorts], ",")
	all := portConfigs(cc.host.PortBindings)
	if len(all) != 4 || len(chosen) != 3 {
		t.Fatalf("chosen: %v, of %v", chosen, all)
	}
	neighbors = []container.Summary{{Names: []string{"/web.1.t1"}, Labels: cc.config.Labels}}
	s := &api.NodeState{Endpoints: map[string]*api.Endpoint{"web": {Ports: []api.Port{{Protocol: "tcp", Published: 7000}}}}}
	for _, p := range all {
		mine := p.PublishedPort != 8080
		if who, err := publisherOf(t, e.Ports, p); err != nil || (who == "web.1.t1") != mine {
			t.Errorf("%d/%s is published by %q, %v", p.PublishedPort, p.Protocol, who, err)
		}
	}
	if !inMesh(s, "tcp", 7000) || inMesh(s, "udp", 7000) || inMesh(s, "tcp", 7001) {
		t.Error("what the mesh has is not seen")
	}
	if !published(cc.host.PortBindings, "tcp", 8080) || published(cc.host.PortBindings, "udp", 8080) {
		t.Error("what the task has is not seen")
	}
}

// publisherOf returns the name of the container that publishes a port.
func publisherOf(t *testing.T, ports *Ports, p swarm.PortConfig) (string, error) {
	t.Helper()
	all, err := ports.Publishers(t.Context())
	return all.Of(api.Port{Protocol: string(p.Protocol), Published: uint16(p.PublishedPort)}), err
}
