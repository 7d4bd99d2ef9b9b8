package backups

import (
	"crypto/sha256"
	"encoding/json"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// stateDigest identifies what users have stored in a cluster. A moment needs a new copy of the state only if it has changed.
type stateDigest [sha256.Size]byte

// digestOf leaves out what changes while nobody changes anything. A kind that it does not know counts with every change.
func digestOf(v *store.View) stateDigest {
	hash := sha256.New()
	out := json.NewEncoder(hash)
	for o := range v.Objects() {
		var what any = o.GetMeta().Version
		switch o := o.(type) {
		case *api.Task, *api.ContainerAttachment, *api.Audit, *api.AuditBlock, *api.AuditDelivery, *api.DeploymentLog, *api.Verdict,
			*api.Restore, *api.RestorePoint, *api.Chunk:
			continue
		case *api.Service:
			what = []any{o.Spec, o.Revision, o.Maintenance}
		case *api.Volume:
			what = []any{o.Name, o.Labels, o.State, o.Home, o.Created, o.Awaited, o.Data, o.Hostnames}
		case *api.GitStack:
			what = o.GitSpec
		case *api.Receiver:
			what = o.ReceiverSpec
		case *api.FullBackupTarget:
			// A scheduled backup may have found damage, or removed an image that was not in use.
			what = []any{o.Plan, o.Outcome}
		}
		_ = out.Encode([]any{o.Kind(), o.GetMeta().ID, what}) // The store has encoded these values, too.
	}
	return stateDigest(hash.Sum(nil))
}
