package doctor

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestProduction(t *testing.T) {
	publish := func(protocol string, target uint16, ips ...string) func(*Member) {
		port := api.Port{Protocol: protocol, Target: target, Published: 15432}
		for _, ip := range ips {
			port.HostIPs = append(port.HostIPs, netip.MustParseAddr(ip))
		}
		return func(m *Member) { m.Workload.Ports = []PublishedPort{{Port: port, Service: "db"}} }
	}
	mount := func(v api.VolumeStatus) func(*Member) {
		v.Name, v.Node, v.Services = "data", "n1", []string{"db"}
		return func(m *Member) { m.Volumes = []api.VolumeStatus{v} }
	}
	singleServer := func(m *Member) {
		mount(api.VolumeStatus{})(m)
		m.Nodes, m.Raft.Voters = m.Nodes[:1], 1
	}
	for name, tt := range map[string]struct {
		change func(*Member)
		warns  string // the subjects of the warnings
	}{
		"no services":   {func(m *Member) { m.Workload, m.Receivers = Workload{}, nil }, ""},
		"single server": {singleServer, ""},
		"one backup":    {func(m *Member) { m.Backup.Targets[0].Every = 0 }, "backups"},
		"own schedule":  {func(m *Member) { m.Backup = Backup{Every: time.Hour} }, ""},
		"public network": {func(m *Member) {
			m.Workload = Workload{Services: 1, PublicNodes: []string{"n1"}, HasPlainTraffic: true}
		}, "traffic"},
		"encrypted networks": {func(m *Member) { m.Workload.PublicNodes = []string{"n1"} }, ""},
		"WireGuard is declined": {func(m *Member) {
			m.Workload = Workload{Services: 1, PublicNodes: []string{"n1"}, HasPlainTraffic: true, DeclinesWireGuard: true}
		}, ""},
		"private network":    {func(m *Member) { m.Workload.HasPlainTraffic = true }, ""},
		"no protected stack": {func(m *Member) { m.Workload.Stacks = []string{"shop"} }, "protection"},
		"one protected stack": {func(m *Member) {
			m.Workload.Stacks, m.Workload.Protected = []string{"shop", "staging"}, []string{"shop"}
		}, ""},
		"no receiver":      {func(m *Member) { m.Receivers = nil }, "alerts"},
		"only a heartbeat": {func(m *Member) { m.Receivers[0].Type = api.ReceiverHeartbeat }, "alerts"},
		"one manager":      {func(m *Member) { m.Raft.Voters = 1 }, "managers"},
		"no replica":       {mount(api.VolumeStatus{WantedCopies: 1}), "replication"},
		"replica":          {mount(api.VolumeStatus{WantedCopies: 2}), ""},
		"needs no replica": {mount(api.VolumeStatus{Labels: map[string]string{api.CopiesLabel: "1"}}), ""},
		"host path":        {mount(api.VolumeStatus{Type: api.DataHostPath}), ""},
		"preview":          {mount(api.VolumeStatus{Stack: "shop--pr-1"}), ""},
		"database":         {publish("tcp", 5432), "db"},
		"on all of IPv4":   {publish("tcp", 6379, "0.0.0.0"), "db"},
		"on a public IP":   {publish("tcp", 5432, "127.0.0.1", "192.0.2.1"), "db"},
		"on private IPs":   {publish("tcp", 5432, "127.0.0.1", "10.0.0.1", "100.64.0.1", "fd00::1"), ""},
		"web server":       {publish("tcp", 80), ""},
		"bypassed login": {func(m *Member) {
			publish("tcp", 80)(m)
			m.Workload.Ports[0].BypassedRoute = "Host(`admin.test`)"
		}, "db"},
		"different protocol": {publish("udp", 5432), ""},
	} {
		facts := healthy()
		m := facts.Member
		m.Workload = Workload{Services: 1, Previews: []string{"shop--pr-1"}}
		m.Backup.Targets = []api.FullBackupStatus{{Every: time.Hour}}
		m.Receivers = make([]api.ReceiverSummary, 1)
		tt.change(m)
		all := Diagnose(facts)
		var subjects []string
		for _, f := range all {
			if f.Check == CheckProduction && f.Level == Warn {
				subjects = append(subjects, f.Subject)
			}
		}
		if got := strings.Join(subjects, " "); got != tt.warns || Failed(all) {
			t.Errorf("%s: got warnings about %q, want %q and no failure: %+v", name, got, tt.warns, all)
		}
	}
}

func TestOneAdviceForANewVolume(t *testing.T) {
	schedule := func(m *Member) {
		m.Backup.Targets = []api.FullBackupStatus{{Target: "/once"}, {Target: "/hourly", Every: time.Hour}}
	}
	for name, tt := range map[string]struct {
		change        func(*Member)
		subject, want string
	}{
		"no schedule":    {func(*Member) {}, "backups", "backed up: data; no backup of the cluster is scheduled -> " + backUpEverything},
		"a schedule":     {schedule, "backups", `next scheduled backup, or run "shoal backup save --all /hourly"`},
		"three managers": {func(*Member) {}, "replication", "shoal.ha=true to each volume in the Compose file"},
		"no stack":       {func(m *Member) { m.Volumes[0].Stack = "" }, "replication", "shoal.ha=true to each volume with volume-label"},
		"one manager":    {func(m *Member) { m.Raft.Voters = 1 }, "replication", "--label-add shoal.copies=2"},
		"project files":  {func(m *Member) { m.Volumes[0].Type = api.DataProjectFiles }, "replication", "--label-add shoal.copies=2"},
	} {
		facts := healthy()
		m := facts.Member
		m.Workload, m.Backup = Workload{Services: 1}, Backup{}
		m.Volumes = []api.VolumeStatus{{Name: "data", Stack: "shop", Node: "n1", Services: []string{"db"}}}
		tt.change(m)
		var got []string
		for _, f := range JoinRepeated(Diagnose(facts)) {
			if f.Subject == tt.subject && f.Level == Warn {
				got = append(got, f.Text+" -> "+f.Todo)
			}
		}
		if len(got) != 1 || !strings.Contains(got[0], tt.want) {
			t.Errorf("%s: got %q, want one warning with %q", name, got, tt.want)
		}
	}
}
