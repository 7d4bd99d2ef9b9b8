package httpapi

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/docker/docker/api/types/network"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestOwnNetworks checks that network requests reach the Docker engine unchanged when the node is not in a
// cluster, and that creating a cluster network requires a cluster.
func TestOwnNetworks(t *testing.T) {
	const own = `{"Name":"own","Driver":"bridge"}`
	e := newFakeEngine(t, "1.44", "1.24", func(w http.ResponseWriter, r *http.Request) {
		if body, err := io.ReadAll(r.Body); err != nil || string(body) != own || r.ContentLength != int64(len(own)) {
			t.Errorf("the engine reads %q of %d, %v", body, r.ContentLength, err)
		}
		w.WriteHeader(http.StatusCreated)
	})
	h := newHarness(t, e.host)
	if status, _, body := h.call("POST", "/v1.50/networks/create", own); status != 201 || e.last() != "/v1.44/networks/create" {
		t.Errorf("own: %d %s, engine was asked %q", status, body, e.last())
	}
	for _, wanted := range []string{`{"Name":"o","Driver":"overlay"}`, `{"Name":"o","Scope":"swarm"}`, `{"name":"o","driver":"overlay"}`} {
		status, _, body := h.call("POST", "/networks/create", wanted)
		if status != 503 || !strings.Contains(body, "This node is not a swarm manager") {
			t.Errorf("%s: %d %s", wanted, status, body)
		}
	}
}

// mergedEngine returns a fake Docker engine with the default networks and the local network that represents
// the cluster network "ov". The ID of "bridge" contains an uppercase letter, so that no random cluster ID can
// have the same prefix.
func mergedEngine(t *testing.T, part *atomic.Value) *fakeEngine {
	return newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		path := r.URL.Path[strings.Index(r.URL.Path, "/networks"):]
		switch {
		case r.Method == "GET" && path == "/networks":
			fmt.Fprintf(w, `[{"Name":"bridge","Id":"B0","Driver":"bridge","Scope":"local","Labels":{},"New":1},
				{"Name":"ov","Id":"e0","Driver":"shoal","Scope":"local","Labels":{"com.shoal.network.id":%q}}]`, part.Load())
		case r.Method == "GET" && path == "/networks/e0":
			_, _ = io.WriteString(w, `{"Name":"ov","Id":"e0","Containers":{"c0":{"Name":"one"}}}`)
		case r.Method == "POST" && path == "/networks/prune":
			_, _ = io.WriteString(w, `{"NetworksDeleted":["old"]}`)
		case r.Method == "POST":
			w.WriteHeader(http.StatusCreated)
		case r.Method == "DELETE":
			w.WriteHeader(http.StatusNoContent)
		default:
			_, _ = io.WriteString(w, `{"Name":"bridge","Id":"B0","Scope":"local"}`)
		}
	})
}

// TestMergedNetworks checks that a single list contains both the cluster's networks and the local engine's networks.
func TestMergedNetworks(t *testing.T) {
	var part atomic.Value // the cluster network ID in the label of the engine's corresponding local network
	part.Store("")
	h := newHarness(t, mergedEngine(t, &part).host)
	h.found()
	status, _, body := h.call("POST", "/v1.50/networks/create", `{"Name":"ov","Driver":"overlay","Attachable":true,"Labels":{"a":"b"},"IPAM":{"Driver":"default","Config":[{"Subnet":"10.77.1.0/24"}]}}`)
	var made network.CreateResponse
	if err := json.Unmarshal([]byte(body), &made); status != 201 || err != nil || len(made.ID) != 25 {
		t.Fatalf("create: %d %s", status, body)
	}
	part.Store(made.ID)

	names := func(path string) string {
		t.Helper()
		status, _, body := h.call("GET", path, "")
		var list []network.Summary
		if err := json.Unmarshal([]byte(body), &list); status != 200 || err != nil {
			t.Fatalf("%s: %d %s", path, status, body)
		}
		var out []string
		for _, n := range list {
			out = append(out, n.Name+"/"+n.Scope+"/"+n.Driver)
		}
		return strings.Join(out, " ")
	}
	for path, want := range map[string]string{
		`/networks`: "ingress/swarm/overlay ov/swarm/overlay bridge/local/bridge",
		`/networks?filters={"driver":{"overlay":true},"label":{"a=b":true},"type":{"custom":true},"scope":{"swarm":true}}`: "ov/swarm/overlay bridge/local/bridge", // the fake engine ignores filters
		`/networks?filters={"name":["ov"],"dangling":["true"]}`:                                                            "ov/swarm/overlay bridge/local/bridge",
		`/networks?filters={"id":["` + made.ID[:5] + `"]}`:                                                                 "ov/swarm/overlay bridge/local/bridge",
	} {
		got := names(path)
		if path == "/networks" {
			// The networks are sorted by their random IDs, so the order is not checked.
			if !strings.Contains(got, "ingress/") || !strings.Contains(got, "ov/swarm") || strings.Count(got, " ") != 2 {
				t.Errorf("%s: %s", path, got)
			}
		} else if got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	if status, _, body := h.call("GET", `/networks?filters={"nope":["x"]}`, ""); status != 400 || !strings.Contains(body, "invalid filter 'nope'") {
		t.Errorf("unknown filter: %d %s", status, body)
	}

	for ref, want := range map[string]string{made.ID: "swarm", "ov": "swarm", made.ID[:8]: "swarm", "e0": "swarm", "bridge": "local", "B": "local"} {
		status, _, body := h.call("GET", "/v1.41/networks/"+ref, "")
		if status != 200 || !strings.Contains(body, `"Scope":"`+want+`"`) {
			t.Errorf("inspect %s: %d %s", ref, status, body)
		}
	}
	status, _, body = h.call("GET", "/networks/ov?verbose=true&scope=swarm", "")
	for _, want := range []string{`"Containers":{"c0":{"Name":"one"`, `"Subnet":"10.77.1.0/24","Gateway":"10.77.1.1"`, `"Attachable":true`, `"a":"b"`, `vxlanid_list`} {
		if !strings.Contains(body, want) {
			t.Errorf("inspect: %d %s, want %s", status, body, want)
		}
	}

	for _, c := range []struct {
		method, path, body string
		status             int
		says               string
	}{
		{"GET", "/networks/nosuch", "", 404, "network nosuch not found"},
		{"GET", "/networks/none?scope=swarm", "", 404, "network none not found"},
		{"GET", "/networks/bridge?scope=swarm", "", 200, `"Scope":"swarm","Driver":"bridge"`},
		{"GET", "/networks/bridge", "", 200, `"Id":"B0"`},
		{"GET", "/networks/" + api.HostNetwork, "", 200, `"Name":"host"`},
		{"DELETE", "/networks/" + api.HostNetwork, "", 403, "host is a pre-defined network and cannot be removed"},
		{"GET", "/networks/ov?scope=local", "", 404, "network ov not found"},
		{"POST", "/networks/create", `{"Name":"ov","Driver":"overlay"}`, 409, "network with name ov already exists"},
		{"POST", "/networks/create", `{"Name":"ov","Driver":"bridge"}`, 409, "network with name ov already exists"},
		{"POST", "/networks/create", `{"Name":"host","Driver":"overlay"}`, 403, "host is a pre-defined network and cannot be created"},
		{"POST", "/networks/create", `{"Name":"i","Ingress":true,"Driver":"overlay"}`, 409, "ingress network (ingressingressingressingr) is already present"},
		{"POST", "/networks/create", `{"Name":"o2","Driver":"overlay","Options":{"shiny":""}}`, 201, `"Warning":"these options have no effect on overlay networks: shiny"`},
		{"DELETE", "/networks/o2", "", 204, ""},
		{"POST", "/networks/create", `{"Name":"o2","Driver":"weave","Scope":"swarm"}`, 501, "driver weave"},
		{"POST", "/networks/prune", ``, 200, `{"NetworksDeleted":["ov","old"]`},
		{"DELETE", "/networks/B0", "", 204, ""},
		// the cluster network has already been removed, so its local network now counts as a regular engine network
		{"DELETE", "/networks/ov", "", 204, ""},
		{"DELETE", "/networks/nosuch", "", 404, "network nosuch not found"},
	} {
		if status, _, body := h.call(c.method, c.path, c.body); status != c.status || !strings.Contains(body, c.says) {
			t.Errorf("%s %s: %d %s, want %d %s", c.method, c.path, status, body, c.status, c.says)
		}
	}
}

// TestPruneSparesLabels checks that pruning with a "label!" filter keeps the networks with that label, and
// also keeps the local networks that represent cluster networks.
func TestPruneSparesLabels(t *testing.T) {
	e := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == "GET" && strings.Contains(r.URL.RawQuery, "dangling"):
			_, _ = io.WriteString(w, `[{"Name":"kept","Id":"e1","Labels":{"keep":"1"}}, {"Name":"part","Id":"e2","Labels":{"com.shoal.network.id":"x"}},
				{"Name":"config","Id":"e3","ConfigOnly":true}, {"Name":"young","Id":"e4","Created":"2999-01-01T00:00:00Z"},
				{"Name":"busy","Id":"e5"}, {"Name":"old","Id":"e6"}]`)
		case r.Method == "DELETE" && strings.HasSuffix(r.URL.Path, "/e5"):
			w.WriteHeader(http.StatusForbidden)
		case r.Method == "DELETE":
			w.WriteHeader(http.StatusNoContent)
		default:
			http.NotFound(w, r)
		}
	})
	h := newHarness(t, e.host)
	h.found()
	status, _, body := h.call("POST", `/networks/prune?filters={"label!":{"keep":true},"until":{"1h":true}}`, "")
	if status != 200 || !strings.Contains(body, `"NetworksDeleted":["old"]`) {
		t.Errorf("%d %s", status, body)
	}
}

func TestPick(t *testing.T) {
	net := func(id, name string) *api.Network {
		n := &api.Network{Meta: api.Meta{ID: id}}
		n.Spec.Name = name
		return n
	}
	all := candidates([]engineNetwork{
		{ID: "aa11", Name: "same"},
		{ID: "aa22", Name: "other"},
		{ID: "ff00", Name: "mine", Labels: map[string]string{labelNetwork: "zz1"}},
		{ID: "ff11", Name: "left", Labels: map[string]string{labelNetwork: "gone"}},
	}, []*api.Network{net("zz1", "mine"), net("zz2", "same"), net("other", "x")})
	for _, c := range []struct{ ref, scope, want string }{
		{"aa11", "", "aa11"},
		{"other", "", "other"}, // a complete ID takes precedence over a name
		{"mine", "", "zz1"},
		{"ff00", "", "zz1"}, // the engine's local ID of the cluster network
		{"left", "", "ff11"},
		{"same", "swarm", "zz2"},
		{"same", "local", "aa11"},
		{"same", "", "network same is ambiguous (2 matches found on name)"},
		{"aa", "", "network aa is ambiguous (2 matches found based on ID prefix)"},
		{"aa2", "", "aa22"},
		{"zz", "local", "network zz not found"},
		{"nope", "", "network nope not found"},
	} {
		got, err := pick(c.ref, c.scope, all)
		if is := got.id; err != nil && err.Error() != c.want || err == nil && is != c.want {
			t.Errorf("%q in %q: %q, %v; want %s", c.ref, c.scope, got.id, err, c.want)
		}
	}
}

// TestNameOfTheEngines checks that a cluster network cannot have the same name as a local network of the
// Docker engine.
func TestNameOfTheEngines(t *testing.T) {
	e := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `[{"Name":"lan","Id":"l0","Driver":"bridge","Scope":"local","Labels":{}}]`)
	})
	h := newHarness(t, e.host)
	h.found()
	if status, _, body := h.call("POST", "/networks/create", `{"Name":"lan","Driver":"overlay"}`); status != 409 || !strings.Contains(body, "network with name lan already exists") {
		t.Errorf("%d %s", status, body)
	}
}

// TestTwoCounterparts covers an engine that has two local networks for one cluster network: the current local
// network, and an older one from before the cluster network had IPv6.
func TestTwoCounterparts(t *testing.T) {
	label := map[string]string{labelNetwork: "c1"}
	old, now := engineNetwork{ID: "old", Name: "back", Labels: label}, engineNetwork{ID: "now", Name: "back-c1", Labels: label, EnableIPv6: true}
	for _, local := range [][]engineNetwork{{old, now}, {now, old}} {
		all := candidates(local, []*api.Network{{Meta: api.Meta{ID: "c1"}}})
		if len(all) != 1 || all[0].engineID != "now" || !slices.Equal(all[0].otherIDs, []string{"old"}) {
			t.Errorf("%+v", all)
		}
		all = candidates(local, []*api.Network{{Meta: api.Meta{ID: "c1"}, FormerIPv6: netip.MustParsePrefix("fd00::/96")}})
		if len(all) != 1 || all[0].engineID != "old" || !slices.Equal(all[0].otherIDs, []string{"now"}) {
			t.Errorf("after IPv6 was turned off: %+v", all)
		}
	}
}

// TestRemovedNetworkIsGone covers the time in which the engine still has the network that backed a removed cluster
// network, as it does right after "stack rm".
func TestRemovedNetworkIsGone(t *testing.T) {
	e := newFakeEngine(t, "1.41", "1.12", func(w http.ResponseWriter, _ *http.Request) {
		_, _ = io.WriteString(w, `[
			{"Name":"shop","Id":"E0","Labels":{"com.shoal.network.id":"removed","com.shoal.cluster.id":"clusterclusterclusterclus"}},
			{"Name":"foreign","Id":"E1","Labels":{"com.shoal.network.id":"other","com.shoal.cluster.id":"another"}}]`)
	})
	h := newHarness(t, e.host)
	h.found()
	if _, _, body := h.call("GET", "/networks", ""); strings.Contains(body, `"shop"`) || !strings.Contains(body, `"foreign"`) {
		t.Errorf("the list must have the network of another cluster, but not the removed network: %s", body)
	}
	for _, step := range []struct {
		method, path, body string
		status             int
	}{
		{"GET", "/networks/shop", "", 404},
		{"POST", "/networks/shop/disconnect", `{"Container":"c"}`, 200},
		{"POST", "/networks/create", `{"Name":"shop","Driver":"overlay"}`, 201},
		{"GET", "/networks/shop", "", 200},
		{"DELETE", "/networks/shop", "", 204},
	} {
		if status, _, body := h.call(step.method, step.path, step.body); status != step.status {
			t.Errorf("%s %s: %d %s, want %d", step.method, step.path, status, body, step.status)
		}
	}
}
