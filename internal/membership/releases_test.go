package membership

import (
	"bufio"
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"filippo.io/age"
	"github.com/containerd/errdefs"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/gossip"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/internal/test/datadir"
	"github.com/shoal-cluster/shoal/service/stacks/contentapi"
)

// recordings lists the required contents of each directory in testdata/releases, so that tests notice if
// recorded release data is lost or replaced with less complete data.
var recordings = map[string]struct {
	format int        // The format version in node.json. Early releases did not write a version.
	backup bool       // The recording includes a cluster backup.
	kinds  []api.Kind // The object kinds that must be present in addition to commonKinds.
	absent []api.Kind // The commonKinds that the recording does not have.
}{
	"b284747":           {},
	"b2b630e":           {format: 1},
	"ba1d5a1":           {format: 1},
	"9903287":           {format: 1},
	"51ccca4":           {format: 1, backup: true},
	"fffd74c":           {format: 2, backup: true, kinds: featureKinds},
	"fffd74c-wireguard": {format: 3, backup: true},
	"1ebd528":           {format: 2, backup: true, kinds: featureKinds},
	"1ebd528-wireguard": {format: 3, backup: true},
	"4af6d0c":           {format: 4, backup: true, kinds: append([]api.Kind{api.KindRelease, api.KindDeployment}, featureKinds...)},
	"4af6d0c-wireguard": {format: 3, backup: true},
	"4af6d0c-project":   {format: 4, backup: true, kinds: projectKinds, absent: []api.Kind{api.KindConfig, api.KindContainerAttachment}},
	"55738a4":           {format: 4, backup: true, kinds: append([]api.Kind{api.KindRelease, api.KindDeployment}, featureKinds...)},
	"55738a4-wireguard": {format: 3, backup: true},
	"55738a4-project":   {format: 4, backup: true, kinds: projectKinds, absent: []api.Kind{api.KindConfig, api.KindContainerAttachment}},
}

// projectKinds are the object kinds that release 0.5.0 introduced for a Compose project and its backups.
var projectKinds = []api.Kind{
	api.KindDataVersion, api.KindRelease, api.KindStoredStack, api.KindDeploymentOrder, api.KindDeployment, api.KindDeploymentLog,
	api.KindStackVariables, api.KindStackSources, api.KindFullBackupTarget, api.KindRestorePoint,
}

// featureKinds are the object kinds that release 0.3.0 introduced.
var featureKinds = []api.Kind{
	api.KindVolume, api.KindToken, api.KindRole, api.KindQuota, api.KindPolicy, api.KindReceiver,
	api.KindGitStack, api.KindHook, api.KindStackPreview, api.KindAuditBlock,
}

// commonKinds are the object kinds that the recorded data of every release must contain.
var commonKinds = []api.Kind{
	api.KindCluster, api.KindNode, api.KindService, api.KindRevision, api.KindTask, api.KindNetwork,
	api.KindSecret, api.KindConfig, api.KindChunk, api.KindContainerAttachment,
}

// TestEarlierReleases reads the manager data directories recorded from earlier releases, and checks that all
// data is read unchanged. datadir.TestRecord explains how to add a release.
func TestEarlierReleases(t *testing.T) {
	releases, err := filepath.Glob("testdata/releases/*")
	if err != nil || len(releases) != len(recordings) {
		t.Fatalf("found the directories %v (%v), but %d recordings are listed", releases, err, len(recordings))
	}
	for name, recording := range recordings {
		t.Run(name, func(t *testing.T) {
			release := filepath.Join("testdata/releases", name)
			text := func(name string) string {
				raw, err := os.ReadFile(filepath.Join(release, name))
				if err != nil {
					t.Fatal(err)
				}
				return strings.TrimSpace(string(raw))
			}
			dir, unlockKey := t.TempDir(), text("unlock-key")
			if err := datadir.Unpack(filepath.Join(release, "data.tar.gz"), dir); err != nil {
				t.Fatal(err)
			}

			id, ok, err := loadIdentity(dir)
			if err != nil || !ok {
				t.Fatalf("node.json: %v, %v", ok, err)
			}
			if id.Format != recording.format {
				t.Errorf("format %d, want %d", id.Format, recording.format)
			}
			readsWhole(t, filepath.Join(dir, identityFile), new(Identity))
			if recording.format == underlayFormat {
				checkWireGuardFiles(t, dir, id, text("objects"))
			}
			l := &nodeLoop{Node: &Node{dir: dir}}
			plan, err := l.openKeys(id)
			if err != nil || plan.Locked == nil {
				t.Fatalf("a locked manager opens without its key (%v)", err)
			}
			unlock, err := seal.ParseUnlockKey(unlockKey)
			if err != nil {
				t.Fatal(err)
			}
			if plan, err = l.unseal(plan.Locked, &unlock); err != nil {
				t.Fatal(err)
			}
			if keys, err := (gossip.KeyFile{DataDir: dir, Key: plan.KeyStore.DataKey()}).Load(); err != nil || len(keys) == 0 {
				t.Errorf("%d gossip keys: %v", len(keys), err)
			}

			want := strings.Split(text("objects"), "\n")
			got, err := datadir.Objects(dir, unlockKey)
			if err != nil {
				t.Fatal(err)
			}
			sameObjects(t, got, want)
			hasKinds(t, got, recording.kinds, recording.absent)
		})
	}
}

// hasKinds checks that there is at least one object of each kind in commonKinds and in the argument more,
// except for the absent kinds.
func hasKinds(t *testing.T, objects []string, more, absent []api.Kind) {
	t.Helper()
	for _, kind := range slices.Concat(commonKinds, more) {
		if slices.Contains(absent, kind) {
			continue
		}
		prefix := fmt.Sprintf(`{"Kind":%q,`, kind)
		if !slices.ContainsFunc(objects, func(line string) bool { return strings.HasPrefix(line, prefix) }) {
			t.Errorf("there is no object of kind %s", kind)
		}
	}
}

// sameObjects checks that two lists of serialized objects, one object per line, are equal.
func sameObjects(t *testing.T, got, want []string) {
	t.Helper()
	if len(got) != len(want) {
		t.Errorf("%d objects instead of %d", len(got), len(want))
	}
	for i := range min(len(got), len(want)) {
		if got[i] != want[i] {
			t.Errorf("object %d is\n%s\ninstead of\n%s", i, got[i], want[i])
		}
	}
}

// readsWhole decodes a JSON file, and fails the test if the file has a field that the type does not have.
func readsWhole(t *testing.T, path string, into any) {
	t.Helper()
	raw, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	decoder := json.NewDecoder(bytes.NewReader(raw))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(into); err != nil {
		t.Fatalf("%s: %v", filepath.Base(path), err)
	}
}

// checkWireGuardFiles checks the files from which a node sets up its WireGuard network before it can reach a
// manager. The files must be consistent with node.json and with the cluster state.
func checkWireGuardFiles(t *testing.T, dir string, id Identity, objects string) {
	t.Helper()
	var saved nodenet.Saved
	readsWhole(t, filepath.Join(dir, nodenet.Dir, "peers.json"), &saved)
	joined := id.Joined()
	if !joined.Underlay.On() || saved.Underlay != joined.Underlay || saved.Addr != joined.Addr || len(saved.Peers) == 0 {
		t.Errorf("peers.json has %+v, but node.json has %+v", saved, joined)
	}
	raw, err := os.ReadFile(filepath.Join(dir, nodenet.Dir, "key"))
	if err != nil {
		t.Fatal(err)
	}
	key, err := wgtypes.ParseKey(strings.TrimSpace(string(raw)))
	if err != nil {
		t.Fatal(err)
	}
	if !strings.Contains(objects, key.PublicKey().String()) {
		t.Errorf("no node has the WireGuard key %s", key.PublicKey())
	}
}

// TestEarlierBackups reads the cluster backups of earlier releases. When the objects are serialized again,
// the result must be exactly what the earlier release wrote. TestUpgradeFromStoredData (internal/test/e2e)
// restores these backups on a host.
func TestEarlierBackups(t *testing.T) {
	for name, recording := range recordings {
		if !recording.backup {
			continue
		}
		t.Run(name, func(t *testing.T) {
			header, saved := openBackup(t, filepath.Join("testdata/releases", name, "cluster.backup"))
			state := store.New()
			rest := bufio.NewReaderSize(bytes.NewReader(saved), store.SnapshotBuffer)
			if err := state.Restore(rest); err != nil {
				t.Fatal(err)
			}
			saved = saved[:len(saved)-restoreProjectFiles(t, rest, state.View())]
			if got := state.View().Cluster().ID; got != header.ClusterID {
				t.Errorf("the state is of cluster %s, the header of %s", got, header.ClusterID)
			}
			var again strings.Builder
			if _, err := state.View().WriteTo(&again); err != nil {
				t.Fatal(err)
			}
			got, want := objectLines(again.String()), objectLines(string(saved))
			if recording.format < 2 { // Releases before format 2 also wrote fields with zero values.
				var err error
				if got, err = datadir.Lines(state.View()); err != nil {
					t.Fatal(err)
				}
			}
			sameObjects(t, got, want)
			hasKinds(t, got, recording.kinds, recording.absent)
		})
	}
}

// restoreProjectFiles restores and verifies the project files that follow the state in a backup. It returns the number
// of bytes that they take there.
func restoreProjectFiles(t *testing.T, rest io.Reader, v *store.View) int {
	t.Helper()
	files, err := io.ReadAll(rest)
	if err != nil {
		t.Fatal(err)
	}
	blobs := contentapi.NewStore(t.TempDir(), seal.NewKey(seal.Owner{}))
	if err := contentapi.RestoreBackup(blobs, bufio.NewReader(bytes.NewReader(files)), v); err != nil {
		t.Fatal(err)
	}
	return len(files)
}

// objectLines returns the lines of a snapshot without the header line and the trailer line.
func objectLines(snapshot string) []string {
	lines := strings.Split(strings.TrimSpace(snapshot), "\n")
	return lines[1 : len(lines)-1]
}

// openBackup decrypts a recorded cluster backup, and returns its header and its state.
func openBackup(t *testing.T, path string) (header backup.Header, state []byte) {
	t.Helper()
	sealed, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	passphrase, err := age.NewScryptIdentity(datadir.Passphrase)
	if err != nil {
		t.Fatal(err)
	}
	plain, err := age.Decrypt(bytes.NewReader(sealed), passphrase)
	if err != nil {
		t.Fatal(err)
	}
	err = backup.Read(plain, func(h backup.Header, r io.Reader) (err error) {
		header = h
		state, err = io.ReadAll(r)
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return header, state
}

// TestLogIsMoved reads manager data directories in which the daemon was killed while it migrated the Raft log
// to the new format. Wherever the migration was interrupted, the next start must finish it or redo it.
func TestLogIsMoved(t *testing.T) {
	for _, release := range []string{"b284747", "51ccca4"} {
		t.Run(release, func(t *testing.T) {
			release := filepath.Join("testdata/releases", release)
			unlockKey, err := os.ReadFile(filepath.Join(release, "unlock-key"))
			if err != nil {
				t.Fatal(err)
			}
			raftDir := func(prepare func(raft string)) string {
				t.Helper()
				dir := t.TempDir()
				if err := datadir.Unpack(filepath.Join(release, "data.tar.gz"), dir); err != nil {
					t.Fatal(err)
				}
				prepare(cluster.RaftDir(dir))
				return dir
			}
			write := func(path string, content []byte) {
				t.Helper()
				if err := os.WriteFile(path, content, 0o600); err != nil {
					t.Fatal(err)
				}
			}
			objects := func(dir string) []string {
				t.Helper()
				out, err := datadir.Objects(dir, strings.TrimSpace(string(unlockKey)))
				if err != nil {
					t.Fatal(err)
				}
				if left, err := filepath.Glob(filepath.Join(cluster.RaftDir(dir), "raft.*")); err != nil || len(left) != 1 || filepath.Base(left[0]) != "raft.wal" {
					t.Errorf("there are %v, %v", left, err)
				}
				return out
			}
			dir := raftDir(func(string) {})
			want := objects(dir)
			moved, err := os.ReadFile(filepath.Join(cluster.RaftDir(dir), "raft.wal"))
			if err != nil {
				t.Fatal(err)
			}

			for _, size := range []int{0, 100, 4096, 5000, len(moved) / 2, len(moved)} {
				if got := objects(raftDir(func(raft string) { write(filepath.Join(raft, "raft.wal.new"), moved[:size]) })); !slices.Equal(got, want) {
					t.Errorf("killed after %d bytes: the objects differ", size)
				}
			}
			dir = raftDir(func(raft string) {
				write(filepath.Join(raft, "raft.wal"), moved)
			})
			if got := objects(dir); !slices.Equal(got, want) {
				t.Error("killed before the old log was removed: the objects differ")
			}

			dir = raftDir(func(raft string) {
				old := filepath.Join(raft, "raft.db")
				b, err := os.ReadFile(old)
				if err != nil {
					t.Fatal(err)
				}
				write(old, b[:len(b)/2])
			})
			for range 2 { // Open the damaged log twice, to check that the first attempt leaves it unchanged.
				_, err := datadir.Objects(dir, strings.TrimSpace(string(unlockKey)))
				if !errdefs.IsDataLoss(err) || !strings.Contains(err.Error(), "raft.db is damaged") {
					t.Errorf("a damaged log: %v", err)
				}
			}
		})
	}
}
