package volumeapi_test

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestBackupRefusalsForAHostPath(t *testing.T) {
	w := newWorld(t)
	w.Put(&api.Volume{Meta: api.Meta{ID: "path"}, Name: "data", Type: api.DataHostPath, HostPath: "/srv/db", Home: "node1", Created: true})
	refuses := func(r request, want string) {
		t.Helper()
		if got := controltest.ErrorText(r(w)); !strings.Contains(got, want) {
			t.Errorf("error %q, want %q", got, want)
		}
	}
	refuses(restore("data", "", true), "shoal volume backup-extract data /backups --output /srv/db.restored")
	refuses(backUp(func(r *api.BackupRequest) { r.Exclude = []string{"typo"} }), `--exclude "typo"`)
	refuses(backUp(func(r *api.BackupRequest) { r.Scope = "all" }), `Scope "all"`)

	noBinds := []api.Requirement{{Expr: `none(spec.TaskTemplate.ContainerSpec.Mounts, .Type == "bind")`}}
	w.Put(&api.Policy{Meta: api.Meta{ID: "policy"}, Name: "strict", Spec: api.PolicySpec{Mode: api.PolicyEnforce, Require: noBinds}})
	refuses(backUp(), "policy strict does not allow mounting the host path /srv/db")
}
