package crashes

import (
	"fmt"
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

func describeVolumes(view *store.View) (items []string) {
	for v := range view.Volumes.All() {
		items = append(items, fmt.Sprintf("%s has the home %s, state=%s busy=%t", v.Name, hostname(view, v.Home), v.State, v.Operation != nil))
		if v.Outcome != nil {
			items = append(items, fmt.Sprintf("%s: %s failed=%t", v.Name, v.Outcome.Kind, v.Outcome.Failed))
		}
		for _, c := range v.Copies {
			items = append(items, fmt.Sprintf("%s has a replica on %s", v.Name, hostname(view, c.NodeID)))
		}
		for _, former := range v.Former {
			items = append(items, fmt.Sprintf("%s was on %s, aside=%t", v.Name, hostname(view, former.NodeID), former.Aside != ""))
		}
	}
	return items
}

// recordsByVolume returns the records of each volume on its home node.
func recordsByVolume(r *play.Run, view *store.View) map[string][]string {
	records := map[string][]string{}
	for v := range view.Volumes.All() {
		if home := r.HostOfNode(v.Home); home != nil {
			records[v.Name] = recordsIn(home.Engine.VolumePath(v.Name))
		}
	}
	return records
}

// recordsIn returns the records in a Docker volume. Volume replicas and the trash have them in a subdirectory.
func recordsIn(dir string) (all []string) {
	for _, dir := range []string{dir, filepath.Join(dir, "data")} {
		records, err := engine.ReadRecords(dir)
		world.Must(err)
		all = append(all, records...)
	}
	return all
}

// timeInName matches the time in the names of the Docker volumes that hold earlier data.
var timeInName = regexp.MustCompile(`\d{8}-\d{6}.*`)

// describeDisks lists the Docker volumes on each host that have data, and how much of the data from before the operation
// each one has. The number of later records depends on timing, so the checker "volume-data" follows those.
func describeDisks(r *play.Run, before map[string][]string, hasRepeatedMove bool) (items []string) {
	for _, h := range r.Hosts() {
		dirs, err := filepath.Glob(h.Engine.VolumePath("*"))
		world.Must(err)
		for _, dir := range dirs {
			records := recordsIn(dir)
			name := filepath.Base(filepath.Dir(dir))
			if len(records) == 0 || hasRepeatedMove && isTrashOnHome(r, h, name) {
				continue
			}
			item := h.Name + " has " + timeInName.ReplaceAllString(name, "TIME")
			for _, volume := range slices.Sorted(maps.Keys(before)) {
				item += fmt.Sprintf(", with %s of %s", share(before[volume], records), volume)
			}
			items = append(items, item)
		}
	}
	return items
}

// isTrashOnHome reports whether a Docker volume is in the trash of its own volume's home node. A move that fails puts the
// data that it has copied so far into the trash of its destination.
func isTrashOnHome(r *play.Run, h *world.Host, name string) bool {
	return slices.ContainsFunc(slices.Collect(r.State().Volumes.All()), func(v *api.Volume) bool {
		return r.HostOfNode(v.Home) == h && strings.HasPrefix(name, api.TrashPrefix+v.Name+".")
	})
}

// share says how many of the wanted records were found.
func share(wanted, found []string) string {
	missing := slices.DeleteFunc(slices.Clone(wanted), func(record string) bool { return slices.Contains(found, record) })
	switch len(missing) {
	case 0:
		return "all"
	case len(wanted):
		return "nothing"
	}
	return "a part"
}
