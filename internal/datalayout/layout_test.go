package datalayout

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

func readSource(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("../..", path))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestManualHasTheTable(t *testing.T) {
	table := "|---|---|---|\n"
	for _, e := range Entries() {
		table += fmt.Sprintf("| `%s` | %s | %s |\n", e.Path, e.Class, e.Content)
	}
	if !strings.Contains(readSource(t, "docs/reference/disk.md"), table+"\n") {
		t.Errorf("docs/reference/disk.md must have this table:\n%s", table)
	}
}

// purge runs the function remove_data of an uninstall script on a directory with some files.
func purge(t *testing.T, script string, files fstest.MapFS) (dir, output string) {
	t.Helper()
	testenv.Need(t, testenv.Programs("sh", "find", "rm", "rmdir"))
	dir = filepath.Join(t.TempDir(), "shoal")
	if err := os.CopyFS(dir, files); err != nil {
		t.Fatal(err)
	}
	function := regexp.MustCompile(`(?ms)^remove_data\(\) \{.*?^\}`).FindString(readSource(t, script))
	out, err := exec.CommandContext(t.Context(), "sh", "-euc", function+`; remove_data "$0"; remove_data "$0"`, dir).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return dir, string(out)
}

// The scripts cannot read the table, because a package is purged after its binary was removed.
func TestUninstallKeepsOnlyUserData(t *testing.T) {
	for _, script := range []string{"scripts/service.sh", "packaging/removed.sh"} {
		files := fstest.MapFS{".temporary": {}}
		for _, e := range Entries() {
			files[e.Path+"/file"] = &fstest.MapFile{}
		}
		dir, output := purge(t, script, files)
		entries, err := os.ReadDir(dir)
		if err != nil {
			t.Fatal(err)
		}
		var kept []string
		for _, e := range entries {
			kept = append(kept, e.Name())
			if !strings.Contains(output, filepath.Join(dir, e.Name())+":") {
				t.Errorf("%s does not say that it keeps %s: %s", script, e.Name(), output)
			}
		}
		if diff := cmp.Diff(slices.Sorted(slices.Values(Paths(UserData))), kept); diff != "" {
			t.Errorf("%s keeps (-want +got):\n%s", script, diff)
		}

		dir, output = purge(t, script, fstest.MapFS{"lock": {}, "projects/empty": {Mode: os.ModeDir}})
		if _, err := os.Stat(dir); err == nil || output != "" {
			t.Errorf("%s keeps a directory without user data: %s", script, output)
		}
	}
}
