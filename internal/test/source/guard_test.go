package source

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The common reasons why a function may change the cluster state without Control.Update.
const (
	leaderJob  = "only a job of the leader calls it"
	readsOnly  = "it only reads"
	auditLog   = "it only writes the audit log"
	adminOnly  = "the request requires the admin role"
	mayDeploy  = "the handler has checked the right to update the stack's services"
	mayRemove  = "the handler has checked the right to remove the stack's services"
	unusedData = "it only removes data that no object needs"
)

// unguardedWriters lists every function and type that can change the cluster state without the access checks of
// Control.Update. A whole package may be listed only if no limited caller can make it write.
var unguardedWriters = map[string]string{
	"internal/daemon":            "it creates the store, and has no handlers",
	"internal/membership":        "it creates, restores and recovers the cluster, and changes the voters of Raft",
	"internal/doctor/collect":    readsOnly,
	"task/remote":                readsOnly,
	"service/backups":            adminOnly,
	"service/images/imagecopies": leaderJob,
	"service/migration":          leaderJob,
	"service/nodes/forecast":     "it writes only to forks of the store",
	"service/volumes":            "only its controller and the recovery of a cluster write",

	"service/control.New":              "it is part of Control.Update",
	"service/control.transact":         "it is part of Control.Update",
	"service/control.core":             "it is part of Control.Update",
	"service/control.Config":           "it is part of Control.Update",
	"service/control.AuditValues":      auditLog,
	"service/control.RecordAudit":      auditLog,
	"service/control.RecordRefused":    auditLog,
	"service/control.RecordRollback":   auditLog,
	"service/control.AdmitFileWrites":  "it is an access check, and records the caller as an author of files",
	"service/control.AsRequester":      "it applies the rights of the service's requester",
	"service/control.For":              "only an administrator leaves no requester",
	"service/control.SubmitDeployment": "callers check the right to update, and each step runs with the submitter's rights",
	"service/control.TrustFiles":       adminOnly,

	"service/networks/networkapi.ReleaseFormerIPv6": leaderJob,
	"service/networks/networkapi.forget":            "it removes the container attachment that the same request has made",

	"service/networks/routeapi.endKeptMaintenance": mayDeploy,

	"service/networks/routeapi.recordErrors":  leaderJob,
	"service/networks/routeapi.OrderProblems": readsOnly,
	"service/networks/routeapi.Hosts":         readsOnly,
	"service/networks/routeapi.NewHosts":      readsOnly,

	"service/nodes/alert.forgetRefusals": adminOnly,
	"service/nodes/alert.update":         leaderJob,

	"service/nodes/clusterapi.FloatingIPFeature": leaderJob,
	"service/nodes/clusterapi.endMove":           leaderJob,
	"service/nodes/clusterapi.moveNode":          leaderJob,
	"service/nodes/clusterapi.rotateGossipKeys":  leaderJob,
	"service/nodes/clusterapi.rotateOnce":        leaderJob,

	"service/nodes/maintenance.continueRun":   leaderJob,
	"service/nodes/maintenance.AfterRecovery": leaderJob,

	"service/policy/admission.CollectVerdicts": leaderJob,
	"service/policy/admission.reportOnBuild":   "stores only what the scanner of a policy has answered",

	"service/rollout/serviceapi.CheckTogether":    "the store exists only for the check",
	"service/rollout/serviceapi.abortCanary":      leaderJob,
	"service/rollout/serviceapi.endPromoted":      leaderJob,
	"service/rollout/serviceapi.note":             leaderJob,
	"service/rollout/serviceapi.SetAwaitsRestore": leaderJob,
	"service/rollout/serviceapi.editRun":          "it starts, renews and ends a command that was allowed, and links it to its volumes",

	"service/secrets.collectOnce": leaderJob,
	"service/secrets.dropChunks":  unusedData,
	"service/secrets.putFile":     "chunks are invisible until Control.Update has stored their secret",

	"service/stacks/contentapi.Config": readsOnly,

	"service/stacks/deployapi.failLater":    leaderJob,
	"service/stacks/deployapi.finish":       leaderJob,
	"service/stacks/deployapi.storeLog":     leaderJob,
	"service/stacks/deployapi.update":       leaderJob,
	"service/stacks/deployapi.handleCancel": mayDeploy,

	"service/stacks/gitapi.cancelSubmitted": leaderJob,
	"service/stacks/gitapi.change":          leaderJob,

	"service/stacks/hookapi.change":     leaderJob,
	"service/stacks/hookapi.recordCall": adminOnly,

	"service/stacks/pointapi.asCluster": mayDeploy,
	"service/stacks/pointapi.Commit":    mayDeploy,
	"service/stacks/pointapi.edit":      mayDeploy,
	"service/stacks/pointapi.snapshot":  mayDeploy,
	"service/stacks/pointapi.store":     mayDeploy,
	"service/stacks/pointapi.remove":    leaderJob,

	"service/stacks/releaseapi.collectDeployments": leaderJob,
	"service/stacks/releaseapi.collectRecord":      leaderJob,
	"service/stacks/releaseapi.forget":             mayRemove,
	"service/stacks/releaseapi.MarkDown":           mayRemove,
	"service/stacks/releaseapi.removeUnusedInputs": mayRemove,
	"service/stacks/releaseapi.nextNumber":         mayDeploy,
	"service/stacks/releaseapi.update":             mayDeploy,
	"service/stacks/releaseapi.SetOrigin":          mayDeploy,
	"service/stacks/releaseapi.write":              mayDeploy,

	"service/stacks/removeapi.step": mayRemove,

	"service/stacks/variableapi.RecordSources": mayDeploy,
}

// TestRequestsAreGuarded checks that API operations change the cluster state through Control.Update, which checks the
// caller's permissions. Handlers get the state only as a Control, so the test reads all packages that know that type.
// Other packages can write for a request only if one of these packages passes the store to them.
func TestRequestsAreGuarded(t *testing.T) {
	t.Chdir(repositoryTop)
	found := map[string]bool{}
	for dir, files := range packagesWithControl(t) {
		for _, file := range files {
			for declaration, use := range unguardedUses(file) {
				name := dir + "." + declaration
				if unguardedWriters[dir] != "" {
					name = dir
				}
				found[name] = true
				if unguardedWriters[name] == "" {
					t.Errorf("%s avoids the access checks with %s: use Control.Update, or add the reason to unguardedWriters", name, use)
				}
			}
		}
	}
	for name := range unguardedWriters {
		if !found[name] {
			t.Errorf("%s avoids no access checks: remove it from unguardedWriters", name)
		}
	}
}

func TestUnguardedUsesAreFound(t *testing.T) {
	t.Chdir(repositoryTop)
	for statement, want := range map[string]bool{
		"c.Store.Update(ctx, change)":          true,
		"c.Store.UpdateEach(ctx, ids, change)": true,
		"c.Store.Resend(ctx)":                  true,
		"var state *store.Store":               true,
		"state := c.Store":                     true,
		"other.Write(ctx, c.Store)":            true,
		"c.As(access.Caller{})":                true,
		"c.For(nil)":                           true,
		"c.OnBehalf(service)":                  true,
		"c.Update(ctx, change)":                false,
		"c.As(caller)":                         false,
		"c.Store.View()":                       false,
		"counter.Store(1)":                     false,
		"var blobs *content.Store":             false,
	} {
		file, err := parser.ParseFile(token.NewFileSet(), "", "package p; func f() {"+statement+"}", parser.SkipObjectResolution)
		if err != nil {
			t.Fatal(err)
		}
		if got := len(unguardedUses(file)) > 0; got != want {
			t.Errorf("%s: found is %t, want %t", statement, got, want)
		}
	}
}

// packagesWithControl returns the files of package control and of the packages that import it, by directory.
func packagesWithControl(t *testing.T) map[string][]*ast.File {
	packages := map[string][]*ast.File{}
	hasControl := map[string]bool{"service/control": true}
	err := filepath.WalkDir(".", func(name string, _ fs.DirEntry, err error) error {
		name = filepath.ToSlash(name)
		if err != nil || !strings.HasSuffix(name, ".go") || strings.HasSuffix(name, "_test.go") || within(name, "internal/test") {
			return err
		}
		file, err := parser.ParseFile(token.NewFileSet(), name, nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		dir := path.Dir(name)
		packages[dir] = append(packages[dir], file)
		for _, spec := range file.Imports {
			hasControl[dir] = hasControl[dir] || within(strings.Trim(spec.Path.Value, `"`), "github.com/shoal-cluster/shoal/service/control")
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	for dir := range packages {
		if !hasControl[dir] {
			delete(packages, dir)
		}
	}
	return packages
}

// unguardedUses returns an expression that avoids the access checks, by the name of each declaration that has one.
func unguardedUses(file *ast.File) map[string]string {
	uses := map[string]string{}
	ast.PreorderStack(file, nil, func(node ast.Node, stack []ast.Node) bool {
		selector, ok := node.(*ast.SelectorExpr)
		if ok && avoidsGuard(selector, stack[len(stack)-1]) {
			uses[declaredName(stack)] = types.ExprString(selector)
		}
		return true
	})
	return uses
}

// declaredName returns the name of the top-level declaration on a path that begins at a file.
func declaredName(stack []ast.Node) string {
	for _, node := range stack {
		switch node := node.(type) {
		case *ast.FuncDecl:
			return node.Name.Name
		case *ast.TypeSpec:
			return node.Name.Name
		case *ast.ValueSpec:
			return node.Names[0].Name
		}
	}
	return ""
}

// readingMethods lists the methods of the store that commit nothing. A new method counts as a write.
var readingMethods = []string{"View", "Node", "Watch", "RunOnChange", "Rehearse", "SameSpecSince", "Snapshot"}

// avoidsGuard reports whether an expression takes the store for more than reading, or makes a Control with all rights.
func avoidsGuard(selector *ast.SelectorExpr, parent ast.Node) bool {
	name := selector.Sel.Name
	switch parent := parent.(type) {
	case *ast.StarExpr:
		return types.ExprString(selector) == "store.Store"
	case *ast.SelectorExpr:
		return name == "Store" && !slices.Contains(readingMethods, parent.Sel.Name)
	case *ast.CallExpr:
		if parent.Fun == selector {
			return len(parent.Args) == 1 && grantsAllRights(name, types.ExprString(parent.Args[0]))
		}
	}
	return name == "Store"
}

func grantsAllRights(method, argument string) bool {
	return method == "OnBehalf" || method == "For" && argument == "nil" || method == "As" && strings.HasPrefix(argument, "access.Caller{")
}
