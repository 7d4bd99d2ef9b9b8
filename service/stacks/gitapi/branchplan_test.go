package gitapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestPreviewNamesAreValidAndDistinct(t *testing.T) {
	long := strings.Repeat("feature-", 30)
	for _, stack := range []string{"shop", strings.Repeat("s", 45)} {
		seen := map[string]string{}
		for _, branch := range []string{"feature/a", "feature-a", "Feature/A", "feature/a_", "日本", "中国", "-", "a--b", "www", long + "1", long + "2"} {
			name := previewName(stack, branch)
			if !api.ValidPreviewName(name) || seen[name] != "" || name == branch {
				t.Errorf("branch %q gets the name %q, as does %q", branch, name, seen[name])
			}
			seen[name] = branch
		}
	}
}
