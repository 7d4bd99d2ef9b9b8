package console

import (
	"cmp"
	"context"
	"fmt"
	"html/template"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

const (
	// volumeSizesEvery is long, because a node walks through all files of a volume to measure it.
	volumeSizesEvery = 2 * time.Minute
	backupListEvery  = 10 * time.Minute
	trashEvery       = 10 * time.Second
)

func volumeArea() area {
	return area{
		pages: map[string]page{
			"/volumes":        {template: "volumes", title: "Volumes", load: volumeList},
			"/volumes/{name}": {template: "volume", title: "Volume", section: "volumes", load: volumeDetails},
			"/trash":          {template: "trash", title: "Trash", section: "volumes", load: volumeTrash},
		},
		actions:   volumeActions(),
		functions: template.FuncMap{"interval": format.Interval, "lag": health.DescribeLag},
	}
}

// volumeRow is a volume prepared for display.
type volumeRow struct {
	*api.VolumeStatus
	Condition api.Condition
	Problems  []string
	Usable    int // Usable is the number of reachable nodes that have the data.
	Users     names
}

func newVolumeRow(s api.VolumeStatus) volumeRow {
	return volumeRow{
		VolumeStatus: &s, Condition: health.OfVolume(s, time.Now()), Problems: health.VolumeProblems(s),
		Usable: health.UsableCopies(s), Users: s.Services,
	}
}

// ShowsLag reports whether the volume's replicas are described by their lag instead of their time. Under continuous
// replication, the time is only that of the home node's last report.
func (r volumeRow) ShowsLag() bool { return r.HA && health.VolumeAvailable(*r.VolumeStatus) }

// BackedUpAt returns the time of the newest backup that has the volume: its own backup, or a backup of everything.
func (r volumeRow) BackedUpAt() time.Time {
	if own := r.LastBackup(); own.After(r.FullBackupAt) {
		return own
	}
	return r.FullBackupAt
}

// volumeRows returns the volumes for which keep is true, those with problems first.
func (v *visit) volumeRows(keep func(api.VolumeStatus) bool) (rows []volumeRow, err error) {
	all, err := v.cluster.Volumes(v.Context(), endpoint.VolumeParams{})
	for _, s := range all {
		if keep(s) {
			rows = append(rows, newVolumeRow(s))
		}
	}
	slices.SortFunc(rows, func(a, b volumeRow) int {
		return cmp.Or(health.Urgency(a.Condition)-health.Urgency(b.Condition), format.Naturally(a.Name, b.Name))
	})
	return rows, err
}

// measureVolume replaces the size from the last replication or backup with the current size, once that is known.
func (v *visit) measureVolume(s *api.VolumeStatus) {
	name := s.Name
	measure := func(ctx context.Context) (api.VolumeStatus, error) {
		return v.cluster.Volume(ctx, name, endpoint.VolumeParams{Size: true})
	}
	s.Bytes = cmp.Or(askInBackground(v, "size of "+name, fmt.Sprint(s.Outcome), volumeSizesEvery, measure).Value.Bytes, s.Bytes)
}

// volumeListPage is the data for the page that lists all volumes.
type volumeListPage struct {
	excerpt[volumeRow]
	Bytes                          uint64
	Replicated, BackedUp, Troubled int
}

func volumeList(v *visit) (any, error) {
	rows, err := v.volumeRows(func(api.VolumeStatus) bool { return true })
	if err != nil {
		return nil, err
	}
	measure := func(ctx context.Context) ([]api.VolumeStatus, error) {
		return v.cluster.Volumes(ctx, endpoint.VolumeParams{Size: true})
	}
	sizes := map[string]*uint64{}
	for _, s := range askInBackground(v, "sizes", fmt.Sprint(len(rows)), volumeSizesEvery, measure).Value {
		sizes[s.Name] = s.Bytes
	}
	var p volumeListPage
	for _, row := range rows {
		row.Bytes = cmp.Or(sizes[row.Name], row.Bytes)
		if row.Bytes != nil {
			p.Bytes += *row.Bytes
		}
		if row.Usable > 1 {
			p.Replicated++
		}
		if !row.BackedUpAt().IsZero() {
			p.BackedUp++
		}
		if health.NeedsAttention(row.Condition) {
			p.Troubled++
		}
	}
	p.excerpt = search(v, rows, func(r volumeRow) string {
		return strings.Join(append([]string{r.Name, r.Node, r.State}, r.Services...), " ")
	})
	return p, nil
}

// volumePage is the data for the page of one volume.
type volumePage struct {
	volumeRow
	// OtherNodes are the nodes that the volume can move to.
	OtherNodes []member
	// Snapshots are the backups at the default target, newest first.
	Snapshots slowAnswer[excerpt[api.VolumeSnapshot]]
}

// AwaitsConfirmation reports whether tasks wait until a user accepts that the volume has less data.
func (p volumePage) AwaitsConfirmation() bool {
	return p.State == api.VolumeStateMissing
}

func volumeDetails(v *visit) (any, error) {
	rights, err := v.rights()
	if err != nil {
		return nil, err
	}
	s, err := v.cluster.Volume(v.Context(), v.name(), endpoint.VolumeParams{})
	if err != nil {
		return nil, err
	}
	v.measureVolume(&s)
	p := volumePage{volumeRow: newVolumeRow(s)}
	if rights.May("read node") && rights.May("update node") {
		all, err := v.members()
		if err != nil {
			return nil, err
		}
		p.OtherNodes = slices.DeleteFunc(all, func(n member) bool { return n.ID == s.NodeID || n.State != "ready" })
	}
	if rights.All && s.Backup != nil {
		list := func(ctx context.Context) (excerpt[api.VolumeSnapshot], error) {
			all, err := v.cluster.VolumeBackups(ctx, s.Name, api.BackupRequest{})
			slices.Reverse(all)
			return search(v, all, func(b api.VolumeSnapshot) string { return b.ID + " " + b.At.UTC().Format(time.DateTime) }), err
		}
		p.Snapshots = askInBackground(v, "backups", s.Backup.Target+s.Backup.At.String(), backupListEvery, list)
	}
	return p, nil
}

func volumeTrash(v *visit) (any, error) {
	if err := v.require(needsAdmin); err != nil {
		return nil, err
	}
	all, err := cachedForVisit(v, "trash", trashEvery, func() ([]api.TrashEntry, error) {
		all, err := v.cluster.AllTrash(v.Context())
		slices.Reverse(all)
		return all, err
	})
	return search(v, all, func(e api.TrashEntry) string { return e.Name + " " + e.Node }), err
}
