package releaseapi

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// This file keeps the record of a stack (api.StoredStack).

// Announce returns the number of a deployment that begins now; see api.DeploymentHeader. The deployment counts as a failed
// attempt until it succeeds, so a client need not report that its build or its plan has failed.
func Announce(ctx context.Context, c *control.Control, stack string, a endpoint.Announcement) (answer endpoint.Announced, err error) {
	if err := errors.Join(c.May(access.Update, access.Services, "", stack), validStack(stack), validOrigin(a.From)); err != nil {
		return answer, err
	}
	counts := anyChange
	if a.IsRollback {
		counts = changed // Scaling is not what the user wants to undo.
	}
	// The default target of a rollback depends on what has happened since the last release. An error here shows again when
	// the deployment begins.
	_ = ifIdle(c, stack, func(h history) error { return h.catchUp(ctx, c, counts) })
	answer.Number, err = nextNumber(ctx, c, stack, func(s *api.StoredStack) {
		if !a.IsRollback {
			s.Attempt, s.AttemptFrom = s.Last, a.From
		}
	})
	return answer, err
}

// Attempts returns the folders of the unfinished attempts to deploy, by stack. A first deployment has no other trace before
// its first step. Attempts expire, so that a mistyped name is forgotten.
func Attempts(c *control.Control) map[string]api.Origin {
	folders := map[string]api.Origin{}
	for s := range c.View().StoredStacks.All() {
		isOpen := s.Attempt != 0 && s.AttemptFrom != api.Origin{} && c.Now().Sub(s.UpdatedAt) < recordKeptFor
		if isOpen && c.Grant().May(access.Read, access.Services, s.Stack) {
			folders[s.Stack] = s.AttemptFrom
		}
	}
	return folders
}

func nextNumber(ctx context.Context, c *control.Control, stack string, also func(*api.StoredStack)) (number uint64, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		return releases.EditStack(tx, stack, func(s *api.StoredStack) {
			s.Last++
			number = s.Last
			also(s)
		})
	})
	return number, err
}

func validStack(stack string) error {
	if stack == "" || len(stack) > control.MaxNameLen {
		return control.Invalid("stack %q: its name must have 1 to %d characters", shorten(stack), control.MaxNameLen)
	}
	return nil
}

// maxOrigin limits the total length of the fields of an origin.
const maxOrigin = 16 << 10

func validOrigin(o api.Origin) error {
	if n := len(o.Host) + len(o.Dir) + len(o.Repository) + len(o.Path); n > maxOrigin {
		return control.Invalid("the origin of the deployment has %d bytes, and the limit is %d", n, maxOrigin)
	}
	return nil
}

// Origin returns the folder that a stack was last deployed from, or the zero value if that is not known. The origin
// outlives the stack's services for as long as the stack has volumes, because another project must not get their data.
func Origin(c *control.Control, stack string) (api.Origin, error) {
	if err := c.May(access.Read, access.Services, "", stack); err != nil {
		return api.Origin{}, err
	}
	v := c.View()
	if !exists(v, stack) && !stacksWithVolumes(v)[stack] {
		return api.Origin{}, nil
	}
	return releases.Stack(v, stack).Origin, nil
}

func stacksWithVolumes(v *store.View) map[string]bool {
	stacks := map[string]bool{}
	for volume := range v.Volumes.All() {
		if volume.State != api.VolumeRemoving && volume.Type != api.DataHostPath {
			stacks[volume.Labels[api.StackLabel]] = true
		}
	}
	return stacks
}

// SetOrigin stores the folder of a deployment that is about to take its first step. The origin decides from which folder
// "down --volumes" works, so a deployment that is refused must not change it, and a one-off command only creates it.
func SetOrigin(ctx context.Context, c *control.Control, stack string, o api.Origin) error {
	if err := cmp.Or(c.May(access.Update, access.Services, "", stack), validOrigin(o)); err != nil {
		return err
	}
	return c.Store.Update(ctx, func(tx *store.Tx) error {
		open := releases.Open(&tx.View, stack)
		isOneOff := open != nil && open.Type == api.ReleaseOfOneOff
		return releases.EditStack(tx, stack, func(s *api.StoredStack) {
			if !isOneOff || s.Origin == (api.Origin{}) && !hasServices(&tx.View, stack) {
				s.Origin = cmp.Or(o, s.Origin)
			}
		})
	})
}

// isGone reports whether nothing is left of a stack but its record.
func isGone(v *store.View, stack string) bool {
	return len(releases.Of(v, stack)) == 0 && !exists(v, stack) && !stacksWithVolumes(v)[stack]
}

// clearIfGone deletes what a new stack must not inherit from a removed stack with its name.
func clearIfGone(tx *store.Tx, stack string) error {
	if !isGone(&tx.View, stack) {
		return nil
	}
	return releases.EditStack(tx, stack, func(s *api.StoredStack) { s.Origin, s.Isolation = api.Origin{}, nil })
}

// recordKeptFor is how long the record outlives a removed stack. A deployment that began before the removal may still be
// building its images, and must not create the stack again.
const recordKeptFor = 24 * time.Hour

// collectRecord deletes the record of a stack that is gone. If that may be possible later, it returns the time to wait.
func collectRecord(ctx context.Context, c *control.Control, stack string) (wait time.Duration, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		s, isStored := tx.StoredStacks.One(store.ByName, stack)
		if !isStored || exists(&tx.View, stack) {
			return nil
		}
		if !isGone(&tx.View, stack) {
			wait = recordKeptFor // The removal of its last volume causes no check.
			return nil
		}
		if wait = max(0, recordKeptFor-c.Now().Sub(s.UpdatedAt)); wait > 0 || s.Maintenance != nil || s.IsProtected {
			return clearIfGone(tx, stack)
		}
		return tx.Delete(s.Kind(), s.ID)
	})
	return wait, err
}
