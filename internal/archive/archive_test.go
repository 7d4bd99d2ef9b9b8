package archive

import (
	"bytes"
	"crypto/rand"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/simulation/outside"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestArchive(t *testing.T) {
	ctx, dir := t.Context(), t.TempDir()
	access := api.FullBackupAccess{Target: api.BackupTarget{URL: dir}, Passphrase: secret.New("correct horse")}
	refuses := func(o backups.OpenOptions, want string) {
		t.Helper()
		if _, err := Open(ctx, o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got the error %v, want one with %q", err, want)
		}
	}
	refuses(backups.OpenOptions{FullBackupAccess: access}, "has no backups")
	a, err := Open(ctx, backups.OpenOptions{FullBackupAccess: access, ClusterID: "one", Create: true})
	must(t, err)
	defer a.Close()
	refuses(backups.OpenOptions{FullBackupAccess: access, ClusterID: "two", Create: true}, "--take-over")
	refuses(backups.OpenOptions{FullBackupAccess: api.FullBackupAccess{Target: access.Target, Passphrase: secret.New("wrong")}}, "wrong passphrase")

	state := make([]byte, 12<<20) // It has more chunks than are downloaded at a time.
	rand.Read(state)
	save := func() backups.Backup {
		t.Helper()
		b, err := a.Save(ctx, backups.Backup{Stacks: []string{"shop"}}, bytes.NewReader(state))
		must(t, err)
		return b
	}
	requireState := func(id string) {
		t.Helper()
		var got bytes.Buffer
		if err := a.ReadState(ctx, id, &got); err != nil || !bytes.Equal(got.Bytes(), state) {
			t.Fatalf("backup %s does not have its state: %v", id, err)
		}
	}
	first := save()
	requireState(first.ID)

	packs, err := filepath.Glob(filepath.Join(dir, "_cluster/_catalog/packs/*"))
	must(t, err)
	pack, err := os.ReadFile(packs[0])
	must(t, err)
	pack[len(pack)/2]++
	for limit, isPartial := range map[int64]bool{3 << 20: true, 13 << 20: false} {
		done, err := a.ReadBack(ctx, backups.ReadBackRequest{Until: time.Now(), MaxBytes: limit}, func(uint64) {})
		must(t, err)
		if done.Bytes == 0 || int64(done.Bytes) > limit || done.IsPartial != isPartial {
			t.Errorf("with a limit of %d bytes, reading back returns %+v", limit, done)
		}
	}
	must(t, os.WriteFile(packs[0], pack, 0o600))
	if done, err := a.ReadBack(ctx, backups.ReadBackRequest{Until: time.Now(), MaxBytes: 1 << 30}, func(uint64) {}); done.Damage == nil || err != nil {
		t.Fatalf("reading back found the damage %v, with the error %v", done.Damage, err)
	}

	second := save()
	_, err = a.Prune(ctx, []string{first.ID}, []backups.Backup{second})
	must(t, err)
	requireState(second.ID)
	if all, damaged, err := a.List(ctx); err != nil || len(all) != 1 || len(damaged) > 0 || all[0].ID != second.ID || all[0].Stacks[0] != "shop" {
		t.Errorf("the archive has %+v, and the damaged backups %q: %v", all, damaged, err)
	}
}

func TestPruneFindsTheRepositoriesOfVolumesInS3(t *testing.T) {
	ctx := t.Context()
	s3, err := outside.NewS3("127.0.0.1:0")
	must(t, err)
	at := api.BackupTarget{URL: s3.URL("shoal"), S3Endpoint: s3.Endpoint(), S3AccessKey: outside.S3AccessKey, S3SecretKey: secret.New(outside.S3SecretKey)}
	access := api.FullBackupAccess{Target: at, Passphrase: secret.New("correct horse")}
	a, err := Open(ctx, backups.OpenOptions{FullBackupAccess: access, ClusterID: "one", Create: true})
	must(t, err)
	defer a.Close()

	options := backup.Options{Volume: "db", Passphrase: a.Plan().Passphrase, RandomKey: true, ClusterID: "one", Write: true}
	volume, err := backup.Open(ctx, a.(*archive).store, options)
	must(t, err)
	var all []backups.Backup
	for range 2 {
		s, err := volume.Save(ctx, nil, nil, nil)
		must(t, err)
		b, err := a.Save(ctx, backups.Backup{Data: []backups.Data{{Name: "db", Snapshot: s.ID}}}, strings.NewReader("state"))
		must(t, err)
		all = append(all, b)
	}
	_, err = a.Prune(ctx, []string{all[0].ID}, all[1:])
	must(t, err)
	for i, b := range all {
		if has, err := a.Has(ctx, "db", b.Data[0].Snapshot); err != nil || has != (i == 1) {
			t.Errorf("the snapshot of backup %s exists: %t, with the error %v", b.ID, has, err)
		}
	}
}

func TestPruneSparesTheBackupInProgressOfAnotherCluster(t *testing.T) {
	now := time.Now()
	all := []api.VolumeSnapshot{
		{ID: "removed", History: "other", At: now},
		{ID: "in progress", History: "other", At: now},
		{ID: "failed", History: "own", At: now},
		{ID: "kept", History: "own", At: now},
	}
	if diff := cmp.Diff([]string{"failed", "removed"}, unneededAmong(all, []string{"kept"}, []string{"removed"}, now)); diff != "" {
		t.Errorf("unneeded snapshots (-want +got):\n%s", diff)
	}
}
