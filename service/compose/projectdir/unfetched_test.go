package projectdir

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/service/git/placeholder"
)

func TestUnfetchedSubmoduleIsNotMounted(t *testing.T) {
	d := Dir{Path: tree(t, map[string]string{"site/index.html": "hello"}), Checkout: true}
	site := filepath.Join(d.Path, "site")
	check(t, os.Symlink(placeholder.Target(placeholder.Submodule), filepath.Join(site, "theme")))
	_, whole := d.Inspect(filepath.Join(site, "theme"))
	_, part := d.Inspect(filepath.Join(site, "theme", "css"))
	_, parent := d.Pack(site, PackOptions{})
	for _, err := range []error{whole, part, parent} {
		if err == nil || !strings.Contains(err.Error(), placeholder.Submodule) {
			t.Errorf("got %v", err)
		}
	}
}
