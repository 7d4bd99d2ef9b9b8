package httpapi

import (
	"encoding/json"
	"net/http"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/registry"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// usedEngine is an engine on which Docker Compose has left a network or a container. Its registry requires a login.
type usedEngine struct {
	mu         sync.Mutex
	networks   []network.Summary
	containers []container.Summary
	restart    container.RestartPolicyMode
}

func (e *usedEngine) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	e.mu.Lock()
	defer e.mu.Unlock()
	w.Header().Set("Content-Type", "application/json")
	login, _ := registry.DecodeAuthConfig(r.Header.Get(registry.AuthHeader))
	var answer any = struct{}{}
	switch path := apiVersionPrefix.ReplaceAllString(r.URL.Path, ""); {
	case path == "/info", path == "/_ping", path == "/auth":
	case path == "/networks":
		answer = append([]network.Summary{}, e.networks...)
	case path == "/networks/proxy" && len(e.networks) > 0:
		answer = e.networks[0]
		if r.Method == http.MethodDelete {
			e.networks = nil
		}
	case path == "/containers/json":
		answer = append([]container.Summary{}, e.containers...)
	case path == "/containers/old/json":
		answer = container.ContainerJSONBase{HostConfig: &container.HostConfig{RestartPolicy: container.RestartPolicy{Name: e.restart}}}
	case strings.HasPrefix(path, "/distribution/") && login.Password != "":
		answer = map[string]any{"Descriptor": map[string]string{"digest": numberedDigest(1)}}
	default:
		w.WriteHeader(http.StatusNotFound)
		answer = map[string]string{"message": "not found"}
	}
	_ = json.NewEncoder(w).Encode(answer) // The client reports an incomplete response.
}

func (e *usedEngine) newUser(t *testing.T, file string) projectUser {
	h := newHarness(t, newFakeEngine(t, "1.41", "1.12", e.ServeHTTP).host)
	h.found()
	return h.newProjectUser(h.startRecording(), map[string]string{"shop/compose.yaml": file})
}

func (e *usedEngine) addContainer(mount container.MountPoint) {
	e.mu.Lock()
	defer e.mu.Unlock()
	e.containers = append(e.containers, container.Summary{
		ID: "old", Names: []string{"/shop-web-1"}, State: container.StateRunning, Mounts: []container.MountPoint{mount},
		Labels: map[string]string{"com.docker.compose.project": "shop", "com.docker.compose.service": "web"},
	})
}

// pasteDocker has the effect of the docker command that an output suggests.
func (e *usedEngine) pasteDocker(u projectUser, out string) {
	e.mu.Lock()
	defer e.mu.Unlock()
	switch command := u.findAdvice(out, `run "(docker [^"]+)"`)[0][1]; command {
	case "docker stop shop-web-1":
		e.containers[0].State = container.StateExited
	case "docker update --restart=no shop-web-1":
		e.restart = container.RestartPolicyDisabled
	default:
		u.Fatalf("unexpected command %q", command)
	}
}

func TestAdviceAboutLocalNetworksCanBePasted(t *testing.T) {
	for driver, want := range map[string][]string{
		"bridge":  {`"overlay"`, `"Internal": true`, `"EnableIPv6": true`, "172.28.0.0/24"},
		"macvlan": {`"macvlan"`, `"swarm"`},
	} {
		t.Run(driver, func(t *testing.T) {
			e := &usedEngine{networks: []network.Summary{{
				ID: "proxy", Name: "proxy", Scope: "local", Driver: driver, Internal: true, EnableIPv6: true,
				IPAM: network.IPAM{Config: []network.IPAMConfig{{Subnet: "172.28.0.0/24"}, {Subnet: "fd00:28::/64"}}},
			}}}
			u := e.newUser(t, webWith("networks: {proxy: {ipv4_address: 172.28.0.9}}")+"networks: {proxy: {external: true}}")
			for node := range u.store.View().Nodes.All() {
				node = api.Clone(node)
				node.Features = append(slices.Clone(node.Features), api.FeatureIPv6)
				u.put(node)
			}
			u.pasteCommands(u.output("shop", upOffline, 1), "network")
			u.run("shop", upOffline, 0, "!does not get its address")
			u.run("shop", "network inspect proxy", 0, want...)
		})
	}
}

func TestAdviceAboutContainersCanBePasted(t *testing.T) {
	t.Run("restart always", func(t *testing.T) {
		e := &usedEngine{restart: container.RestartPolicyAlways}
		u := e.newUser(t, webWith("init: true"))
		e.addContainer(container.MountPoint{})
		e.pasteDocker(u, u.output("shop", planOfCompose, 0))
		u.run("shop", upOffline, 0, "!shop-web-1")
	})
	t.Run("writer", func(t *testing.T) {
		e := &usedEngine{}
		u := e.newUser(t, webWith("volumes: ['./data:/srv']"))
		u.write("shop/data/a", "a")
		e.addContainer(container.MountPoint{RW: true, Source: filepath.Join(u.root, "shop/data")})
		e.pasteDocker(u, u.output("shop", planOfCompose, 0))
		u.run("shop", upOffline, 0, "!shop-web-1")
	})
	t.Run("anonymous volume", func(t *testing.T) {
		e := &usedEngine{}
		u := e.newUser(t, webWith("volumes: [/srv]"))
		volume := strings.Repeat("1a", 32)
		e.addContainer(container.MountPoint{Name: volume, Destination: "/srv"})
		out := u.output("shop", planOfCompose, 0)
		e.pasteDocker(u, out)
		match := u.findAdvice(out, `declare a volume with "([^"]+)", and mount it at (\S+),`)[0]
		u.write("shop/compose.yaml", webWith("volumes: ['old:"+match[2]+"']")+"volumes: {old: "+match[1]+"}")
		u.run("shop", upOffline, 0, "!shop-web-1")
		u.run("shop", "service inspect shop_web", 0, volume)
	})
}
