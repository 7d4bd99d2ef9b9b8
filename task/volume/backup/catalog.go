package backup

import (
	"context"
	"errors"
	"fmt"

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
	return openWithKeys(ctx, cluster, Options{Volume: o.Volume, Passphrase: catalog.DataKey(), RandomKey: true, ClusterID: o.ClusterID, History: o.History})
}
