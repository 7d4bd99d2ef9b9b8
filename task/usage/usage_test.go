package usage

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const container = "0123456789abcdef"

// kernel writes fake /proc and /sys files, and returns their root directory. A value that begins with "->"
// creates a symbolic link.
func kernel(t *testing.T, files map[string]string) string {
	t.Helper()
	root := t.TempDir()
	for name, text := range files {
		file := filepath.Join(root, name)
		if err := os.MkdirAll(filepath.Dir(file), 0o700); err != nil {
			t.Fatal(err)
		}
		err := os.WriteFile(file, []byte(text), 0o600)
		if to, ok := strings.CutPrefix(text, "->"); ok {
			_ = os.Remove(file)
			err = os.Symlink(to, file)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return root
}

// network holds the fake /proc files of a container's network namespace and of the host.
var network = map[string]string{
	"proc/7/net/dev":  "Inter-|   Receive  | Transmit\n face |bytes packets\n    lo: 9 9 0 0 0 0 0 0 9 9 0 0 0 0 0 0\n  eth0: 100 1 0 0 0 0 0 0 20 1 0 0 0 0 0 0\n  eth1: 1 1 0 0 0 0 0 0 2 1 0 0 0 0 0 0\n",
	"proc/7/net/snmp": "Ip: Forwarding\nIp: 1\nTcp: RtoAlgorithm MaxConn ActiveOpens PassiveOpens CurrEstab\nTcp: 1 -1 5 12 3\n",
	"proc/7/ns/net":   "->net:[2]", "proc/self/ns/net": "->net:[1]",
	"proc/meminfo": "MemTotal:       1000 kB\nMemFree:  1 kB\nMemAvailable:    400 kB\n",
	"proc/stat":    "cpu  100 0 100 900 50 0 0 0 30 0\ncpu0 1 1\ncpu1 1 1\nintr 5\n",
}

func TestSample(t *testing.T) {
	v2 := map[string]string{
		"proc/7/cgroup": "0::/system.slice/docker-" + container + ".scope\n",
		"cpu.stat":      "usage_usec 1500000\nuser_usec 1\n", "memory.current": "5000\n", "memory.max": "max\n",
		"memory.stat": "anon 1\ninactive_file 1000\nactive_file 7\n", "pids.current": "4\n",
		"io.stat": "8:0 rbytes=10 wbytes=20 rios=1\n8:16 rbytes=1 wbytes=2 rios=1\n",
	}
	v1 := map[string]string{
		"proc/7/cgroup": "5:memory:/docker/" + container + "\n4:cpu,cpuacct:/docker/" + container + "\n3:pids:/docker/" + container + "\n2:blkio:/docker/" + container + "\n0::/docker/" + container + "\n",
		"cpuacct/docker/" + container + "/cpuacct.usage":                 "1500000000\n",
		"memory/docker/" + container + "/memory.usage_in_bytes":          "5000\n",
		"memory/docker/" + container + "/memory.limit_in_bytes":          "9223372036854771712\n",
		"memory/docker/" + container + "/memory.stat":                    "inactive_file 3\ntotal_inactive_file 1000\n",
		"pids/docker/" + container + "/pids.current":                     "4\n",
		"blkio/docker/" + container + "/blkio.throttle.io_service_bytes": "8:0 Read 10\n8:0 Write 20\n8:16 Read 1\n8:16 Write 2\nTotal 33\n",
	}
	want := api.TaskSample{
		TaskID: "t", CPUSeconds: 1.5, Memory: 4000, MemoryLimit: 1000 << 10, Received: 101, Sent: 22,
		BlockRead: 11, BlockWritten: 22, Processes: 4, Connections: 3, Opened: 12,
	}
	onHost := want
	onHost.Received, onHost.Sent, onHost.Connections, onHost.Opened = 0, 0, 0, 0
	for name, c := range map[string]struct {
		files map[string]string
		dir   string
		also  map[string]string
		want  []api.TaskSample
	}{
		"version 2": {v2, "sys/fs/cgroup/system.slice/docker-" + container + ".scope/", nil, []api.TaskSample{want}},
		"version 1": {v1, "sys/fs/cgroup/", nil, []api.TaskSample{want}},
		"version 2, init in a sub-cgroup": {v2, "sys/fs/cgroup/system.slice/docker-" + container + ".scope/", map[string]string{
			"proc/7/cgroup": "0::/system.slice/docker-" + container + ".scope/init.scope\n",
		}, []api.TaskSample{want}},
		"version 1, init in a sub-cgroup": {v1, "sys/fs/cgroup/", map[string]string{
			"proc/7/cgroup": strings.ReplaceAll(v1["proc/7/cgroup"], container, container+"/docker/init"),
			"sys/fs/cgroup/blkio/docker/" + container + "/blkio.throttle.io_service_bytes":           "8:0 Read 0\n8:0 Write 0\n",
			"sys/fs/cgroup/blkio/docker/" + container + "/blkio.throttle.io_service_bytes_recursive": "8:0 Read 11\n8:0 Write 22\n",
		}, []api.TaskSample{want}},
		"on the host's network":          {v2, "sys/fs/cgroup/system.slice/docker-" + container + ".scope/", map[string]string{"proc/7/ns/net": "->net:[1]"}, []api.TaskSample{onHost}},
		"another process has its number": {v2, "x/", map[string]string{"proc/7/cgroup": "0::/user.slice\n"}, nil},
	} {
		t.Run(name, func(t *testing.T) {
			files := map[string]string{}
			for file, text := range network {
				files[file] = text
			}
			for file, text := range c.files {
				if !strings.HasPrefix(file, "proc/") {
					file = c.dir + file
				}
				files[file] = text
			}
			for file, text := range c.also {
				files[file] = text
			}
			s := New(Config{Root: kernel(t, files), State: func() *api.NodeState { return nil }})
			s.Report([]api.TaskReport{
				report("t", swarm.TaskStateRunning, container, 7), report("over", swarm.TaskStateFailed, container, 7), report("new", swarm.TaskStatePreparing, "", 0),
			})
			u := s.Sample(t.Context())
			if c.want != nil {
				// A daemon that has just started learns about the container from the managers.
				r := report("t", swarm.TaskStateRunning, container, 7)
				known := &api.NodeState{Tasks: map[string]*api.Assignment{"t": {Task: &api.Task{Status: r.Status}}}}
				again := New(Config{Root: s.cfg.Root, State: func() *api.NodeState { return known }}).Sample(t.Context())
				if d := cmp.Diff(c.want, again.Tasks); d != "" {
					t.Errorf("after a restart (-want +got)\n%s", d)
				}
			}
			if d := cmp.Diff(c.want, u.Tasks); d != "" {
				t.Errorf("(-want +got)\n%s", d)
			}
			if u.CPUSeconds != 2 || u.CPUs != 2 || u.MemorySize != 1000<<10 || u.Memory != 600<<10 {
				t.Errorf("the host has %+v", u)
			}
		})
	}
}

func report(id string, state swarm.TaskState, container string, pid int) api.TaskReport {
	return api.TaskReport{TaskID: id, Status: swarm.TaskStatus{State: state, ContainerStatus: &swarm.ContainerStatus{ContainerID: container, PID: pid}}}
}

// TestHostTraffic checks that each byte of host traffic is counted once, even with stacked interfaces such as
// bonds and bridges.
func TestHostTraffic(t *testing.T) {
	root := kernel(t, map[string]string{
		"proc/self/net/dev": "Inter-|\n    lo: 9 0 0 0 0 0 0 0 9\n  eth0: 1 0 0 0 0 0 0 0 2\n  eth1: 10 0 0 0 0 0 0 0 20\n bond0: 11 0 0 0 0 0 0 0 22\n" +
			"eth0.5: 1 0 0 0 0 0 0 0 1\n   br0: 9 0 0 0 0 0 0 0 9\n   wg0: 1 0 0 0 0 0 0 0 1\n wwan0: 100 0 0 0 0 0 0 0 200\n",
		"sys/class/net/eth0/type": "1\n", "sys/class/net/eth0/upper_bond0": "", "sys/class/net/eth1/type": "1\n",
		"sys/class/net/bond0/lower_eth0": "", "sys/class/net/eth0.5/lower_eth0": "", "sys/class/net/br0/lower_bond0": "",
		"sys/class/net/wg0/type": "65534\n", "sys/class/net/wwan0/type": "65534\n", "sys/class/net/wwan0/device": "",
	})
	u := New(Config{Root: root, State: func() *api.NodeState { return nil }}).Sample(t.Context())
	if u.Received != 111 || u.Sent != 222 {
		t.Errorf("received %d, sent %d; want 111 and 222", u.Received, u.Sent)
	}
}

// TestSlowEngine checks that a sample's timestamp is the time at which its metrics were read, not the time of
// an earlier request to a hanging engine.
func TestSlowEngine(t *testing.T) {
	var answered time.Time
	s := New(Config{Root: t.TempDir(), State: func() *api.NodeState { return nil }, EngineDir: func(context.Context) (string, error) {
		time.Sleep(time.Millisecond)
		answered = time.Now()
		return "", context.DeadlineExceeded
	}})
	if u := s.Sample(t.Context()); u.At.Before(answered) {
		t.Errorf("the sample is from %s before the engine answered", answered.Sub(u.At))
	}
}

// TestForget checks that removed tasks are dropped from memory even if metrics are never requested.
func TestForget(t *testing.T) {
	state := &api.NodeState{Tasks: map[string]*api.Assignment{"stays": {Task: &api.Task{}}}}
	s := New(Config{State: func() *api.NodeState { return state }})
	s.Report([]api.TaskReport{report("stays", swarm.TaskStateRunning, container, 7)})
	for i := range 10 * minPruned {
		s.Report([]api.TaskReport{report(fmt.Sprint("gone", i), swarm.TaskStateFailed, container, 8)})
	}
	if n := len(s.reports.byTask); n > 2*minPruned || s.reports.byTask["stays"].TaskID == "" {
		t.Errorf("remembers %d tasks, the present one: %v", n, s.reports.byTask["stays"])
	}
}

// TestConnectionsByNetwork checks that the container's own connection count is used for tasks on the engine's
// networks, because the host does not track these connections.
func TestConnectionsByNetwork(t *testing.T) {
	files := map[string]string{"proc/7/cgroup": "0::/docker/" + container + "\n", "sys/fs/cgroup/docker/" + container + "/cpu.stat": "usage_usec 1\n"}
	maps.Copy(files, network)
	own := []api.Attachment{{NetworkID: "n", Addr: netip.MustParsePrefix("10.0.0.5/24")}}
	flows := func(f func(netkit.Flow)) error {
		f(netkit.Flow{Proto: unix.IPPROTO_TCP, State: tcpEstablished, Answers: own[0].Addr.Addr()})
		return nil
	}
	lan := &api.Network{Meta: api.Meta{ID: "lan"}}
	lan.Spec.DriverConfiguration = &swarm.Driver{Name: "macvlan"}
	for name, c := range map[string]struct {
		on     []api.Attachment
		engine string
		want   uint64
	}{
		"cluster network":            {own, "", 1},
		"none":                       {nil, "", 3},
		"bridge":                     {nil, "bridge", 3},
		"macvlan":                    {nil, "lan", 3},
		"cluster network and bridge": {own, "bridge", 3},
		"cluster network and LAN":    {own, "lan", 3},
	} {
		r := report("t", swarm.TaskStateRunning, container, 7)
		a := &api.Assignment{Task: &api.Task{Status: r.Status, Networks: c.on}, Revision: &api.Revision{}}
		a.Revision.Spec.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "n"}, {Target: c.engine}}
		state := &api.NodeState{Tasks: map[string]*api.Assignment{"t": a}, Networks: map[string]*api.Network{"n": {}, "lan": lan}}
		u := New(Config{Root: kernel(t, files), State: func() *api.NodeState { return state }, Flows: flows}).Sample(t.Context())
		if len(u.Tasks) != 1 || u.Tasks[0].Connections != c.want {
			t.Errorf("%s: %+v, want %d connections", name, u.Tasks, c.want)
		}
	}
}

// TestPortsOnRequest checks that the node's automatic reports do not read the counters of published ports,
// but that an explicit request still gets them.
func TestPortsOnRequest(t *testing.T) {
	state := &api.NodeState{Endpoints: map[string]*api.Endpoint{"web": {ServiceName: "web", Ports: []api.Port{{Protocol: "tcp", Published: 80}}}}}
	read := 0
	s := New(Config{
		Root: kernel(t, network), State: func() *api.NodeState { return state },
		EngineDir: func(context.Context) (string, error) { return "/", nil },
		Traffic: func() map[Port]api.PortTraffic {
			read++
			return map[Port]api.PortTraffic{{"tcp", 80}: {Opened: 7}}
		},
	})
	s.sample(t.Context(), false)
	if read > 0 {
		t.Error("the counters were read")
	}
	if u := s.Sample(t.Context()); len(u.Ports) != 1 || u.Ports[0].Traffic.Opened != 7 {
		t.Errorf("ports %+v", u.Ports)
	}
}

// TestLoadShowsSoon checks that a report shows most of a new load within 5 s, wherever in the reporting
// interval the load begins. The autoscaler and the start of a task need the rest of the 10 s budget.
func TestLoadShowsSoon(t *testing.T) {
	start := time.Now()
	for begins := 10 * time.Second; begins < 10*time.Second+reportEvery; begins += 100 * time.Millisecond {
		var out []api.TaskUsage
		var before map[string][]cpuTime
		at := time.Duration(0)
		for ; len(out) == 0 || out[0].CPU < 0.735; at += reportEvery {
			u := api.NodeUsage{At: start.Add(at), Tasks: []api.TaskSample{{TaskID: "t", CPUSeconds: max(0, at-begins).Seconds()}}}
			out, before = usages(u, before, func(string) bool { return true })
		}
		if took := at - reportEvery - begins; took > 5*time.Second {
			t.Errorf("a load that began after %s showed %s later", begins, took)
		}
	}
}

// TestUsages checks that rates are reported from the second sample of a task on, and only for the selected
// tasks. The rates cover two intervals.
func TestUsages(t *testing.T) {
	start := time.Now()
	sample := func(after time.Duration, cpu float64, ids ...string) api.NodeUsage {
		u := api.NodeUsage{At: start.Add(after)}
		for _, id := range ids {
			u.Tasks = append(u.Tasks, api.TaskSample{TaskID: id, CPUSeconds: cpu, Memory: 5, Connections: 2})
		}
		return u
	}
	selected := func(id string) bool { return id != "other" }
	out, before := usages(sample(0, 1, "a", "other"), nil, selected)
	if len(out) > 0 {
		t.Errorf("reported without a rate: %+v", out)
	}
	for _, c := range []struct {
		u    api.NodeUsage
		want []api.TaskUsage
	}{
		{sample(5*time.Second, 3.5, "a", "b", "other"), []api.TaskUsage{{TaskID: "a", At: start.Add(5 * time.Second), CPU: 0.5, Memory: 5, Connections: 2}}},
		{sample(5*time.Second, 3.5, "a"), nil}, // the same sample again
		{sample(6*time.Second, 7, "a"), []api.TaskUsage{{TaskID: "a", At: start.Add(6 * time.Second), CPU: 1, Memory: 5, Connections: 2}}},
		// the task was restarted
		{sample(7*time.Second, 0, "a"), []api.TaskUsage{{TaskID: "a", At: start.Add(7 * time.Second), Memory: 5, Connections: 2}}},
	} {
		if out, before = usages(c.u, before, selected); !cmp.Equal(out, c.want) {
			t.Errorf("got %+v, want %+v", out, c.want)
		}
	}
}
