package dns

import (
	"encoding/json"
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// twoStacks returns a node state with two stacks, a and z, deployed from the same file. Each stack has the
// services api and db on its own network and on a shared network. On the shared network, a service without a
// stack and a standalone container are also named db. The api tasks run on this node, each attached to its
// networks in the given order.
func twoStacks(order func(own, shared api.Attachment) []api.Attachment) *api.NodeState {
	s := &api.NodeState{
		Tasks: map[string]*api.Assignment{}, Networks: map[string]*api.Network{}, Endpoints: map[string]*api.Endpoint{},
		Remotes: map[string]*api.Remote{"g1": {TaskID: "g1", NodeID: "n2", Networks: []api.Attachment{at("shared", "10.0.0.99")}, Names: []string{"db"}}},
	}
	network := func(id string) {
		n := &api.Network{Meta: api.Meta{ID: id}}
		n.Spec.Name = id
		s.Networks[id] = n
	}
	network("shared")
	service := func(stack, name, prefix, last string, aliases ...string) {
		e := &api.Endpoint{ServiceID: stack + name, ServiceName: name, Stack: stack, Names: []api.ServiceNames{{NetworkID: "shared", Aliases: aliases}}}
		on := []api.Attachment{at("shared", "10.0.0."+prefix+last, aliases...)}
		if stack != "" {
			e.ServiceName = stack + "_" + name
			own := at(stack+"_default", "10.0."+prefix+"."+last, aliases...)
			e.Names, on = append(e.Names, api.ServiceNames{NetworkID: own.NetworkID, Aliases: aliases}), order(own, on[0])
		}
		e.Backends = []api.Backend{backend("t"+e.ServiceID, "n2", 1, []string{"host-" + name}, on...)}
		s.Endpoints[e.ServiceID] = e
		if name == "api" {
			r := &api.Revision{}
			if stack != "" {
				r.Spec.Labels = map[string]string{api.StackLabel: stack}
			}
			s.Tasks[e.ServiceID] = &api.Assignment{Task: &api.Task{Meta: api.Meta{ID: e.ServiceID}, ServiceID: e.ServiceID, Networks: on}, Revision: r}
		}
	}
	for prefix, stack := range map[string]string{"1": "a", "2": "z"} {
		network(stack + "_default")
		service(stack, "api", prefix, "1", "api")
		service(stack, "db", prefix, "2", "db", "store")
	}
	service("a", "cache", "1", "3", "cache")
	service("", "api", "3", "1")
	service("", "db", "3", "2")
	service("", "probe", "3", "3", "cache")
	return s
}

// TestStacks checks that short service names resolve to the services of the client's own stack, regardless of
// the order of its networks.
func TestStacks(t *testing.T) {
	orders := map[string]func(own, shared api.Attachment) []api.Attachment{
		"own first":    func(own, shared api.Attachment) []api.Attachment { return []api.Attachment{own, shared} },
		"shared first": func(own, shared api.Attachment) []api.Attachment { return []api.Attachment{shared, own} },
		"shared alone": func(_, shared api.Attachment) []api.Attachment { return []api.Attachment{shared} },
	}
	for name, order := range orders {
		t.Run(name, func(t *testing.T) {
			z := Compile(twoStacks(order), nil)
			b, err := json.Marshal(z)
			if err != nil {
				t.Fatal(err)
			}
			saved := &Zone{}
			if err := json.Unmarshal(b, saved); err != nil {
				t.Fatal(err)
			}
			for _, z := range []*Zone{z, saved} {
				for from, want := range map[string]map[string][]string{
					"10.0.0.11": {"db": {"10.0.0.12", "10.0.1.2"}, "tasks.store": {"10.0.0.12", "10.0.1.2"}, "host-db": {"10.0.0.12", "10.0.1.2"}, "db.shared": {"10.0.0.12"}, "z_db": {"10.0.0.22"}},
					"10.0.0.21": {"db": {"10.0.0.22", "10.0.2.2"}, "tasks.db": {"10.0.0.22", "10.0.2.2"}, "a_db": {"10.0.0.12"}, "cache": {"10.0.0.13", "10.0.0.33"}},
					"10.0.0.31": {"db": {"10.0.0.32"}, "store": {"10.0.0.12", "10.0.0.22"}, "cache": {"10.0.0.33"}},
				} {
					for name, any := range want {
						got, _ := z.Lookup(z.Askers[netip.MustParseAddr(from)], name)
						if len(got) == 0 || slices.ContainsFunc(got, func(a netip.Addr) bool { return !slices.Contains(any, a.String()) }) {
							t.Errorf("%s asks for %s: %v, want of %v", from, name, got, any)
						}
					}
				}
			}
		})
	}
}

// TestStackWithoutAddress checks that the name of a stack's service that has no tasks does not resolve to a
// service of the same name in another stack.
func TestStackWithoutAddress(t *testing.T) {
	s := twoStacks(func(own, shared api.Attachment) []api.Attachment { return []api.Attachment{shared, own} })
	s.Endpoints["zdb"].Backends = nil
	z := Compile(s, nil)
	if got, known := z.Lookup(z.Askers[netip.MustParseAddr("10.0.0.21")], "db"); len(got) > 0 || !known {
		t.Errorf("db without tasks: %v, known: %v", got, known)
	}
}
