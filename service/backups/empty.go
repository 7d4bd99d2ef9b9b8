package backups

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// CheckEmpty returns an error unless the node with the ID self is alone in a cluster without content. The restore of a whole
// cluster may replace such a cluster. Other nodes would keep their certificates, and continue as a second cluster.
func CheckEmpty(v *store.View, self string) error {
	if err := checkNoContent(v); err != nil {
		return err
	}
	var others []string
	for n := range v.Nodes.All() {
		if n.ID != self && !n.HasLeft() {
			others = append(others, control.NodeName(v, n.ID))
		}
	}
	if len(others) == 0 {
		return nil
	}
	slices.Sort(others)
	return refuse(`a restore begins with one server, but %s is in an empty cluster with other nodes. Nothing was changed. To continue:
  1. Run "shoal swarm leave --force" on %s.
  2. Repeat this command.
  3. Repeat "shoal node add" with all servers`, control.NodeName(v, self), strings.Join(others, ", then on "))
}

func checkNoContent(v *store.View) error {
	contents := contentsOf(v)
	if len(contents) == 1 && v.Tokens.Len() > 0 { // Usually, the user has created the token to log in for this restore.
		return refuse("this server is already in a cluster, which has %s: restore one stack into it with --stack NAME; "+
			`to restore everything, open a shell on the server, remove each token with "shoal token rm", and repeat this command there`, contents[0])
	}
	if len(contents) > 0 {
		return refuse("this server is already in a cluster, which has %s: restore one stack into it with --stack NAME, "+
			"or restore everything on a new server", strings.Join(contents, ", "))
	}
	return nil
}

// contentsOf describes what users have stored in a cluster.
func contentsOf(v *store.View) (contents []string) {
	add := func(n int, word string) {
		if n > 0 {
			contents = append(contents, fmt.Sprintf("%d %s", n, format.Plural(n, word)))
		}
	}
	isUserFile := func(f *api.File) bool { return !f.Retired && !control.IsSystemFile(f) }
	add(v.Services.Len(), "service")
	add(v.Volumes.Len(), "volume")
	add(countIf(v.Networks.All(), func(n *api.Network) bool { return !n.Spec.Ingress }), "network")
	add(countIf(v.Secrets.All(), isUserFile), "secret")
	add(countIf(v.Configs.All(), isUserFile), "config")
	add(v.StackVariables.Len(), "variable set")
	add(v.Releases.Len(), "release")
	add(v.Deployments.Len(), "deployment")
	add(v.GitStacks.Len(), "git source")
	add(v.Registries.Len(), "registry login")
	add(v.Tokens.Len(), "token")
	add(v.Roles.Len()+v.Quotas.Len()+v.Policies.Len(), "access rule")
	add(v.Receivers.Len(), "alert receiver")
	add(countIf(v.FullBackupTargets.All(), func(t *api.FullBackupTarget) bool { return t.Plan.Every > 0 }), "backup schedule")
	return contents
}

func countIf[T any](all iter.Seq[T], matches func(T) bool) (n int) {
	for item := range all {
		if matches(item) {
			n++
		}
	}
	return n
}
