package lb

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestListening checks that connections go to the tasks that are listening on the port, if there are any.
func TestListening(t *testing.T) {
	open, closed := &api.Listening{Open: []uint16{80}}, &api.Listening{Closed: []uint16{80}}
	one := &api.Listening{Open: []uint16{443}, Closed: []uint16{80}} // this task listens on port 443, but never on port 80
	for _, c := range []struct {
		name     string
		tasks    []*api.Listening
		fresh    []*api.Listening // the tasks of a canary, which gets half of the clients
		wakes    bool
		port     string // addresses of tasks behind TCP port 80
		http     string // the IDs of the tasks that answer HTTP requests, including the canary's tasks
		vip, udp string
	}{
		{name: "nobody looked", tasks: []*api.Listening{nil, nil}, port: "1 2", http: "1 2", vip: "1 2", udp: "1 2"},
		{name: "one still starts", tasks: []*api.Listening{open, closed}, port: "1", http: "1", vip: "1 2", udp: "1 2"},
		{name: "none ever listens", tasks: []*api.Listening{closed, closed}, port: "1 2", http: "1 2", vip: "1 2", udp: "1 2"},
		{name: "none listens there", tasks: []*api.Listening{one, one}, port: "1 2", http: "1 2", vip: "1 2", udp: "1 2"},
		{name: "the first one starts, and a client waits", tasks: []*api.Listening{closed}, wakes: true, vip: "1", udp: "1"},
		{name: "it has started", tasks: []*api.Listening{open}, wakes: true, port: "1", http: "1", vip: "1", udp: "1"},
		{name: "a client waits for a port on which nothing listens", tasks: []*api.Listening{one}, wakes: true, port: "1", http: "1", vip: "1", udp: "1"},
		{name: "a new version starts", tasks: []*api.Listening{nil}, fresh: []*api.Listening{closed}, port: "1", http: "1", vip: "1", udp: "1 5"},
		{name: "it has started, too", tasks: []*api.Listening{nil}, fresh: []*api.Listening{open}, port: "1 5", http: "1 5", vip: "1 5", udp: "1 5"},
		{name: "only the new version wakes", tasks: nil, fresh: []*api.Listening{nil}, wakes: true, port: "5", http: "5", vip: "5", udp: "5"},
	} {
		s := small()
		backends := func(from int, all []*api.Listening) (out []api.Backend) {
			for i, l := range all {
				id := fmt.Sprint(from + i)
				out = append(out, api.Backend{TaskID: id, Listening: l, Networks: []api.Attachment{attach("ing", "10.0.0."+id+"/24")}})
			}
			return out
		}
		e := &api.Endpoint{
			ServiceID: "front", ServiceName: "front", Ports: s.Endpoints["front"].Ports, VIPs: s.Endpoints["front"].VIPs[:1],
			HTTP: map[string]string{api.HTTPLabel: "a.test"}, Backends: backends(1, c.tasks),
		}
		if c.wakes {
			e.Wake = &api.Wake{}
		}
		s.Endpoints = map[string]*api.Endpoint{"front": e}
		if c.fresh != nil {
			s.Endpoints["next"] = &api.Endpoint{ServiceID: "next", ServiceName: "next", Canary: &api.Canary{Of: "front", Share: 50}, Backends: backends(5, c.fresh)}
		}
		table := Compile(s, nil)
		show := func(all []string) (out string) {
			for i, a := range all {
				if i > 0 {
					out += " "
				}
				out += a[len(a)-1:]
			}
			return out
		}
		var tasks, vip []string
		for _, b := range append(table.HTTP[0].Backends, table.HTTP[0].New...) {
			tasks = append(tasks, b.Task)
		}
		for _, a := range table.VIPs[0].Backends {
			vip = append(vip, a.String())
		}
		got := map[string]string{"http": show(tasks), "vip": show(vip)}
		for _, p := range table.Ports {
			var all []string
			for _, a := range p.Backends {
				all = append(all, a.String())
			}
			got[p.Protocol] = show(all)
		}
		for what, want := range map[string]string{"tcp": c.port, "udp": c.udp, "http": c.http, "vip": c.vip} {
			if got[what] != want {
				t.Errorf("%s: %s goes to %q, want %q", c.name, what, got[what], want)
			}
		}
	}
}

// TestFormerTarget checks that an old task keeps its port during an update that changes the target.
func TestFormerTarget(t *testing.T) {
	former := []api.Port{{Protocol: "tcp", Published: 8080, Target: 80}}
	old := api.Backend{TaskID: "1", Networks: []api.Attachment{attach("ing", "10.0.0.1/24")}, FormerPorts: former}
	old.Listening = &api.Listening{Open: []uint16{80}, Closed: []uint16{81}}
	s := small()
	s.Endpoints = map[string]*api.Endpoint{"front": {
		ServiceID: "front", ServiceName: "front", Ports: []api.Port{{Protocol: "tcp", Published: 8080, Target: 81}}, FormerPorts: former,
		Backends: []api.Backend{old, {TaskID: "2", Networks: []api.Attachment{attach("ing", "10.0.0.2/24")}}},
	}}
	port, got := Compile(s, nil).Ports[0], ""
	for _, b := range port.Backends {
		got += fmt.Sprintf("%s:%d ", b, port.TargetOf(b))
	}
	if want := "10.0.0.1:80 10.0.0.2:81 "; got != want {
		t.Errorf("the port routes to %q, want %q", got, want)
	}
}
