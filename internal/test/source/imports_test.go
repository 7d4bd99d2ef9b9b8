package source

import (
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers lists the top folders from the bottom to the top. A package may import packages of its own layer and of
// lower layers. DESIGN.md has the picture.
var layers = []string{"cluster", "network", "lb", "service", "task", "internal", "cli"}

// serviceLayers lists the folders of service/ from the bottom to the top. A package may import packages of its own
// folder and of lower rows, so the folders cannot form a cycle. service/DESIGN.md has the picture.
var serviceLayers = [][]string{
	{"rules", "health", "git"},
	{"compose", "gitcontext"},
	{"buildcontext"},
	{"deploy"},
	{"records", "orchestrator"},
	{"control"},
	{"policy"},
	{"images", "networks", "volumes"},
	{"nodes"},
	{"rollout"},
	{"secrets"},
	{"stacks"},
	{"migration"},
	{"backups"},
}

// limits lists the packages that may import less than their layer allows. Every package may import its own
// subpackages and the packages in ground.
var limits = []struct {
	folders []string
	may     []string
	why     string
}{
	{
		folders: []string{"cluster/lib"},
		why:     "the small libraries in cluster/lib do not depend on any part of a cluster",
	},
	{
		folders: []string{
			"cluster/api", "cluster/endpoint", "cluster/client", "service/compose", "service/deploy", "service/health", "service/rollout/manage", "cli",
			"cluster/tunnel",
		},
		may: clientPackages,
		why: "clients use the API, not the code that implements it",
	},
	{
		folders: []string{"cluster/access", "service/rules", "lb/route", "network/ipam"},
		why:     "planners are pure: values go in, and a decision comes out",
	},
	{
		folders: []string{"service/deploy/decide"},
		may:     []string{"service/compose", "service/health", "service/rules"},
		why:     "the leader's decisions in a deployment are pure",
	},
	{
		folders: []string{"service/deploy/planner"},
		may:     []string{"lb/route", "service/compose", "service/deploy/decide", "service/deploy/observe", "service/health", "service/rules"},
		why:     "a plan follows from its input and a snapshot, and calls no endpoint",
	},
	{
		folders: []string{"network", "lb", "task"},
		may:     []string{"network", "lb", "task", "cluster/seal", "cluster/rpc", "cluster/content", "cluster/access/appsession"},
		why:     "a node acts only on the state that the leader sends it, and has no access to the store",
	},
	{
		folders: []string{"task/remote"},
		may:     []string{"cluster", "service", "task"},
		why:     "this package has both ends of the leader's requests to a node",
	},
}

// ground lists the packages that every package may import.
var ground = []string{"cluster/api", "cluster/lib", "cluster/rangejson"}

// clientPackages lists the packages that work without a daemon.
var clientPackages = []string{
	"cluster/access", "cluster/backup", "cluster/client", "cluster/endpoint", "cluster/tunnel", "lb/route",
	"service/rules", "service/health", "service/git", "service/gitcontext", "service/compose", "service/buildcontext", "service/deploy",
	"service/policy/report", "service/rollout/manage",
	"task/logstream", "task/volume/backup", "task/volume/fsevents", "task/volume/target", "task/volume/tree", "task/volume/writes",
	"internal/doctor", "internal/idprovider", "internal/usageview",
}

const module = "github.com/shoal-cluster/shoal/"

// TestImportsGoOneWay checks the imports of every file except tests and the packages that support them.
func TestImportsGoOneWay(t *testing.T) {
	t.Chdir(repositoryTop)
	checked := 0
	err := filepath.WalkDir(".", func(file string, d fs.DirEntry, err error) error {
		from := path.Dir(filepath.ToSlash(file))
		isTest := strings.HasSuffix(file, "_test.go") || within(from, "internal/test") || strings.HasSuffix(from, "test")
		if err != nil || !strings.HasSuffix(file, ".go") || isTest || from == "." {
			return err
		}
		f, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ImportsOnly)
		if err != nil {
			return err
		}
		for _, imp := range f.Imports {
			imported, err := strconv.Unquote(imp.Path.Value)
			if err != nil {
				return err
			}
			to, own := strings.CutPrefix(imported, module)
			if !own {
				continue
			}
			checked++
			if why := forbidden(from, to); why != "" {
				t.Errorf("%s may not import %s: %s", file, imported, why)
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

// TestLimitsNameExistingFolders fails after a move, because a rule for a missing folder would check nothing.
func TestLimitsNameExistingFolders(t *testing.T) {
	t.Chdir(repositoryTop)
	folders := slices.Concat(layers, ground)
	for _, limit := range limits {
		folders = slices.Concat(folders, limit.folders, limit.may)
	}
	for _, folder := range folders {
		if _, err := os.Stat(folder); err != nil {
			t.Errorf("imports_test.go names a missing folder: %v", err)
		}
	}
}

// forbidden returns why one package may not import another, or "" if it may.
func forbidden(from, to string) string {
	if layerOf(to) > layerOf(from) {
		return "imports go down the layers " + strings.Join(layers, " < ")
	}
	if why := forbiddenInService(from, to); why != "" {
		return why
	}
	// The limit of the most specific folder applies.
	var folder, why string
	var may []string
	for _, limit := range limits {
		for _, f := range limit.folders {
			if within(from, f) && len(f) > len(folder) {
				folder, may, why = f, limit.may, limit.why
			}
		}
	}
	if within(to, folder) || withinAny(to, ground) || withinAny(to, may) {
		return ""
	}
	return why
}

// forbiddenInService applies serviceLayers to an import between two folders of service/.
func forbiddenInService(from, to string) string {
	fromFolder, toFolder := serviceFolderOf(from), serviceFolderOf(to)
	if fromFolder == "" || toFolder == "" || fromFolder == toFolder || serviceLayerOf(toFolder) < serviceLayerOf(fromFolder) {
		return ""
	}
	return "service/" + toFolder + " is not below service/" + fromFolder + ": see service/DESIGN.md"
}

// serviceFolderOf returns the folder of service/ that contains a package, or "".
func serviceFolderOf(pkg string) string {
	rest, isInService := strings.CutPrefix(pkg, "service/")
	if !isInService {
		return ""
	}
	folder, _, _ := strings.Cut(rest, "/")
	return folder
}

func serviceLayerOf(folder string) int {
	return slices.IndexFunc(serviceLayers, func(row []string) bool { return slices.Contains(row, folder) })
}

func TestEveryServiceFolderHasALayer(t *testing.T) {
	t.Chdir(repositoryTop)
	entries, err := os.ReadDir("service")
	if err != nil {
		t.Fatal(err)
	}
	var folders []string
	for _, entry := range entries {
		if entry.IsDir() {
			folders = append(folders, entry.Name())
		}
	}
	listed := slices.Sorted(slices.Values(slices.Concat(serviceLayers...)))
	if !slices.Equal(folders, listed) {
		t.Errorf("service/ has the folders %v, but serviceLayers lists %v", folders, listed)
	}
}

func layerOf(pkg string) int {
	top, _, _ := strings.Cut(pkg, "/")
	return slices.Index(layers, top)
}

func within(pkg, folder string) bool {
	return pkg == folder || strings.HasPrefix(pkg, folder+"/")
}

func withinAny(pkg string, folders []string) bool {
	return slices.ContainsFunc(folders, func(folder string) bool { return within(pkg, folder) })
}

func TestForbidden(t *testing.T) {
	for pair, want := range map[[2]string]bool{
		{"cluster/store", "service"}:                      true,
		{"service", "network/ipam"}:                       false,
		{"network/overlay", "lb"}:                         true,
		{"lb/nft", "network/netkit"}:                      false,
		{"internal/console", "cli/format"}:                true,
		{"internal/daemon", "service"}:                    false,
		{"cli", "service/control"}:                        true,
		{"cli/stack", "service/deploy"}:                   false,
		{"service/deploy", "cluster/store"}:               true,
		{"service/rules/scheduler", "cluster/store"}:      true,
		{"task/docker", "cluster/store"}:                  true,
		{"task/remote", "cluster/store"}:                  false,
		{"network/plugin", "cluster/lib/notify"}:          false,
		{"cluster/lib/notify", "cluster/store"}:           true,
		{"lb/routeish", "network/netkit"}:                 false,
		{"service/control", "service/rollout/serviceapi"}: true,
		{"service/volumes", "service/images/buildapi"}:    true,
		{"service/stacks/gitapi", "service/secrets"}:      false,
		{"service/volumes/volumeapi", "service/volumes"}:  false,
	} {
		if got := forbidden(pair[0], pair[1]) != ""; got != want {
			t.Errorf("%s imports %s: forbidden=%v, want %v", pair[0], pair[1], got, want)
		}
	}
}
