package console

import (
	"go/ast"
	"go/parser"
	gotoken "go/token"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// notInConsole lists the API operations that the console does not offer, by reason.
var notInConsole = map[string][]string{
	"programs and other nodes call it, not people": {
		"Metrics", "ScrapeTargets", "CallWebhook", "RecordWebhookCall", "NodeLogs", "AddScanReport", "NodeProxyStatus", "ManagerAddresses",
		"ContentStatus", "AwaitChange", "DownloadBinary",
	},
	"it reads or writes files, keys or ports on the user's machine": {
		"SignalTask", "TaskProcesses",
		"PortForward", "CopyFiles", "CreateClientCert", "SaveBackup", "RecordBackup", "SetRole", "SetPolicy", "StackOrigin",
		"PlanRestore", "PlanClusterRestore", "VerifyBackup", "DeploymentAttempts",
		"StageUpgrade", "UpgradeNodes",
		"PreviewVariables",
	},
	"it repairs or rewires the cluster, and the console may be unreachable meanwhile": {
		"RestoreBackup", "RestoreCluster", "Reconnect", "MoveToWireGuard", "SetDefaultIPv6", "DisableIPv6",
		"NodeData", "RetireNode",
	},
	"it attaches the user's terminal to a new container; the console has a shell and logs for existing tasks": {
		"CheckRunCommand", "RunCommand", "TaskOutput", "Debug",
	},
	"the leader takes this step when it plans or runs a deployment": {
		"EnableIPv6", "PullForService",
	},
	"the console shows the same data from another source":      {"LoginOffer", "Quota", "Policy", "Network", "RebalanceStatus", "Trash"},
	"the console makes the same change with another operation": {"SetGitStack"},
}

// TestEveryOperationIsReachable fails for an endpoint that is neither used by the console nor listed in notInConsole.
func TestEveryOperationIsReachable(t *testing.T) {
	used := usedOperations(t)
	excepted := map[string]bool{}
	for _, operations := range notInConsole {
		for _, name := range operations {
			excepted[name] = true
		}
	}
	for _, e := range endpoint.All() {
		switch {
		case !used[e.Name] && !excepted[e.Name]:
			t.Errorf("%s (%s) is not reachable in the console: add it there, or to notInConsole with a reason", e.Name, e.Summary)
		case used[e.Name] && excepted[e.Name]:
			t.Errorf("%s is reachable in the console: remove it from notInConsole", e.Name)
		}
		delete(excepted, e.Name)
	}
	for name := range excepted {
		t.Errorf("notInConsole lists %s, which is not an endpoint", name)
	}
}

// TestEveryActionHasAButton ensures that users can reach the operations that actions use.
func TestEveryActionHasAButton(t *testing.T) {
	s, err := newConsole(Config{Log: zap.NewNop()})
	if err != nil {
		t.Fatal(err)
	}
	files, _ := fs.Glob(pages, "pages/*.html")
	for name := range s.actions {
		hasButton := func(file string) bool {
			text, _ := pages.ReadFile(file)
			return strings.Contains(string(text), `do "`+name+`"`) || strings.Contains(string(text), `"do/`+name+`"`)
		}
		if !slices.ContainsFunc(files, hasButton) {
			t.Errorf("no page has a button for the action %s", name)
		}
	}
}

// usedOperations returns the methods of the typed client that the console's handlers lead to, also through the
// libraries that it shares with the CLI. It follows functions by their names, without type information.
func usedOperations(t *testing.T) map[string]bool {
	unvisited := functionsByName(t, ".", "../../service/rollout/manage", "../../service/deploy")
	used := map[string]bool{}
	var follow func(node ast.Node) bool
	follow = func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.SelectorExpr:
			if isTypedClient(node.X) {
				used[node.Sel.Name] = true
			}
		case *ast.Ident:
			bodies := unvisited[node.Name]
			delete(unvisited, node.Name)
			for _, body := range bodies {
				ast.Inspect(body, follow)
			}
		}
		return true
	}
	for _, root := range []string{"New", "NewSite", "ServeHTTP"} {
		follow(ast.NewIdent(root))
	}
	return used
}

// isTypedClient recognizes v.cluster and o.Cluster, and the package name in client.Call(ctx, c, endpoint.Name).
func isTypedClient(e ast.Expr) bool {
	if field, ok := e.(*ast.SelectorExpr); ok {
		e = field.Sel
	}
	name, ok := e.(*ast.Ident)
	return ok && (strings.EqualFold(name.Name, "cluster") || name.Name == "endpoint")
}

func functionsByName(t *testing.T, dirs ...string) map[string][]*ast.BlockStmt {
	bodies := map[string][]*ast.BlockStmt{}
	for _, dir := range dirs {
		paths, err := filepath.Glob(filepath.Join(dir, "*.go"))
		if err != nil || len(paths) == 0 {
			t.Fatalf("%s has no Go files, so its package has moved: %v", dir, err)
		}
		for _, path := range slices.DeleteFunc(paths, func(p string) bool { return strings.HasSuffix(p, "_test.go") }) {
			file, err := parser.ParseFile(gotoken.NewFileSet(), path, nil, parser.SkipObjectResolution)
			if err != nil {
				t.Fatal(err)
			}
			for _, declaration := range file.Decls {
				if f, ok := declaration.(*ast.FuncDecl); ok {
					bodies[f.Name.Name] = append(bodies[f.Name.Name], f.Body)
				}
			}
		}
	}
	return bodies
}
