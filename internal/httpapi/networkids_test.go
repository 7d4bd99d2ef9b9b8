package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/docker/docker/api/types/network"
)

// attached is a fake Docker engine with a container "c". The container is connected to the engine's own
// bridge network and to the local network that represents the cluster network "ov".
type attached struct {
	*fakeEngine
	part, bridge string // the engine's IDs of the two networks

	mu      sync.Mutex
	cluster string // the cluster-wide ID of the network "ov"
	running bool
	refuse  bool // if true, the engine rejects requests to connect a container to a network
	did     []string
}

func newAttached(t *testing.T) *attached {
	a := &attached{part: strings.Repeat("e0", 32), bridge: strings.Repeat("b0", 32), running: true}
	a.fakeEngine = newFakeEngine(t, "1.41", "1.12", a.serve)
	return a
}

func (a *attached) serve(w http.ResponseWriter, r *http.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	on := fmt.Sprintf(`{"Networks":{"ov":{"NetworkID":%q,"Aliases":["was"]},"bridge":{"NetworkID":%q}}}`, a.part, a.bridge)
	_, path, _ := splitVersion(r.URL.Path)
	switch {
	case path == "/networks":
		fmt.Fprintf(w, `[{"Name":"bridge","Id":%q},{"Name":"ov","Id":%q,"Labels":{"com.shoal.network.id":%q}}]`, a.bridge, a.part, a.cluster)
	case path == "/containers/json":
		fmt.Fprintf(w, `[{"Id":"c0","New":1,"NetworkSettings":%s}]`, on)
	case strings.HasPrefix(path, "/containers/c"):
		fmt.Fprintf(w, `{"Id":"c0","Name":"/c","New":1,"State":{"Running":%t},"NetworkSettings":%s}`, a.running, on)
	case path == "/containers/free/json":
		_, _ = io.WriteString(w, `{"Name":"/free","State":{"Running":true},"NetworkSettings":{"Networks":{}}}`)
	case path == "/system/df":
		fmt.Fprintf(w, `{"Containers":[{"Id":"c0","NetworkSettings":%s}]}`, on)
	case path == "/events":
		fmt.Fprintf(w, `{"Type":"network","Action":"connect","Actor":{"ID":%q,"Attributes":{"name":"ov"}},"timeNano":5}`+"\n", a.part)
		fmt.Fprintf(w, `{"Type":"network","Action":"connect","Actor":{"ID":%q,"Attributes":{"name":"bridge"}},"timeNano":6}`+"\n", a.bridge)
		_, _ = io.WriteString(w, `{"Type":"container","Action":"start","Actor":{"ID":"c0","Attributes":{"name":"c"}},"timeNano":7}`+"\n")
	case strings.HasPrefix(path, "/networks/"):
		var req network.ConnectOptions
		_ = json.NewDecoder(r.Body).Decode(&req)
		did := path + " " + req.Container
		if s := req.EndpointConfig; s != nil {
			did += fmt.Sprint(" ", s.Aliases, s.NetworkID)
		}
		a.did = append(a.did, did)
		if a.refuse && req.EndpointConfig != nil && !slices.Contains(req.EndpointConfig.Aliases, "was") {
			w.WriteHeader(http.StatusBadRequest)
			_, _ = io.WriteString(w, `{"message":"no such address"}`)
		}
	default:
		w.WriteHeader(http.StatusNotFound)
	}
}

func (a *attached) set(change func()) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.did = nil
	change()
}

func (a *attached) found(t *testing.T) *harness {
	t.Helper()
	h := newHarness(t, a.host)
	h.found()
	status, _, body := h.call("POST", "/v1.50/networks/create", `{"Name":"ov","Driver":"overlay","Attachable":true}`)
	var made network.CreateResponse
	if err := json.Unmarshal([]byte(body), &made); status != 201 || err != nil {
		t.Fatalf("create: %d %s", status, body)
	}
	a.set(func() { a.cluster = made.ID })
	return h
}

// TestContainersNameTheClustersNetworks checks that responses, filters and events for containers use the same
// network IDs that "network ls" shows.
func TestContainersNameTheClustersNetworks(t *testing.T) {
	a := newAttached(t)
	h := a.found(t)
	for _, path := range []string{"/containers/json", "/containers/c0/json", "/system/df", `/containers/json?filters={"is-task":["false"]}`} {
		_, _, body := h.call("GET", "/v1.50"+path, "")
		if !strings.Contains(body, `"NetworkID":"`+a.cluster+`"`) || !strings.Contains(body, `"NetworkID":"`+a.bridge+`"`) || strings.Contains(body, a.part) || path != "/system/df" && !strings.Contains(body, `"New":1`) {
			t.Errorf("%s: %s", path, body)
		}
	}
	for ref, want := range map[string]bool{a.cluster: true, a.cluster[:12]: true, "ov": true, a.bridge: false, "none": false} {
		h.call("GET", `/v1.50/containers/json?filters={"network":["`+ref+`"]}`, "")
		if asked := a.last(); strings.Contains(asked, a.part) != want || !strings.Contains(asked, ref) {
			t.Errorf("by %s the engine was asked %s", ref, asked)
		}
	}
	for filter, want := range map[string]string{
		`"network":["` + a.cluster + `"]`: "connect " + a.cluster,
		`"network":["bridge"]`:            "connect " + a.bridge,
		`"type":["network"]`:              "connect " + a.cluster + " connect " + a.bridge + " start c0", // the fake engine ignores filters
	} {
		_, _, body := h.call("GET", `/v1.50/events?since=0&until=1&filters={`+filter+`}`, "")
		var got []string
		for dec := json.NewDecoder(strings.NewReader(body)); dec.More(); {
			var m struct {
				Action string
				Actor  struct{ ID string }
			}
			if err := dec.Decode(&m); err != nil {
				t.Fatal(err)
			}
			got = append(got, m.Action+" "+m.Actor.ID)
		}
		if strings.Join(got, " ") != want {
			t.Errorf("%s: %q, want %q", filter, got, want)
		}
	}
}

// TestConnect checks that connecting a container to a cluster network works as it does in Docker Swarm,
// although the engine does not behave that way for other networks.
func TestConnect(t *testing.T) {
	a := newAttached(t)
	h := a.found(t)
	connect := func(container string) (int, string) {
		status, _, body := h.call("POST", "/v1.50/networks/ov/connect", `{"Container":"`+container+`","EndpointConfig":{"Aliases":["new"],"NetworkID":"`+a.cluster+`"}}`)
		return status, body
	}
	check := func(what string, status, wantStatus int, body, wantBody string, want ...string) {
		t.Helper()
		a.mu.Lock()
		defer a.mu.Unlock()
		if status != wantStatus || !strings.Contains(body, wantBody) || !slices.Equal(a.did, want) {
			t.Errorf("%s: %d %s, the engine did %q", what, status, body, a.did)
		}
	}
	status, body := connect("free")
	check("one that is not on it", status, 200, body, "", "/networks/ov/connect free [new]")
	a.set(func() {})
	status, body = connect("c")
	check("one that runs on it", status, 409, body, "c is already attached to network ov")
	a.set(func() { a.running = false })
	status, body = connect("c")
	check("one that is to be on it", status, 200, body, "", "/networks/ov/disconnect c", "/networks/ov/connect c [new]")
	a.set(func() { a.refuse = true })
	status, body = connect("c")
	check("settings that the engine refuses", status, 400, body, "no such address",
		"/networks/ov/disconnect c", "/networks/ov/connect c [new]", "/networks/ov/connect c [was]"+a.part)
}
