package e2e

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

const bucketPassphrase = "open sesame"

// backupBucket is the target of the full backups in the tutorial and the guides.
type backupBucket struct{ s3 target.Config }

// tutorialBucket starts an S3 server on the testbed's bridge.
func tutorialBucket(t *testing.T, bed *testbed.Bed) backupBucket {
	bridge := bed.Host(0).IP.As4()
	bridge[3] = 254
	return backupBucket{backupservers.S3(t, netip.AddrPortFrom(netip.AddrFrom4(bridge), 0).String())}
}

// exports returns the shell command that sets the variables of the tutorial's backup step.
func (b backupBucket) exports() string {
	return fmt.Sprintf("export TARGET=%q AWS_ENDPOINT_URL=%q AWS_ACCESS_KEY_ID=%q AWS_SECRET_ACCESS_KEY=%q SHOAL_BACKUP_PASSPHRASE=%q; ",
		b.s3.URL, b.s3.S3Endpoint, b.s3.S3AccessKey, b.s3.S3SecretKey.Reveal(), bucketPassphrase)
}

// prepareForRaceDetector creates an empty catalog with cheapWorkFactor if the manager has the race detector. The
// detector pauses the daemon when scrypt's 128 MiB are first freed. On a busy machine, the pause exceeds raft's election
// timeout, and the leader changes during "backup save". An ordinary binary creates its catalog itself.
func (b backupBucket) prepareForRaceDetector(t *testing.T, manager *testbed.Host) {
	t.Helper()
	if !manager.HasRaceDetector() {
		return
	}
	cluster, err := dialed(t, manager.API).SwarmInspect(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	store, err := target.Open(t.Context(), b.s3)
	if err != nil {
		t.Fatal(err)
	}
	defer store.Close()
	store.Enter(backup.ClusterFolder)
	_, err = backup.Open(t.Context(), store, backup.Options{
		Volume:     backup.CatalogName,
		Passphrase: secret.New(bucketPassphrase),
		ClusterID:  cluster.ID,
		Write:      true,
		WorkFactor: cheapWorkFactor,
	})
	if err != nil {
		t.Fatal(err)
	}
}
