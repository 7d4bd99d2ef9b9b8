package dns

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// limited returns the state of twoStacks after a user who is restricted to stack z has deployed that stack
// with DNS names that other stacks also use.
func limited() *api.NodeState {
	s := twoStacks(func(own, shared api.Attachment) []api.Attachment { return []api.Attachment{own, shared} })
	s.Networks["z_default"].Spec.Labels = map[string]string{api.StackLabel: "z"}
	for _, e := range s.Endpoints {
		if e.Stack == "z" {
			e.Scope = &api.Scope{Stack: "z"}
		}
	}
	more := []string{"a_db", "A_Db.", "probe", "cache", "smtp", "smtp.example.com", "db"}
	db := s.Endpoints["zdb"]
	for i := range db.Names {
		db.Names[i].Aliases = more
	}
	b := &db.Backends[0]
	b.Hosts = []string{"0123456789ab", "mail.example.com.", "a_api", "db.shared", "tasks.probe", "host-smtp"}
	for i := range b.Networks {
		b.Networks[i].Aliases = append([]string{"a_api"}, more...) // aliases from an older revision of the service
	}
	// A standalone container is on the networks of both stacks, as a reverse proxy would be.
	s.Node = &api.Node{Meta: api.Meta{ID: "n1"}}
	s.Remotes["proxy"] = &api.Remote{TaskID: "proxy", NodeID: "n1", Names: []string{"proxy"}, Networks: []api.Attachment{
		at("z_default", "10.0.2.90"), at("a_default", "10.0.1.90"),
	}}
	s.Remotes["g2"] = &api.Remote{TaskID: "g2", NodeID: "n2", Networks: []api.Attachment{at("shared", "10.0.0.98")}, Names: []string{"registry"}}
	label := func(id, name string, addr string, canary *api.Canary) {
		s.Endpoints[id] = &api.Endpoint{
			ServiceID: id, ServiceName: name, Scope: &api.Scope{Stack: "z"}, Canary: canary, Names: []api.ServiceNames{{NetworkID: "shared", Aliases: []string{"store2"}}},
			Backends: []api.Backend{backend("t"+id, "n2", 1, []string{"host-db"}, at("shared", addr))},
		}
		if canary == nil {
			s.Endpoints[id].Stack = "z"
		}
	}
	label("c1", "z_db-canary", "10.0.0.24", &api.Canary{Of: "z_db"})
	label("l1", "registry", "10.0.0.25", nil) // This service's name does not start with the name of its stack.
	label("l2", "Wiki", "10.0.0.26", nil)
	s.Endpoints["zapi"].Names[0].Aliases = []string{"api", "wiki"}
	return s
}

// TestScope checks that a user who is restricted to one stack cannot take over the DNS names of other stacks.
func TestScope(t *testing.T) {
	a, z, none, proxy := "10.0.0.11", "10.0.0.21", "10.0.0.31", "10.0.2.90"
	zone := Compile(limited(), nil)
	b, err := json.Marshal(zone)
	if err != nil {
		t.Fatal(err)
	}
	saved := &Zone{}
	if err := json.Unmarshal(b, saved); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		from, name string
		want       []string
	}{
		// Full names of services outside the restricted stack, in every spelling.
		{none, "a_db", []string{"10.0.0.12"}},
		{none, "A_DB.", []string{"10.0.0.12"}},
		{none, "tasks.a_db", []string{"10.0.0.12"}},
		{none, "a_db.shared", []string{"10.0.0.12"}},
		{none, "a_api", []string{"10.0.0.11"}},
		{none, "probe", []string{"10.0.0.33"}},
		{none, "tasks.probe", []string{"10.0.0.33"}},
		{a, "probe", []string{"10.0.0.33"}},
		{a, "a_db", []string{"10.0.1.2"}},
		{a, "db.shared", []string{"10.0.0.12"}},
		{a, "wiki", []string{"10.0.0.26"}}, // This service was also deployed by a user who is restricted to one stack.
		// The client is on the restricted stack's network first, and on the network of the requested service second.
		{proxy, "a_db", []string{"10.0.1.2"}},
		{proxy, "a_api", []string{"10.0.1.1"}},
		{proxy, "a_db.a_default", []string{"10.0.1.2"}},
		// Aliases and standalone containers outside the restricted stack.
		{none, "cache", []string{"10.0.0.33"}},
		{none, "host-db", []string{"10.0.0.32"}},
		{none, "registry", []string{"10.0.0.98"}},
		{a, "store", []string{"10.0.1.2"}},
		// The restricted stack's own names resolve to its service as long as nothing else uses them.
		{none, "z_db", []string{"10.0.0.22"}},
		{none, "tasks.z_db", []string{"10.0.0.22"}},
		{none, "z_db.1.tzdb", []string{"10.0.0.22"}},
		{none, "z_db-canary", []string{"10.0.0.24"}},
		{none, "smtp", []string{"10.0.0.22"}},
		{none, "host-smtp", []string{"10.0.0.22"}},
		{none, "0123456789ab", []string{"10.0.0.22"}},
		{proxy, "smtp", []string{"10.0.2.2"}},
		// An alias that contains a dot resolves, because it was authorized when it was added to the service.
		{none, "smtp.example.com", []string{"10.0.0.22"}},
		// A hostname that contains a dot was not authorized, so it does not resolve for clients outside the stack.
		{none, "mail.example.com", []string{unknown}},
		{a, "mail.example.com", []string{unknown}},
		{z, "mail.example.com", []string{"10.0.2.2"}},
		{proxy, "mail.example.com", []string{"10.0.2.2"}},
		// For clients inside the restricted stack, names resolve as they would without the restriction.
		{z, "a_db", []string{"10.0.2.2"}},
		{z, "probe", []string{"10.0.2.2"}},
		{z, "wiki", []string{"10.0.0.21", "10.0.0.26"}},
		{z, "registry", []string{"10.0.0.25"}},
	} {
		for _, zone := range []*Zone{zone, saved} {
			addrs, known := zone.Lookup(zone.Askers[netip.MustParseAddr(c.from)], c.name)
			var got []string
			if !known {
				got = []string{unknown}
			}
			for _, a := range addrs {
				got = append(got, a.String())
			}
			if !slices.Equal(got, c.want) {
				t.Errorf("%s asks for %s: %v, want %v", c.from, c.name, got, c.want)
			}
		}
	}
	for addr, want := range map[string]string{"10.0.0.12": "a_db.1.tadb.shared", "10.0.0.22": "z_db.1.tzdb.shared", "10.0.0.98": "registry.shared"} {
		if got, _ := zone.Reverse(zone.Askers[netip.MustParseAddr(none)], netip.MustParseAddr(addr)); got != want {
			t.Errorf("name of %s: %s, want %s", addr, got, want)
		}
	}
}

// TestScopeOfClient checks that a canary task can resolve the DNS names of its stack.
func TestScopeOfClient(t *testing.T) {
	s := limited()
	s.Tasks["tc1"] = &api.Assignment{
		Task: &api.Task{Networks: s.Endpoints["c1"].Backends[0].Networks}, Revision: &api.Revision{}, Scope: &api.Scope{Stack: "z"},
	}
	zone := Compile(s, nil)
	if got, _ := zone.Lookup(zone.Askers[netip.MustParseAddr("10.0.0.24")], "db"); !slices.Equal(got, []netip.Addr{netip.MustParseAddr("10.0.0.22")}) {
		t.Errorf("db: %v", got)
	}
}

// TestScopeChangesNothingForOthers adds random services of a restricted stack to a cluster with other random
// services. For clients in other stacks, every name of the other services must resolve as before.
func TestScopeChangesNothingForOthers(t *testing.T) {
	const seed = 1
	r := rand.New(rand.NewPCG(seed, 0))
	words := []string{"db", "Web", "a_db", "a_web", "b_db", "mail.example.com", "a_db.n1", "tasks.db", "tasks.a_web.n0", "x"}
	word := func() string { return words[r.IntN(len(words))] }
	some := func() (out []string) {
		for range r.IntN(4) {
			out = append(out, word())
		}
		return out
	}
	for round := range 300 {
		s := &api.NodeState{Tasks: map[string]*api.Assignment{}, Networks: map[string]*api.Network{}, Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{}}
		for i, stack := range []string{"", "a", "b"} {
			n := &api.Network{Meta: api.Meta{ID: fmt.Sprint("n", i)}}
			n.Spec.Name, n.Spec.Labels = n.ID, map[string]string{api.StackLabel: stack}
			s.Networks[n.ID] = n
		}
		taken := map[string]bool{}
		add := func(i int, stack string, scope *api.Scope) {
			name := []string{"db", "web", "x", "a_db", "a_web", "b_db", "b_web"}[r.IntN(7)]
			if taken[name] {
				return
			}
			taken[name] = true
			id := fmt.Sprint("s", i)
			e := &api.Endpoint{ServiceID: id, ServiceName: name, Stack: stack, Scope: scope}
			on := []api.Attachment{}
			for _, n := range r.Perm(3)[:1+r.IntN(3)] {
				on = append(on, at(fmt.Sprint("n", n), fmt.Sprintf("10.0.%d.%d", n, i+1), some()...))
				e.Names = append(e.Names, api.ServiceNames{NetworkID: fmt.Sprint("n", n), Aliases: some()})
			}
			e.Backends = []api.Backend{backend("t"+id, "n2", 1, some(), on...)}
			s.Endpoints[id] = e
			rev := &api.Revision{}
			rev.Spec.Labels = map[string]string{api.StackLabel: stack}
			s.Tasks[id] = &api.Assignment{Task: &api.Task{Meta: api.Meta{ID: id}, Networks: on}, Revision: rev, Scope: scope}
		}
		for i := range 3 {
			add(i, []string{"", "a"}[r.IntN(2)], nil)
		}
		if len(s.Endpoints) == 0 {
			continue
		}
		before := Compile(s, nil)
		for i := range 3 {
			add(i+3, []string{"b", ""}[r.IntN(2)], &api.Scope{Stack: "b"})
		}
		after := Compile(s, nil)
		if !reflect.DeepEqual(after, Compile(s, nil)) {
			t.Fatalf("seed %d, round %d: one state compiles to two zones", seed, round)
		}
		for addr, client := range before.Askers {
			for _, name := range append([]string{"web", "a_db.n0", "tasks.a_db", "x.n2"}, words...) {
				// A name that starts with a stack's name belongs to that stack, even if another service also uses it.
				if got, known := before.Lookup(client, name); known && name != "b_db" {
					if now, _ := after.Lookup(client, name); !slices.Equal(now, got) {
						t.Errorf("seed %d, round %d: %s of stack %q asks for %s: %v, before %v", seed, round, addr, client.Stack, name, now, got)
					}
				}
			}
		}
	}
}
