package nodeadd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/release"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

// bareHost is the output of inspectScript on a new server. Later lines replace earlier ones.
const bareHost = "hostname=new system=Linux kernel=6.1.0-18-amd64 machine=amd64 systemd=yes packages=apt-get tcp=0016 " +
	"datadir=/var/lib freedata=9000000 freeprograms=9000000 "

func factsWith(lines string) facts { return parseFacts(strings.ReplaceAll(bareHost+lines, " ", "\n")) }

func nodeFacts(id, version, lines string) facts {
	f := factsWith("binary=/usr/bin/shoal unit=active format=2 tcp=0949 installed=" + version + " " + lines)
	f.running, f.swarm.NodeID = version, id
	return f
}

// nodesOf returns nodes n0, n1 and so on: L is the leader, M a manager, W a worker, and lower case is down.
func nodesOf(kinds string) (nodes []swarm.Node) {
	for i, kind := range kinds {
		n := swarm.Node{ID: fmt.Sprint("n", i), Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		n.Description.Hostname = n.ID
		reachability := swarm.ReachabilityReachable
		if kind == 'm' || kind == 'w' {
			n.Status.State, reachability = swarm.NodeStateDown, swarm.ReachabilityUnreachable
		}
		if kind != 'W' && kind != 'w' {
			n.Spec.Role, n.ManagerStatus = swarm.NodeRoleManager, &swarm.ManagerStatus{Leader: kind == 'L', Reachability: reachability}
		}
		nodes = append(nodes, n)
	}
	return nodes
}

func testSources() (own, published source) {
	own.Manifest, own.client = release.Manifest{Version: "0.7.0", DataFormat: 3}, release.Platform{OS: "linux", Arch: "amd64"}
	published = source{Manifest: own.Manifest, release: &release.Release{}}
	for _, kind := range []release.Kind{release.Archive, release.Deb, release.RPM} {
		published.release.Files = append(published.release.Files, release.File{Name: "file", Platform: own.client, Kind: kind})
	}
	return own, published
}

func TestPlan(t *testing.T) {
	own, published := testSources()
	for name, c := range map[string]struct {
		source source
		nodes  string
		facts  facts
		action action
		kind   release.Kind
	}{
		"first host":            {own, "", factsWith(""), create, release.Archive},
		"Debian":                {published, "L", factsWith(""), joinAsWorker, release.Deb},
		"Fedora":                {published, "L", factsWith("packages=dnf machine=x86_64"), joinAsWorker, release.RPM},
		"no package manager":    {published, "L", factsWith("packages= engine=27.1.0"), joinAsWorker, release.Archive},
		"installed, not joined": {published, "L", nodeFacts("", "0.7.0", "format= tcp="), joinAsWorker, ""},
		"stopped package":       {own, "L", factsWith("binary=/usr/bin/shoal installed=0.7.0 package=deb"), joinAsWorker, ""},
		"only a client":         {own, "L", factsWith("binary=/usr/local/bin/shoal installed=0.7.0"), joinAsWorker, release.Archive},
		"up to date":            {own, "L", nodeFacts("n0", "0.7.0+abc", "package=deb"), keep, ""},
		"newer than the client": {own, "L", nodeFacts("n0", "0.10.0", ""), keep, ""},
		"old package":           {published, "L", nodeFacts("n0", "fffd74c", "package=rpm"), upgrade, release.RPM},
		"make install":          {published, "L", nodeFacts("n0", "dev", "binary=/usr/local/bin/shoal"), upgrade, release.Archive},
		"single old node":       {own, "L", nodeFacts("n0", "51ccca4", ""), upgrade, release.Archive},
		"not restarted":         {own, "L", nodeFacts("n0", "fffd74c", "installed=0.7.0"), upgrade, release.Archive},
	} {
		p := planner{source: c.source, nodes: nodesOf(c.nodes)}.plan(c.facts, true)
		if p.action != c.action || p.file.Kind != c.kind || len(p.problems) > 0 {
			t.Errorf("%s: got %+v", name, p)
		}
	}
}

func TestPlanRefuses(t *testing.T) {
	own, published := testSources()
	mac, late, locked := own, factsWith(""), nodeFacts("", "0.7.0", "")
	mac.client.OS = "darwin"
	earlier := published
	earlier.Version = "0.5.0"
	now := time.Now()
	late.clockAhead = clockOffset(now, now.Add(-2*time.Minute), now.Add(time.Minute))
	locked.swarm.LocalNodeState = swarm.LocalNodeStateLocked
	for want, c := range map[string]struct {
		source source
		nodes  string
		facts  facts
	}{
		"without systemd":              {own, "", factsWith("systemd=")},
		"kernel 4.9.0 is too old":      {own, "", factsWith("kernel=4.9.0")},
		"repositories do not have it":  {own, "", factsWith("packages=dnf enginepackage=no")},
		"Docker 19.03.5 is too old":    {own, "", factsWith("engine=19.03.5")},
		"Docker is missing":            {own, "", factsWith("packages=")},
		"in swarm mode":                {own, "", factsWith("engine=27.1.0 swarm=pending")},
		"2377/tcp is in use":           {own, "", factsWith("tcp=0949")},
		"4789/udp is in use":           {own, "", factsWith("udp=12B5")},
		"/usr has 500 MB free":         {own, "", factsWith("freeprograms=512000")},
		"machine's by 2m0s":            {own, "", late},
		"the host is linux/arm64":      {own, "", factsWith("machine=aarch64")},
		"this client is darwin/amd64":  {mac, "", factsWith("")},
		"the architecture linux/armv7": {published, "", factsWith("machine=armhf")},
		"is not supported":             {published, "", factsWith("machine=s390x")},
		"needs a package":              {own, "L", nodeFacts("n0", "fffd74c", "package=deb")},
		"has data format 4":            {published, "L", nodeFacts("n0", "0.8.0", "format=4")},
		"apt-mark unhold":              {published, "L", nodeFacts("n0", "fffd74c", "package=deb held=yes")},
		"does not downgrade":           {published, "L", nodeFacts("n0", "0.8.0", "")},
		"to 0.6.0 first":               {own, "LMM", nodeFacts("n0", "51ccca4", "")},
		"cannot install shoal 0.5.0":   {earlier, "", factsWith("")},
		"installed as /opt/shoal":      {own, "L", nodeFacts("n0", "fffd74c", "binary=/opt/shoal")},
		"outside of systemd":           {own, "L", nodeFacts("n0", "fffd74c", "unit=inactive")},
		"daemon does not run":          {own, "", nodeFacts("", "", "unit=inactive")},
		"is locked":                    {own, "", locked},
		"worker of an existing":        {own, "", nodeFacts("n0", "0.7.0", "")},
		"another cluster":              {own, "L", nodeFacts("other", "0.7.0", "")},
		"first bring back n2":          {own, "LMm", nodeFacts("n1", "0.6.0", "")},
	} {
		p := planner{source: c.source, nodes: nodesOf(c.nodes)}.plan(c.facts, true)
		if len(p.problems) != 1 || !strings.Contains(p.problems[0], want) {
			t.Errorf("got %q, want %q", p.problems, want)
		}
	}
}

func TestWhoUpgrades(t *testing.T) {
	_, next := testSources()
	next.Version, next.DataFormat = "0.7.0", 5
	for name, c := range map[string]struct {
		facts     facts
		byCluster bool
	}{
		"last release":     {nodeFacts("n0", "0.6.0", "package=deb"), true},
		"too old":          {nodeFacts("n0", "0.5.0", ""), false},
		"without a number": {nodeFacts("n0", "dev", ""), false},
		"not restarted":    {nodeFacts("n0", "0.6.0", "installed=0.7.0"), false},
		"no rpm2archive":   {nodeFacts("n0", "0.6.0", "package=rpm rpm2archive=no"), false},
	} {
		h := &host{facts: c.facts, nodeID: "n0"}
		h.plan = planner{source: next, nodes: nodesOf("L")}.plan(c.facts, true)
		if h.plan.action != upgrade || h.plan.byCluster != c.byCluster {
			t.Errorf("%s: got %+v", name, h.plan)
		}
		o := &operation{hosts: []*host{h}, source: next, cluster: cluster{nodes: nodesOf("LW")}}
		if warning := o.conversionWarning(); warning == "" || strings.Contains(warning, "has succeeded") != c.byCluster {
			t.Errorf("%s: the warning is %q", name, warning)
		}
		if skipped := fmt.Sprint(o.upgradeRequest(o.hosts).Skip); skipped != "[n1]" {
			t.Errorf("%s: the request skips %s", name, skipped)
		}
	}
}

func TestCheckRestart(t *testing.T) {
	for nodes, want := range map[string]bool{
		"L": true, "ML": true, "MLMw": true, "MLMMm": true, "WLMm": true,
		"MLm": false, "MLMm": false, "MLMmm": false, "mLM": false, "wL": false,
	} {
		if err := checkRestart(nodesOf(nodes), "n0"); (err == nil) != want {
			t.Errorf("the first of %s: got %v", nodes, err)
		}
	}
}

func TestUpgradeOrder(t *testing.T) {
	nodes := nodesOf("WLMWM")
	var hosts []*host
	for _, n := range nodes {
		hosts = append(hosts, &host{destination: destination{host: n.ID}, nodeID: n.ID})
	}
	if got := fmt.Sprint(inUpgradeOrder(hosts, nodes)); got != "[n2 n4 n1 n0 n3]" {
		t.Errorf("got %s", got)
	}
}

func TestNodesThatAreDownDoNotFailNewNodes(t *testing.T) {
	for subject, want := range map[string]bool{"n1 -> n0": true, "n1 -> n2": false} {
		finding := doctor.Finding{Check: doctor.CheckReach, Level: doctor.Fail, Subject: subject}
		if got := isNetworkFailure(finding, nodesOf("LWw")); got != want {
			t.Errorf("%s: got %v", subject, got)
		}
	}
}

func TestPlanWarnsOfSnap(t *testing.T) {
	own, _ := testSources()
	p := planner{source: own}.plan(factsWith("engine=unknown snap=yes"), true)
	if len(p.problems) > 0 || !strings.Contains(fmt.Sprint(p.warnings), "docker.io") {
		t.Errorf("got %+v", p)
	}
}
