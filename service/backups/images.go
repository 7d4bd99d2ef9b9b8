package backups

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/images/imagecopies"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// saveImages adds the images that no registry has to a backup. An image that the archive has already needs no node.
func (s *saver) saveImages(ctx context.Context, b *Backup, v *store.View) error {
	needed := b.neededImages(v)
	if len(needed) == 0 {
		return nil
	}
	stored, err := s.archive.Images(ctx)
	if err != nil {
		b.Missing = append(b.Missing, "the built images: "+err.Error())
		return nil
	}
	for _, image := range needed {
		var failed error
		isSaved := false
		for _, id := range image.IDs {
			snapshot, isStored := stored[id]
			if !isStored {
				if snapshot, err = s.saveImage(ctx, image, id); err != nil {
					s.isFull = s.isFull || api.ReasonOf(err).Code == api.ReasonTargetFull
					failed = err
					continue
				}
				stored[id] = snapshot
				b.Added += snapshot.Added
			}
			isSaved = true
			if saved := (Image{ID: id, Snapshot: snapshot.ID, Bytes: snapshot.Bytes}); !slices.Contains(b.Images, saved) {
				b.Images = append(b.Images, saved)
			}
		}
		// An image that no node has anymore may be that of an old release, or of a platform that has left the cluster.
		if failed != nil && image.IsCurrent && (!isSaved || !errors.Is(failed, errNoHolder)) {
			b.Missing = append(b.Missing, fmt.Sprintf("image %s of service %s: %v", image.Name, image.Service, failed))
		}
	}
	return nil
}

var errNoHolder = errors.New("no node that answers has it")

// saveImage has one of the nodes with an image save it.
func (s *saver) saveImage(ctx context.Context, image imagecopies.Built, id string) (api.VolumeSnapshot, error) {
	report := s.step("saving image "+image.Name, 0)
	job := api.VolumeJob{
		Kind:      api.JobBackUpImage,
		Volumes:   []api.JobVolume{{Name: id}},
		Backup:    s.archive.Plan(),
		ClusterID: s.View().Cluster().ID,
		TakeOver:  true,
		Limit:     s.request.Limit,
	}
	err := errNoHolder
	for _, nodeID := range s.holders(ctx, image.Name, id) {
		var r api.JobResult
		if r, err = runJob(ctx, s.Control, nodeID, job, report); err != nil {
			continue
		}
		if len(r.Snapshots) == 0 {
			return api.VolumeSnapshot{}, errors.New("the node did not report the ID of the snapshot: check its log")
		}
		stored, listErr := s.archive.Images(ctx)
		if _, hasArrived := stored[id]; hasArrived || listErr != nil {
			return r.Snapshots[0], listErr
		}
		err = errOtherDirectory(s.request.Target.URL, control.NodeName(s.View(), nodeID))
	}
	return api.VolumeSnapshot{}, err
}

// connectTimeout is how long a node may take to connect to a new leader, or to start again.
const connectTimeout = 30 * time.Second

// holders returns the nodes that have an image: this node first, and nodes with a metered connection last.
func (l leader) holders(ctx context.Context, name, id string) (nodeIDs []string) {
	limited, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	notify.Until(limited, time.Second, func() bool {
		found := l.Images.NodeImages(ctx, name, []string{id})
		for _, image := range found {
			if slices.Contains(image.Held, id) || image.ID == id {
				nodeIDs = append(nodeIDs, image.NodeID)
			}
		}
		return len(nodeIDs) > 0 || len(found) >= len(nodesUp(l.View()))
	})
	rank := func(nodeID string) int {
		switch n, ok := l.View().Nodes.Get(nodeID); {
		case nodeID == l.self:
			return 0
		case ok && !n.Metered():
			return 1
		}
		return 2
	}
	slices.Sort(nodeIDs)
	slices.SortStableFunc(nodeIDs, func(a, b string) int { return rank(a) - rank(b) })
	return nodeIDs
}

// runJob runs a job on a node, and repeats it for a while if the node cannot be reached.
func runJob(ctx context.Context, c *control.Control, nodeID string, job api.VolumeJob, progress func(uint64)) (api.JobResult, error) {
	var failing time.Time
	for {
		r, err := c.Volumes.RunVolumeJob(ctx, nodeID, job, progress)
		if failing.IsZero() {
			failing = time.Now()
		}
		mayReturn := errdefs.IsUnavailable(err) && volumes.NewSurvey(c.View()).Nodes.Up(nodeID) && time.Since(failing) < connectTimeout
		if !mayReturn || !notify.Sleep(ctx, time.Second) {
			return r, err
		}
	}
}

// restoreImages gives a node the images of a backup that some services need, unless a node has them already. It returns a
// problem for each current image that it cannot restore.
func (r *restorer) restoreImages(ctx context.Context, needed []imagecopies.Built) (problems []string) {
	for _, image := range needed {
		var failed error
		isThere := false
		for _, id := range image.IDs {
			err := r.restoreImage(ctx, image, id)
			isThere = isThere || err == nil
			if failed == nil || errors.Is(failed, errNotInBackup) {
				failed = err
			}
		}
		if !isThere && image.IsCurrent {
			problems = append(problems, fmt.Sprintf("image %s of service %s was not restored: %v", image.Name, image.Service, failed))
		}
	}
	return problems
}

var errNotInBackup = errors.New("it is not in the backup, so deploy the project again")

func (r *restorer) restoreImage(ctx context.Context, image imagecopies.Built, id string) error {
	if len(r.holders(ctx, image.Name, id)) > 0 {
		return nil
	}
	i := slices.IndexFunc(r.backup.Images, func(saved Image) bool { return saved.ID == id })
	if i < 0 {
		return errNotInBackup
	}
	saved := r.backup.Images[i]
	job := api.VolumeJob{
		Kind:      api.JobRestoreImage,
		Volumes:   []api.JobVolume{{Name: id}},
		Backup:    r.archive.Plan(),
		Snapshot:  saved.Snapshot,
		ClusterID: r.View().Cluster().ID,
		Limit:     r.request.Limit,
	}
	_, err := runJob(ctx, r.Control, r.self, job, r.step("restoring image "+image.Name, saved.Bytes))
	return err
}
