package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// The full backups of a cluster are a folder of ordinary repositories: one for each volume, one for images, and the
// catalog, which has the cluster's state and says which snapshots belong together. Only the catalog is opened with the
// passphrase. All others are opened with a key that the catalog provides, so a backup derives one key, however many
// volumes it has. No volume's name begins with an underscore.
const (
	ClusterFolder = "_cluster"
	CatalogName   = moments.StateRepository
	ImagesName    = moments.ImagesRepository
)

// CatalogWorkFactor makes scrypt use 128 MiB. With the default of twice as much, the leader would need more than 300 MB.
const CatalogWorkFactor = 17

// These labels describe a snapshot in the repository ImagesName.
const (
	ImageLabel = "image"
	// ImageDescriptionLabel has what a node needs to know about the image, besides its blobs.
	ImageDescriptionLabel = "description"
)

// DataKey returns the passphrase of the repositories that belong to a catalog.
func (r *Repository) DataKey() secret.Value { return r.keys.dataKey }

// openInCluster opens the repository that a volume has among the full backups at a target, for reading.
func openInCluster(ctx context.Context, store Store, o Options) (*Repository, error) {
	cluster := folder{store, ClusterFolder}
	catalog, err := openWithKeys(ctx, cluster, Options{Volume: CatalogName, Passphrase: o.Passphrase, OtherPassphrases: o.OtherPassphrases})
	if errors.Is(err, ErrPassphrase) {
		return nil, fmt.Errorf("%w for the backups of %s: use the passphrase of the first backup", ErrPassphrase, o.Volume)
	}
	if err != nil {
		return nil, err
	}
	r, err := openWithKeys(ctx, cluster, Options{Volume: o.Volume, Passphrase: catalog.DataKey(), RandomKey: true, ClusterID: o.ClusterID, History: o.History})
	if err != nil {
		return nil, err
	}
	r.catalog = catalog
	return r, nil
}

// hasMoments reports whether a target has a continuous backup. It needs no key.
func hasMoments(ctx context.Context, store Store) (bool, error) {
	objects, err := store.List(ctx, path.Join(ClusterFolder, CatalogName, momentFolder))
	return len(objects) > 0, err
}

// ContentsLabel describes a full backup in the catalog, in the format of moments.Moment.Contents.
const ContentsLabel = "contents"

// savedData is what the reader of one volume needs of backups.Data.
type savedData struct {
	Name, Snapshot string
	At             time.Time
	Size           api.DataSize
	HostPath, File string
	IsEarlier      bool
}

// findSavedData returns a volume's entry in the description of a full backup or a moment, or the zero value.
func findSavedData(description []byte, volume string) (savedData, error) {
	var all struct{ Data []savedData }
	err := json.Unmarshal(description, &all)
	for _, data := range all.Data {
		if data.Name == volume {
			return data, err
		}
	}
	return savedData{}, err
}

// fullBackupIDs returns the ID of the first full backup that has each snapshot of a volume. r is the catalog. If it cannot
// be read, the snapshots keep their own IDs, which also work.
func (r *Repository) fullBackupIDs(ctx context.Context, volume string) map[string]string {
	all, _ := r.Snapshots(ctx)
	ids := map[string]string{}
	for _, full := range slices.Backward(all) {
		if data, err := findSavedData([]byte(full.Labels[ContentsLabel]), volume); err == nil && data.Snapshot != "" {
			ids[data.Snapshot] = full.ID
		}
	}
	return ids
}

// shownID returns the ID by which users know a snapshot. A full backup has the same ID in the lists of all its volumes.
func (l Listing) shownID(id string) string { return cmp.Or(l.fullIDs[id], id) }
