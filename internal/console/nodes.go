package console

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/service/health"
)

// member is a node prepared for display on the console's pages.
type member struct {
	swarm.Node
	Name         string
	ShoalVersion string // ShoalVersion is empty if the leader does not report it.
	// Ref identifies the node in links. It is the node's name if the name is unique and safe to use, and
	// otherwise the node's ID.
	Ref string
	// State is the node's state as a single word. Why describes the node's problem, and Todo tells the user
	// how to fix it.
	State     string
	Condition api.Condition
	Why, Todo string
	Labels    []string
	Load      []gauge
	Tasks     int // Tasks is the number of tasks that should run on the node, or -1 if the number is unknown.
}

// fleet is the data for the page that lists all nodes.
type fleet struct {
	excerpt[member]
	Troubled int
	Worst    api.Condition // Worst is the worst condition among all nodes.
	Managers int
	Lost     int // Lost is the number of unreachable managers.
	MayFail  int // MayFail is how many more managers can fail before the cluster loses quorum.
	Figures  bool
	Run      *api.Maintenance // Run is the upgrade or reboot that is in progress or has failed.
	Versions []string         // Versions lists the different versions of shoal on the nodes.
}

func nodes(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	all, err := v.members()
	if err != nil {
		return nil, err
	}
	f := fleet{Figures: rights.May("read service"), Worst: api.Healthy, Run: v.currentMaintenance()}
	for i := range all {
		n := &all[i]
		if n.ShoalVersion != "" && !slices.Contains(f.Versions, n.ShoalVersion) {
			f.Versions = append(f.Versions, n.ShoalVersion)
		}
		if n.ManagerStatus != nil {
			f.Managers++
			if n.ManagerStatus.Reachability == swarm.ReachabilityUnreachable {
				f.Lost++
			}
		}
		if health.NeedsAttention(n.Condition) {
			f.Troubled++
			f.Worst = all[0].Condition
		}
	}
	f.MayFail = max(0, (f.Managers-1)/2-f.Lost)
	f.excerpt = search(v, all, func(n member) string {
		words := []string{n.Name, n.ID, n.State, string(n.Spec.Role), n.Status.Addr, n.Description.Engine.EngineVersion, n.ShoalVersion}
		return strings.Join(append(words, n.Labels...), " ")
	})
	if f.Figures {
		brief, done := v.withShortTimeout()
		defer done()
		used := brief.load("")
		for i := range f.Items {
			n := &f.Items[i]
			n.Load = used.gauges(n.ID, n.cores())
			if row, ok := used.nodes[n.ID]; ok {
				n.setTasks(row.Tasks)
			}
		}
	}
	return f, nil
}

func (n *member) cores() float64 { return float64(n.Description.Resources.NanoCPUs) / 1e9 }

// setTasks records the number of tasks on the node. A drained node that still has tasks is shown as "draining".
func (n *member) setTasks(count int) {
	n.Tasks = count
	if count > 0 && n.State == drained {
		n.State, n.Condition = "draining", api.Updating
	}
}

// members returns all nodes, sorted so that nodes with problems come first.
func (v *visit) members() ([]member, error) {
	list, err := v.cluster.NodesWithReasons(v.Context(), filters.NewArgs())
	if err != nil {
		return nil, err
	}
	names := map[string]int{}
	for _, n := range list {
		names[nodeName(n.Node)]++
	}
	out := make([]member, 0, len(list))
	for _, n := range list {
		m := newMember(n.Node)
		m.ShoalVersion = n.ShoalVersion
		if names[m.Name] > 1 || !plainWord().MatchString(m.Name) || strings.Contains(m.Name, "/") {
			m.Ref = n.ID
		}
		out = append(out, m)
	}
	slices.SortFunc(out, func(a, b member) int {
		return cmp.Or(health.Urgency(a.Condition)-health.Urgency(b.Condition), format.Naturally(a.Name, b.Name), strings.Compare(a.ID, b.ID))
	})
	return out, nil
}

func nodeName(n swarm.Node) string { return cmp.Or(n.Description.Hostname, n.ID) }

func newMember(n swarm.Node) member {
	m := member{Node: n, Name: nodeName(n), Tasks: -1}
	m.Ref = m.Name
	for _, name := range slices.Sorted(maps.Keys(n.Spec.Labels)) {
		m.Labels = append(m.Labels, strings.TrimSuffix(name+"="+n.Spec.Labels[name], "="))
	}
	m.State, m.Condition, m.Why, m.Todo = nodeState(n)
	return m
}

const drained = "drained"

// nodeState returns a node's state as a single word, its condition, a description of its problem, and advice
// for fixing the problem.
func nodeState(n swarm.Node) (word string, is api.Condition, why, todo string) {
	const examine = "Run shoal doctor on that node to diagnose the problem and see how to fix it."
	verdict := health.OfNode(n, nil)
	switch verdict.State {
	case health.NodeLeft:
		word, todo = "down", "The node has left the cluster. Remove it with shoal node rm."
	case health.NodeDown:
		word, todo = "down", "Start the machine, or start shoal on the machine. Until then, the node's tasks run on other nodes."
	case health.NodeUnknown, health.NodeDegraded:
		word, todo = string(n.Status.State), examine
	case health.NodeUnreachable:
		word, todo = "unreachable", examine
	case health.NodeDrained:
		word = drained
	case health.NodePaused:
		word = "paused"
	case health.NodeReady:
		word = "ready"
	}
	return word, verdict.Condition, verdict.Why, todo
}

// nodeDetailPage is the data for the detail page of a node.
type nodeDetailPage struct {
	member
	Runs    []nodeTaskRow
	More    int           // More is the number of tasks that are not listed.
	Left    []health.Left // Left lists the tasks that have not yet moved off a drained node.
	Disk    *api.NodeDisk
	Volumes []volumeRow
	Local   bool // Local is true if this node is the one that serves the page. Only that node can run the "shoal doctor" checks.
	Awaited bool // Awaited is true while the results of the "shoal doctor" checks are not yet available.
	Checked []doctor.Finding
	InOrder int // InOrder is the number of checks that passed.
}

// unknown is the condition of tasks on a node that is down.
const unknown api.Condition = "unknown"

// nodeTaskRow describes a task in the task list of a node's page.
type nodeTaskRow struct {
	Name, Service, State, Why string
	Condition                 api.Condition
	Since                     time.Time
	CPU, Memory               string
}

func node(v *visit) (any, error) {
	n, _, err := v.conn.NodeInspectWithRaw(v.Context(), v.name())
	if err != nil {
		return nil, err
	}
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	m := nodeDetailPage{member: newMember(n)}
	m.Ref = v.name()
	brief, done := v.withShortTimeout()
	defer done()
	if rights.May("read service") {
		if err := m.tasks(v, brief.load(m.ID)); err != nil {
			return nil, err
		}
		// The page is useful without the volumes.
		m.Volumes, _ = v.volumeRows(func(s api.VolumeStatus) bool { return s.NodeID == n.ID })
		m.Disk = brief.disk(n.ID)
	}
	// Users who are restricted to specific stacks may neither run node diagnostics nor read the audit log, so
	// the audit permission is checked as well.
	if rights.May("read node") && rights.May("read audit") {
		m.examine(v)
	}
	return m, nil
}

// tasks adds the node's tasks to the page. If the node is drained, it also adds the reasons why tasks have
// not moved yet.
func (m *nodeDetailPage) tasks(v *visit, used *load) error {
	list, err := v.conn.TaskList(v.Context(), swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("node", m.ID))})
	if err != nil {
		return err
	}
	list = slices.DeleteFunc(list, func(t swarm.Task) bool { return t.NodeID != m.ID || api.Terminal(t.Status.State) })
	names, err := v.serviceNames(list)
	if err != nil {
		return err
	}
	m.setTasks(len(list))
	m.Load = used.gauges(m.ID, m.cores())
	if !slices.ContainsFunc(m.Load, func(g gauge) bool { return g.Known }) {
		m.Load = nil
	}
	if m.Spec.Availability == swarm.NodeAvailabilityDrain && len(list) > 0 {
		if m.Left, err = v.leaving(m.ID, list, names); err != nil {
			return err
		}
	}
	for _, t := range list {
		service := names[t.ServiceID]
		p := nodeTaskRow{
			Name: service, Service: service, State: string(t.Status.State), Condition: conditionOf(t),
			Why: cmp.Or(t.Status.Err, api.Warning(t.Status)), Since: t.Status.Timestamp,
		}
		if m.Status.State == swarm.NodeStateDown {
			p.Condition = unknown
		}
		if t.Slot != 0 {
			p.Name = fmt.Sprintf("%s.%d", service, t.Slot)
		}
		if row := used.tasks[t.ID]; row.Known {
			p.Memory = size(float64(row.Memory))
			if row.Rated {
				p.CPU = fmt.Sprintf("%.0f %%", 100*row.CPU)
			}
		}
		m.Runs = append(m.Runs, p)
	}
	slices.SortFunc(m.Runs, func(a, b nodeTaskRow) int {
		return cmp.Or(health.Urgency(a.Condition)-health.Urgency(b.Condition), format.Naturally(a.Name, b.Name))
	})
	m.More = max(0, len(m.Runs)-maxListRows)
	m.Runs = m.Runs[:len(m.Runs)-m.More]
	return nil
}

// leaving explains why tasks are still on a drained node. For example, a task may be waiting for its
// replacement on another node.
func (v *visit) leaving(node string, on []swarm.Task, names map[string]string) ([]health.Left, error) {
	of := filters.NewArgs()
	for _, t := range on {
		if _, known := names[t.ServiceID]; known {
			of.Add("service", t.ServiceID)
		}
	}
	all, err := v.conn.TaskList(v.Context(), swarm.TaskListOptions{Filters: of})
	if err != nil {
		return nil, err
	}
	left := health.LeftOn(node, all, names)
	return left[:min(len(left), maxListRows)], nil
}

// serviceNames returns the names of the tasks' services, keyed by service ID. It queries the API only for
// names that are not cached yet.
func (v *visit) serviceNames(of []swarm.Task) (map[string]string, error) {
	names, ok := v.kept["names"].value.(map[string]string)
	if !ok {
		names = map[string]string{}
		v.kept["names"] = cachedResponse{value: names}
	}
	unknown := filters.NewArgs()
	for _, t := range of {
		if _, known := names[t.ServiceID]; !known {
			names[t.ServiceID] = short(t.ServiceID) // The short ID is the fallback name in case the service has been removed.
			unknown.Add("id", t.ServiceID)
		}
	}
	if unknown.Len() == 0 {
		return names, nil
	}
	services, err := v.conn.ServiceList(v.Context(), swarm.ServiceListOptions{Filters: unknown})
	for _, s := range services {
		names[s.ID] = s.Spec.Name
	}
	return names, err
}

// diskEvery is how often a node is asked for the disk usage of its Docker Engine, which is a slow query.
const diskEvery = time.Minute

// disk returns the disk usage of the node's Docker Engine, or nil if the node does not report it.
func (v *visit) disk(node string) *api.NodeDisk {
	found, err := cachedForVisit(v, "disk", diskEvery, func() (api.ClusterDisk, error) {
		return v.cluster.DiskUsage(v.Context(), endpoint.DiskParams{Nodes: []string{node}})
	})
	if err != nil || len(found.Nodes) == 0 {
		return nil
	}
	return found.Nodes[0].Disk
}

// examineEvery is how often the "shoal doctor" checks run while a user has the node's page open.
const examineEvery = 30 * time.Second

// examine adds the results of "shoal doctor" to the node's page. It does so only for the node that serves the
// page, because each node can check only itself.
func (m *nodeDetailPage) examine(v *visit) {
	here, err := cachedForVisit(v, "here", time.Hour, func() (string, error) {
		info, err := v.conn.Info(v.Context())
		return info.Swarm.NodeID, err
	})
	m.Local = err == nil && here == m.ID
	if !m.Local {
		return
	}
	// The checks take seconds, and would delay every other update of the page.
	answer := askInBackground(v, "doctor", "", examineEvery, v.cluster.Diagnose)
	found := answer.Value
	m.Awaited = !answer.Known || answer.Error != ""
	// Alphabetical order puts "fail" before "warn".
	slices.SortStableFunc(found, func(a, b doctor.Finding) int { return strings.Compare(string(a.Level), string(b.Level)) })
	for _, f := range found {
		if f.Level == doctor.OK {
			m.InOrder++
			continue
		}
		m.Checked = append(m.Checked, f)
	}
}
