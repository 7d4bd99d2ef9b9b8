package e2e

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	neturl "net/url"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// The tests in this file set up a swarm, and deploy, change and remove an app, with the same requests that
// the CapRover and Dokploy platforms send. Both platforms are written for Docker Swarm, use the dockerode
// library, and connect only to Docker's default socket.

// options holds the parameters of an API request, like a JavaScript object.
type options = map[string]any

// dockerode sends API requests in the same way as the Node.js library dockerode.
type dockerode struct {
	t       *testing.T
	h       *testbed.Host
	version string // the API version prefix of each request path
}

// dial sends an API request. For POST, the options are sent as the body. If the path ends with "?", the
// options are also sent as query parameters.
func (d dockerode) dial(method, path string, opts options) (int, []byte) {
	d.t.Helper()
	if strings.HasSuffix(path, "?") {
		query := neturl.Values{}
		for name, value := range opts {
			switch v := value.(type) {
			case string:
				query.Set(name, v)
			case map[string]any:
				query.Set(name, string(encoded(d.t, v)))
			default:
				query.Set(name, fmt.Sprint(v))
			}
		}
		path += query.Encode()
	}
	var body io.Reader
	if method == http.MethodPost && opts != nil {
		body = bytes.NewReader(encoded(d.t, opts))
	}
	req, err := http.NewRequestWithContext(d.t.Context(), method, "http://docker"+d.version+path, body)
	if err != nil {
		d.t.Fatal(err)
	}
	if body != nil {
		req.Header.Set("Content-Type", "application/json")
	}
	if auth := opts["authconfig"]; auth != nil {
		req.Header.Set("X-Registry-Auth", base64.URLEncoding.EncodeToString(encoded(d.t, auth)))
	} else if path == "/services/create" { // dockerode uses its only argument as both the credentials and the body
		req.Header.Set("X-Registry-Auth", base64.URLEncoding.EncodeToString(encoded(d.t, opts)))
	}
	api, err := d.h.Engine() // connects to whichever daemon serves Docker's default socket
	if err != nil {
		d.t.Fatal(err)
	}
	defer api.Close()
	resp, err := api.HTTPClient().Do(req)
	if err != nil {
		d.t.Fatal(err)
	}
	defer resp.Body.Close()
	answer, err := io.ReadAll(resp.Body)
	if err != nil {
		d.t.Fatal(err)
	}
	return resp.StatusCode, answer
}

func encoded(t *testing.T, v any) []byte {
	t.Helper()
	raw, err := json.Marshal(v)
	if err != nil {
		t.Fatal(err)
	}
	return raw
}

// post sends a POST request, and fails the test if the request fails.
func (d dockerode) post(path string, opts options) {
	d.t.Helper()
	if status, answer := d.dial(http.MethodPost, path, opts); status >= 300 {
		d.t.Fatalf("POST %s %s: %d %s", path, encoded(d.t, opts), status, answer)
	}
}

// get reads an API object, and reports whether the object exists.
func (d dockerode) get(path string, into any) bool {
	d.t.Helper()
	status, answer := d.dial(http.MethodGet, path, nil)
	if status == http.StatusNotFound {
		return false
	}
	if status != http.StatusOK {
		d.t.Fatalf("GET %s: %d %s", path, status, answer)
	}
	if err := json.Unmarshal(answer, into); err != nil {
		d.t.Fatalf("GET %s: %v", path, err)
	}
	return true
}

// tryUpdate updates a service. The request fails if the service's spec has changed since the service was
// read, and the caller must then retry.
func (d dockerode) tryUpdate(service string, spec options) error {
	d.t.Helper()
	status, answer := d.dial(http.MethodPost, "/services/"+service+"/update?", spec)
	if strings.Contains(string(answer), "update out of sequence") {
		return fmt.Errorf("%s: %s", service, answer)
	}
	if status >= 300 {
		d.t.Fatalf("update %s with %s: %d %s", service, encoded(d.t, spec), status, answer)
	}
	return nil
}

func (d dockerode) remove(service string) {
	d.t.Helper()
	if status, answer := d.dial(http.MethodDelete, "/services/"+service, nil); status != http.StatusOK {
		d.t.Fatalf("remove %s: %d %s", service, status, answer)
	}
	if d.get("/services/"+service, new(swarm.Service)) {
		d.t.Errorf("%s is still there", service)
	}
}

// container waits until a service has exactly one running task, and returns the ID of that task's container.
func (d dockerode) container(service string) (id string) {
	d.t.Helper()
	testbed.Eventually(d.t, patience, func() error {
		var found []swarm.Task
		d.get(`/tasks?filters=`+neturl.QueryEscape(`{"service":["`+service+`"],"desired-state":["running"]}`), &found)
		if len(found) != 1 || found[0].Status.State != swarm.TaskStateRunning {
			return fmt.Errorf("%s has %d tasks", service, len(found))
		}
		id = containerOf(found[0])
		return nil
	})
	return id
}

// runs waits until exactly n tasks run the given version of the app, and the platform's reverse proxy
// container (door) reaches the app by name.
func (d dockerode) runs(door, service, image string, n int) {
	d.t.Helper()
	testbed.Eventually(d.t, patience, func() error {
		var found []swarm.Task
		d.get(`/tasks?filters=`+neturl.QueryEscape(`{"service":["`+service+`"],"desired-state":["running"]}`), &found)
		running := 0
		for _, task := range found {
			if task.Status.State == swarm.TaskStateRunning && strings.HasPrefix(task.Spec.ContainerSpec.Image, image) {
				running++
			}
		}
		if running != n || len(found) != n {
			return fmt.Errorf("%d of %d tasks of %s run %s, want %d", running, len(found), service, image, n)
		}
		got, err := inside(d.h, door, "get", "http://"+service+"/")
		if err == nil && !strings.HasSuffix(image, ":"+got.Version) {
			err = fmt.Errorf("%s answers with version %s, want %s", service, got.Version, image)
		}
		return err
	})
}

// dockerHost starts a host on which shoal serves Docker's default socket path. The host is not in a swarm.
func dockerHost(t *testing.T) *testbed.Host {
	t.Helper()
	h := testbed.Start(t, 1).Host(0)
	moveEngine(t, h)
	return h
}

// capRover imitates the parts of CapRover that call the Docker API.
type capRover struct{ dockerode }

// create creates a service as CapRover does: pinned to one node, and with a misspelled field name for the
// resource reservation.
func (c capRover) create(name, node string, ports, mounts []options) {
	c.t.Helper()
	c.post("/services/create", options{
		"name": name,
		"TaskTemplate": options{
			"ContainerSpec": options{"Image": testbed.WebV1, "Mounts": mounts, "Env": []string{"KEY=value"}},
			"Resources":     options{"Reservation": options{"MemoryBytes": 100 << 20}},
			"Placement":     options{"Constraints": []string{"node.id == " + node}},
			"LogDriver":     options{"Name": "json-file", "Options": options{"max-size": "512m"}},
		},
		"EndpointSpec": options{"Ports": ports},
	})
}

// update changes a service as CapRover does: it reads the whole spec, modifies it and sends it back.
func (c capRover) update(name string, change func(spec, task, container options)) {
	c.t.Helper()
	testbed.Eventually(c.t, patience, func() error {
		var data struct {
			Version swarm.Version
			Spec    options
		}
		if !c.get("/services/"+name, &data) {
			c.t.Fatalf("no service %s", name)
		}
		task := data.Spec["TaskTemplate"].(options)
		container := task["ContainerSpec"].(options)
		change(data.Spec, task, container)
		labels, _ := container["Labels"].(options)
		if labels == nil {
			labels = options{}
		}
		labels["randomLabelForceUpdate"] = fmt.Sprint("after-", data.Version.Index)
		container["Labels"] = labels
		data.Spec["version"] = data.Version.Index
		data.Spec["authconfig"] = options{"username": "", "password": "", "serveraddress": "docker.io/v1"}
		return c.tryUpdate(name, data.Spec)
	})
}

// TestCapRover replays the API requests of CapRover, whose client uses API version 1.30.
func TestCapRover(t *testing.T) {
	t.Parallel()
	h := dockerHost(t)
	c := capRover{dockerode{t, h, "/v1.30"}}

	c.post("/swarm/init", options{"ListenAddr": "0.0.0.0:2377", "AdvertiseAddr": h.IP.String() + ":2377", "ForceNewCluster": false})
	var nodes []swarm.Node
	c.get("/nodes", &nodes)
	if len(nodes) != 1 || nodes[0].ManagerStatus == nil || !nodes[0].ManagerStatus.Leader {
		t.Fatalf("no leader: %+v", nodes)
	}
	node := nodes[0]
	c.post("/nodes/"+node.ID+"/update?", options{
		"version": node.Version.Index, "Name": "first", "Labels": options{"disk": "ssd"}, "Role": node.Spec.Role, "Availability": node.Spec.Availability,
	})

	host := func(port int) options {
		return options{"Protocol": "tcp", "TargetPort": 80, "PublishedPort": port, "PublishMode": "host"}
	}
	socket := options{"Source": "/var/run/docker.sock", "Target": "/var/run/docker.sock", "Type": "bind", "ReadOnly": false, "Consistency": "default"}
	c.create("captain-captain", node.ID, []options{host(3000)}, []options{socket})
	var secrets []swarm.Secret
	if c.get("/secrets?name=captain-salt", &secrets); len(secrets) != 0 {
		t.Fatalf("secrets of a new swarm: %+v", secrets)
	}
	c.post("/secrets/create", options{"Name": "captain-salt", "Labels": options{}, "Data": "c2FsdA=="})
	c.get("/secrets?name=captain-salt", &secrets)
	c.update("captain-captain", func(_, _, container options) {
		container["Secrets"] = []options{{
			"File":     options{"Name": "captain-salt", "UID": "0", "GID": "0", "Mode": 292},
			"SecretID": secrets[0].ID, "SecretName": "captain-salt",
		}}
	})
	var overlay network.Inspect
	if c.get("/networks/captain-overlay-network", &overlay) {
		t.Fatal("a new swarm has its network")
	}
	c.post("/networks/create", options{"Name": "captain-overlay-network", "CheckDuplicate": true, "Driver": "overlay", "Attachable": true})
	c.get("/networks/captain-overlay-network", &overlay)
	join := func(_, task, _ options) { task["Networks"] = []options{{"Target": overlay.ID}} }
	c.update("captain-captain", join)
	c.create("captain-nginx", node.ID, []options{host(80), host(443)}, nil)
	c.update("captain-nginx", join)
	door := c.container("captain-nginx")
	captain := c.container("captain-captain")
	if got := testbed.Must(t, h.Exec(context.Background(), nil, captain, "cat", "/run/secrets/captain-salt")); got != "salt" {
		t.Errorf("the secret is %q", got)
	}

	const app = "srv-captain--shop"
	c.create(app, node.ID, []options{}, nil)
	deploy := func(image string, replicas int) {
		t.Helper()
		c.update(app, func(spec, task, container options) {
			join(spec, task, container)
			container["Image"] = image
			spec["UpdateConfig"] = options{"Order": "start-first"}
			spec["Mode"] = options{"Replicated": options{"Replicas": replicas}}
		})
		c.runs(door, app, image, replicas)
	}
	deploy(testbed.WebV1, 1)
	deploy(testbed.WebV1, 2)
	deploy(testbed.WebV2, 2)
	deploy(testbed.WebV1, 2) // the platform rolls back by deploying the old version again
	if status, _ := c.dial(http.MethodGet, "/services/"+app+"/logs?tail=300&follow=false&timestamps=true&stdout=true&stderr=true", nil); status != http.StatusOK {
		t.Errorf("logs: %d", status)
	}
	c.remove(app)
	c.post("/containers/prune", nil)
	if c.container("captain-nginx") != door || c.container("captain-captain") != captain {
		t.Error("the platform's own containers were replaced")
	}
}

// TestDokploy replays the requests of Dokploy. Dokploy's installer uses the Docker CLI, and Dokploy deploys
// apps by sending complete new specs. Its reverse proxy is a service here, as on installations with several
// nodes.
func TestDokploy(t *testing.T) {
	t.Parallel()
	h := dockerHost(t)
	docker := func(args ...string) { t.Helper(); testbed.Must(t, h.EngineDocker(args...)) }
	docker("swarm", "init", "--advertise-addr", h.IP.String())
	docker("network", "create", "--driver", "overlay", "--attachable", "dokploy-network")
	docker("service", "create", "--detach", "--no-resolve-image", "--name", "dokploy-postgres", "--constraint", "node.role==manager", "--network", "dokploy-network",
		"--env", "POSTGRES_USER=dokploy", "--mount", "type=volume,source=dokploy-postgres-database,target=/var/lib/postgresql/data", testbed.WebV1)
	docker("service", "create", "--detach", "--no-resolve-image", "--name", "dokploy", "--replicas", "1", "--network", "dokploy-network",
		"--mount", "type=bind,source=/var/run/docker.sock,target=/var/run/docker.sock", "--mount", "type=volume,source=dokploy-docker-config,target=/root/.docker",
		"--publish", "published=3000,target=80,mode=host", "--update-parallelism", "1", "--update-order", "stop-first", "--constraint", "node.role == manager",
		"-e", "ADVERTISE_ADDR="+h.IP.String(), testbed.WebV1)

	d := dockerode{t: t, h: h}
	// deploy creates or updates a service as Dokploy does.
	deploy := func(name string, spec options) {
		t.Helper()
		testbed.Eventually(t, patience, func() error {
			var present swarm.Service
			if !d.get("/services/"+name, &present) {
				d.post("/services/create", spec)
				return nil
			}
			spec["version"] = present.Version.Index
			spec["TaskTemplate"].(options)["ForceUpdate"] = present.Spec.TaskTemplate.ForceUpdate + 1
			return d.tryUpdate(name, spec)
		})
	}
	// Dokploy's reverse proxy is not a service but a standalone container on the services' network.
	door := strings.TrimSpace(testbed.Must(t, h.EngineDocker("run", "-d", "--name", "dokploy-traefik", "--restart", "always", "--network", "dokploy-network",
		"-v", "/var/run/docker.sock:/var/run/docker.sock:ro", "-p", "80:80/tcp", "-p", "443:443/tcp", "-p", "443:443/udp", testbed.WebV1)))
	testbed.Eventually(t, patience, func() error { return reach(h, h.IP.String()+":80") })

	app := func(image string, replicas int) {
		t.Helper()
		deploy("shop-web-x1y2z3", options{
			"Name": "shop-web-x1y2z3",
			"TaskTemplate": options{
				"ContainerSpec": options{"Image": image, "Env": []string{"KEY=value"}, "Mounts": []options{}, "HealthCheck": options{"Test": []string{"CMD", "webapp", "healthcheck"}, "Interval": 1000000000}},
				"Networks":      []options{{"Target": "dokploy-network"}},
				"Placement":     options{"Constraints": []string{}},
				"Resources":     options{"Limits": options{}, "Reservations": options{}},
			},
			"Mode":         options{"Replicated": options{"Replicas": replicas}},
			"EndpointSpec": options{"Ports": []options{}},
			"UpdateConfig": options{"Parallelism": 1, "Order": "start-first", "Monitor": 300000000},
		})
		testbed.Eventually(t, patience, func() error {
			var s swarm.Service
			if d.get("/services/shop-web-x1y2z3", &s); s.UpdateStatus != nil && s.UpdateStatus.State != swarm.UpdateStateCompleted {
				return fmt.Errorf("the update is %s: %s", s.UpdateStatus.State, s.UpdateStatus.Message)
			}
			return nil
		})
		d.runs(door, "shop-web-x1y2z3", image, replicas)
	}
	app(testbed.WebV1, 1)
	app(testbed.WebV2, 1)
	app(testbed.WebV2, 2)
	app(testbed.WebV1, 2) // the platform rolls back by deploying the old version again
	d.remove("shop-web-x1y2z3")
}
