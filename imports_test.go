package main

import (
	"go/parser"
	"go/token"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// parts lists which other parts of the project each part may import. In addition, a
// part may always import what is below its own folder, internal/api, and the leaves.
var parts = []struct {
	folder string
	may    []string
	why    string
}{
	{"internal/api", []string{"internal/nearest"}, "the cluster's objects depend on nothing but suggestions for their labels"},
	{"internal/atomicfile", nil, "a leaf: it only writes files"},
	{"internal/backup", nil, "a leaf: it only has the format of backups"},
	{"internal/bounded", nil, "a leaf: it only reads files up to a limit"},
	{"internal/build", nil, "a leaf: it only has the program's version"},
	{"internal/link", nil, "a leaf: it only calculates timeouts"},
	{"internal/notify", nil, "a leaf: wake-ups and sets that coalesce"},
	{"internal/spool", nil, "a leaf: it only keeps what a socket has not taken"},
	{"internal/connlimit", nil, "a leaf: it only limits connections and requests"},
	{"internal/outbound", nil, "a leaf: it only checks addresses"},
	{"internal/retryafter", nil, "a leaf: it only reads an HTTP header"},
	{"internal/routes", nil, "a leaf: it only matches paths"},
	{"internal/secret", nil, "a leaf: it only keeps secrets out of text"},
	{"internal/visible", nil, "a leaf: it only escapes text"},
	{"internal/sockets", nil, "a leaf: it only opens sockets"},
	{"network/netkit", nil, "a leaf: it only configures the kernel's network"},
	{"internal/access", nil, "it is pure: callers, roles and requests go in, a decision comes out"},
	{"internal/idtoken", []string{"internal/access"}, "it says who a token is about, not what they may do"},
	{"internal/audit", []string{"cluster/store"}, "it keeps the audit log; what an entry says, its callers decide"},
	{"internal/alert", []string{"cluster/acme", "cluster/store", "internal/control", "service"}, "it reads the state, and changes only its receivers"},
	{"internal/git", []string{"internal/nearest"}, "it reads repositories, and knows nothing of stacks"},
	{"internal/policy", nil, "it decides from facts about images, which facts/ gathers"},
	{"internal/doctor", nil, "it is pure: it evaluates facts that others gather"},
	{"internal/doctor/collect", []string{"internal/doctor", "cluster", "internal/alert", "internal/control", "internal/audit", "network", "service", "task"}, "it reads the state of every part, and changes nothing"},
	{"internal/metrics", nil, "it only formats the figures that it is given"},
	{"internal/events", nil, "it only converts the changes that it receives"},
	{"cluster/store", nil, "the store holds the objects, and does not depend on raft"},
	{"cluster", []string{"cluster/store"}, "raft does not depend on what it replicates"},
	{"service", []string{"cluster/store", "network/ipam"}, "the leader decides only from the store"},
	{"service/autoscale", []string{"internal/nearest"}, "it is pure: labels, figures and the time go in, a number comes out"},
	{"service/quota", nil, "it is pure: limits and figures go in, a reason comes out"},
	{"cluster/session", []string{"cluster/store"}, "it exchanges states with nodes, and does not depend on how they are decided"},
	{"cluster/rpc", []string{"cluster"}, "it transports requests, and does not depend on their content"},
	{"cluster/nodenet", []string{"cluster", "network/underlay"}, "it tells the device its peers, and does not depend on tasks and their networks"},
	{"cluster/membership", []string{"cluster", "internal/control", "network/netkit"}, "membership does not depend on tasks and networks"},
	{"internal/httpapi", []string{"cluster/clusterapi", "cluster/store", "lb/routeapi", "network/networkapi", "service/admission", "service/buildapi", "service/fileapi", "service/gitapi", "service/hookapi", "service/releaseapi", "service/serviceapi", "service/volumeapi", "internal/access", "internal/alert", "internal/audit", "internal/control", "internal/doctor", "internal/events", "internal/idtoken", "internal/build", engine}, "the API changes objects only through their operations"},
	{"lb/route", []string{"internal/nearest"}, "it is pure: labels go in, a table comes out"},
	{"internal/control", []string{"cluster/acme", "cluster/store", "internal/access", "internal/audit", "internal/policy", "lb/route", "service", "service/specs"}, "what callers see and may change depends only on the store"},
	{"service/specs", []string{"service"}, "specs go in, a spec or differences come out"},
	{"network/networkapi", []string{"cluster/store", "internal/control", "service"}, "API operations change only the store; nodes follow it"},
	{"cluster/clusterapi", []string{"cluster", "internal/access", "internal/audit", "internal/control", "lb/routeapi", "network/ipam", "network/networkapi", "service/scheduler", "service/specs"}, "API operations change only the store; nodes follow it"},
	{"lb/routeapi", []string{"cluster/acme", "cluster/store", "internal/control", "lb/route", "service/specs"}, "API operations change only the store; nodes follow it"},
	{"service/admission", []string{"cluster/store", "internal/control", "internal/policy", "service"}, "API operations change only the store; nodes follow it"},
	{"service/serviceapi", []string{"cluster/clusterapi", "cluster/store", "internal/access", "internal/control", "lb/routeapi", "network/networkapi", "service"}, "API operations change only the store; nodes follow it"},
	{"service/gitapi", []string{"cluster/store", "internal/access", "internal/control", "internal/git", "service/releaseapi"}, "it decides which commit is deployed; how, its caller says"},
	{"service/hookapi", []string{"cluster/store", "internal/access", "internal/control", "service/gitapi", "service/serviceapi"}, "a call changes only the store"},
	{"service/buildapi", []string{"cluster/store", "internal/access", "internal/control", "service"}, "it decides who builds where; nodes do the work"},
	{"service/releaseapi", []string{"cluster/store", "internal/access", "internal/audit", "internal/control", "network/networkapi", "service"}, "API operations change only the store; nodes follow it"},
	{"service/volumes", []string{"cluster/store", "internal/control", "service"}, "the leader decides only from the store, and from what nodes answer"},
	{"service/volumeapi", []string{"cluster/store", "internal/control", "internal/nearest", "service"}, "API operations change only the store; nodes follow it"},
	{"service/fileapi", []string{"cluster/store", "internal/control", "service"}, "API operations change only the store; nodes follow it"},
	{"internal/control/controltest", []string{"cluster", "internal/access", "internal/audit", "internal/control", "internal/policy", "network/networkapi", "service"}, "only tests import it"},
	{"task", nil, "a worker depends only on its assignments"},
	{"task/images", []string{"task"}, "it copies images between nodes; engines and connections are given to it"},
	{"task/volume", []string{"task"}, "it works with directories; engines and connections are given to it"},
	{"task/stay", []string{"cluster/seal", "lb/route"}, "it keeps a part of the node's state; its caller applies it"},
	{"task/docker", []string{"task", engine}, "only this package uses the worker's engine"},
	{"task/usage", []string{"network/netkit"}, "it only reads the kernel's figures; reports and states tell it of which containers"},
	{"task/remote", []string{"task/docker", "cluster/session", "cluster/store", "internal/control"}, "it forwards requests to a node's engine, and does not interpret the answers"},
	{"network/floating/planner", []string{"cluster/store", "service/scheduler"}, "the leader decides only from the store"},
	{"network", []string{"network/netkit"}, "the network is compiled only from the node's state"},
	{"lb", []string{"network/netkit"}, "the mesh is compiled only from the node's state"},
	{"cli/compose", []string{"internal/nearest", "service/autoscale"}, "it only converts files into specs"},
	{"cli/login", []string{"cli/compose", "internal/access", engine}, "it keeps logins, and knows no commands"},
	{"cli/command", []string{"cli/compose", "cli/flags", "cli/format", "cli/login", "internal/access", "internal/build", engine}, "what all commands share depends on none of them"},
	{"cli/volume", []string{"cli", "task/volume/backup", "task/volume/target", "task/volume/tree", engine}, "it is an ordinary API client, and also reads backups without a cluster"},
	{"cli", []string{"internal/access", "cli/compose", "internal/doctor", "internal/policy/report", "internal/nearest", "internal/build", "service/autoscale", "service/quota", engine}, "the command line is an ordinary API client"},
}

var leaves = []string{"internal/api", "internal/atomicfile", "internal/backup", "internal/bounded", "internal/connlimit", "internal/leanjson", "internal/link", "internal/notify", "internal/outbound", "internal/retryafter", "internal/routes", "internal/secret", "internal/secret/redact", "internal/spool", "internal/visible"}

const (
	module = "shoal/"
	engine = "github.com/docker/docker/client"
)

// TestImportsGoOneWay checks the imports of every file except tests.
func TestImportsGoOneWay(t *testing.T) {
	checked := 0
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(file, ".go") || strings.HasSuffix(file, "_test.go") {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		from := path.Dir(filepath.ToSlash(file))
		for _, imp := range f.Imports {
			to, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				return err
			}
			if to != engine && !strings.HasPrefix(to, module) {
				continue
			}
			checked++
			if why := forbidden(from, strings.TrimPrefix(to, module)); why != "" {
				t.Errorf("%s may not import %s: %s", file, to, why)
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	if checked == 0 {
		t.Fatal("no imports found: this test looks in the wrong place")
	}
}

// forbidden returns why one package may not import another, or "".
func forbidden(from, to string) string {
	longest, why := "", ""
	var may []string
	for _, p := range parts {
		if within(from, p.folder) && len(p.folder) > len(longest) {
			longest, may, why = p.folder, p.may, p.why
		}
	}
	ok := longest == "" || slices.Contains(leaves, to) || within(to, longest) ||
		slices.ContainsFunc(may, func(m string) bool { return within(to, m) })
	if ok {
		return ""
	}
	return why
}

func within(pkg, folder string) bool {
	return pkg == folder || strings.HasPrefix(pkg, folder+"/")
}

func TestForbidden(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"task", engine}:                           true,
		{"task/docker", engine}:                    false,
		{"task", "task/docker"}:                    false,
		{"lb/nft", "network/overlay"}:              true,
		{"lb/nft", "lb"}:                           false,
		{"service", "network/ipam"}:                false,
		{"service/scheduler", "cluster"}:           true,
		{"cluster/store", "cluster/session"}:       true,
		{"internal/daemon", "service"}:             false,
		{"network/plugin", "internal/atomicfile"}:  false,
		{"internal/httpapi", "service"}:            true,
		{"internal/networkish", "network/overlay"}: false,
		{"cli", "internal/control"}:                true,
		{"network/overlay", "network/netkit"}:      false,
		{"network/overlay", "internal/httpapi"}:    true,
	} {
		if got := forbidden(pair[0], pair[1]) != ""; got != want {
			t.Errorf("%s imports %s: forbidden=%v, want %v", pair[0], pair[1], got, want)
		}
	}
}
